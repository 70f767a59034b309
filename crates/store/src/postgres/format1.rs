//! Migrates a schema of format 1, the storage format of the first release, to the first migration steps of the current
//! format.
//!
//! This happens in the same transaction as the other migrations, so a node that is killed leaves the old schema intact.
//! Tables and views that both formats have stay in place, with their grants and with the views that users have built on
//! them.

use crane_core::RunId;
use tokio_postgres::Client;

use super::problem::Problem;
use super::types::Uuid;
use crate::codec;
use crate::format1::{BREAKERS, Converter};

/// Name and checksum of the first step of format 1. Its second step is the same as today.
const FIRST_STEP: (&str, i64) = ("001_tables", 825_241_653);

/// The line from which the current first migration differs from that of format 1.
const ROW_TABLES: &str = "-- Rows: small values by table and key.";

/// The next rows of the journal: at most 1,000, and no further one after 8 MiB.
const PAGE: &str = "SELECT run_id, after, events FROM (
        SELECT *, sum(octet_length(events)) OVER (ORDER BY run_id, after) - octet_length(events) AS before
        FROM (SELECT run_id, after, events FROM journal WHERE (run_id, after) > ($1, $2)
              ORDER BY run_id, after LIMIT 1000) page
    ) sized WHERE before < 8388608 ORDER BY run_id, after";

const REWRITE: &str = "UPDATE journal j SET events = x.events \
     FROM unnest($1::uuid[], $2::bigint[], $3::bytea[]) x (run_id, after, events) \
     WHERE j.run_id = x.run_id AND j.after = x.after";

/// Adds constraints against an old process that returns after a pause or a partition. Such a process can neither take a
/// lease again, since the name of its connections is refused, nor write events of version 1.
const FENCE: &str = "DO $$ BEGIN EXECUTE format(
        'ALTER TABLE nodes ADD CONSTRAINT this_node_must_be_upgraded CHECK (dead OR application <> ALL (%L))',
        ARRAY(SELECT application FROM nodes));
    END $$;
    ALTER TABLE journal ADD CONSTRAINT events_of_format_1_are_refused
        CHECK (get_byte(events, 4) <> 1 OR get_byte(events, 5) <> 0) NOT VALID";

/// Whether the schema in the search path has format 1.
pub(super) async fn is_found(client: &Client) -> Result<bool, Problem> {
    let (name, checksum) = FIRST_STEP;
    let sql = "SELECT FROM migrations WHERE version = 1 AND name = $1 AND checksum = $2";
    Ok(client.query_opt(sql, &[&name, &checksum]).await?.is_some())
}

/// Returns the nodes that hold a lease. After an empty list, no node can take one until the transaction ends.
pub(super) async fn exclude_nodes(client: &Client) -> Result<Vec<String>, Problem> {
    // Check without the lock first, since the lock would delay the holders' renewals.
    let holders = lease_holders(client).await?;
    if !holders.is_empty() {
        return Ok(holders);
    }
    let lock = "LOCK TABLE nodes, shards, runs, journal, tools, tool_rows, tool_results";
    client.batch_execute(lock).await?;
    lease_holders(client).await
}

async fn lease_holders(client: &Client) -> Result<Vec<String>, Problem> {
    let sql = "SELECT ARRAY(SELECT DISTINCT node FROM nodes \
               WHERE NOT dead AND lease_until > clock_timestamp() ORDER BY node)";
    Ok(client.query_one(sql, &[]).await?.try_get(0)?)
}

/// Makes the schema and its data what they would be if `first_step`, the SQL of today, had created them.
pub(super) async fn convert(client: &Client, first_step: &str) -> Result<(), Problem> {
    let row_tables = first_step.find(ROW_TABLES).unwrap_or(0);
    client.batch_execute(&first_step[row_tables..]).await?;
    let tools = format!(
        "INSERT INTO row_tables (name, shard, rows, bytes, loose)
             SELECT tool, -1, rows, bytes, loose FROM tools WHERE tool <> '{BREAKERS}';
         INSERT INTO table_rows (name, shard, key, value)
             SELECT tool, -1, name, value FROM tool_rows WHERE tool <> '{BREAKERS}';
         INSERT INTO receipts (name, shard, key, run_id, value)
             SELECT tool, -1, key, run_id, value FROM tool_results WHERE tool <> '{BREAKERS}' ORDER BY number;
         DROP FUNCTION tool_writes;
         DROP TABLE tools, tool_rows, tool_results;
         UPDATE nodes SET dead = true"
    );
    client.batch_execute(&tools).await?;
    // Always by index: a scan of the table for each page would take quadratic time.
    client.batch_execute(&planner("off")).await?;
    rewrite_events(client).await?;
    client.batch_execute(&planner("DEFAULT")).await?;
    Ok(client.batch_execute(FENCE).await?)
}

fn planner(value: &str) -> String {
    let settings = [
        "enable_seqscan",
        "enable_hashjoin",
        "enable_mergejoin",
        "jit",
    ];
    let set = |setting| format!("SET LOCAL {setting} TO {value};");
    settings.map(set).concat()
}

async fn rewrite_events(client: &Client) -> Result<(), Problem> {
    let mut converter = Converter::default();
    let mut last = (Uuid(RunId::from_bytes([0; 16])), -1_i64);
    loop {
        let page = client.query(PAGE, &[&last.0, &last.1]).await?;
        if page.is_empty() {
            return Ok(());
        }
        let (mut runs, mut afters, mut events) = (Vec::new(), Vec::new(), Vec::new());
        for row in &page {
            last = (row.try_get(0)?, row.try_get(1)?);
            match converter.records(row.try_get(2)?) {
                Ok(records) => {
                    runs.push(last.0);
                    afters.push(last.1);
                    events.push(codec::encode(&records).bytes);
                }
                // The damaged run was unreadable before too, and must not block the migration of all others.
                Err(error) => {
                    tracing::error!(run = %last.0.0, %error, "damaged events are left as they are");
                }
            }
        }
        client.execute(REWRITE, &[&runs, &afters, &events]).await?;
    }
}
