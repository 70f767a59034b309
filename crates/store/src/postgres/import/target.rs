//! Prepares the PostgreSQL schema that `crane store copy` fills, and keeps nodes out of it until the copy is complete.
//!
//! Nodes are kept out by the *gate*, a row of `migrations` that makes older releases refuse the schema too. The row
//! holds the name of the copy attempt and a checksum of the source's path. When the row is removed, the name is kept as
//! the comment of that table.

use std::path::Path;

use crane_core::Epoch;
use tokio::runtime::Handle;
use tokio_postgres::Client;

use super::{Imported, verify};
use crate::Error;
use crate::embedded::layout::At;
use crate::embedded::moving::Moved;
use crate::postgres::connect::Connector;
use crate::postgres::problem::Problem;
use crate::postgres::types::big;
use crate::postgres::{Options, migrate};

/// The version of the gate's row.
const GATE: i32 = 2_147_483_000;

/// The tables that a copy fills.
const FILLED: &str = "runs, journal, payloads, payload_blocks, payload_references, run_scores, erased_runs, \
     row_tables, table_rows, receipts, large_rows, file_chunks, payload_recipes, payload_chunks, run_digests";

/// A table or view of the schema, other than a table of migrations that this transaction has created.
const ANY_TABLE: &str = "SELECT relname::text FROM pg_class WHERE relnamespace = to_regnamespace($1) \
     AND relkind IN ('r', 'p', 'v', 'm', 'f') AND (relname <> 'migrations' OR age(xmin) <> 0) ORDER BY 1 LIMIT 1";

/// Fails if the schema has a gate, unless the caller is the attempt that set it. That attempt's node has the name in
/// the gate.
pub(in crate::postgres) async fn admit(
    client: &Client,
    connector: &Connector,
) -> Result<(), Problem> {
    match gate(client).await? {
        Some((attempt, _)) if !connector.application.contains(&attempt) => Err(refusal(format!(
            "{} has an unfinished copy of a data directory; wait for crane store copy, or run it again if it was \
             interrupted",
            place(connector)
        ))),
        Some(_) | None => Ok(()),
    }
}

/// The attempt and the source that the gate names. The table may be that of another program, with any columns.
async fn gate(client: &Client) -> Result<Option<(String, String)>, Problem> {
    let sql = "SELECT j ->> 'name', j ->> 'checksum' FROM migrations m, to_jsonb(m) j WHERE j ->> 'version' = $1";
    match client.query_opt(sql, &[&GATE.to_string()]).await? {
        Some(row) => Ok(Some((row.try_get(0)?, row.try_get(1)?))),
        None => Ok(None),
    }
}

async fn has_gate_of(client: &Client, attempt: &str) -> Result<bool, Problem> {
    Ok(gate(client).await?.is_some_and(|(name, _)| name == attempt))
}

fn place(connector: &Connector) -> String {
    format!("schema {} of {}", connector.schema(), connector.place)
}

fn refusal(problem: String) -> Problem {
    Error::Unsuitable(problem.into()).into()
}

/// Connects to the target schema.
pub(super) struct Target(Connector);

impl Target {
    pub(super) fn new(options: &Options, engine: Handle) -> Result<Self, Error> {
        Connector::new(options, engine).map(Self)
    }

    /// The schema and its database, for messages, without the password.
    pub(super) fn place(&self) -> String {
        place(&self.0)
    }

    /// Sets the gate in an empty schema, or takes over that of an earlier attempt with the same directory.
    pub(super) async fn claim(&self, dir: &Path, attempt: &str) -> Result<(), Error> {
        let path = dir.canonicalize().at("cannot read", dir)?;
        let source = i64::from(crc32c::crc32c(path.as_os_str().as_encoded_bytes()));
        self.change(async |client: &Client| {
            let table = client.query_opt(ANY_TABLE, &[&self.0.schema()]).await?;
            let content = match (gate(client).await?, table) {
                (Some((_, other)), _) if other == source.to_string() => None,
                (Some(_), _) => Some("an unfinished copy of another directory".to_owned()),
                (None, Some(row)) => Some(format!("the table or view {}", row.try_get::<_, &str>(0)?)),
                (None, None) => None,
            };
            if let Some(content) = content {
                return Err(refusal(format!(
                    "{} is not empty: it has {content}; name a new schema with --schema, or another database",
                    self.place()
                )));
            }
            let sql = "INSERT INTO migrations (version, name, checksum) VALUES ($1, $2, $3) \
                 ON CONFLICT (version) DO UPDATE SET name = excluded.name";
            client.execute(sql, &[&GATE, &attempt, &source]).await?;
            Ok(())
        })
        .await
    }

    /// Removes the data of an earlier attempt, and fences that attempt out. Epochs continue above the source's `epoch`,
    /// since the rows of threads and notifications hold epochs that are compared with their shard's.
    pub(super) async fn reset(&self, epoch: Epoch, attempt: &str) -> Result<(), Error> {
        self.change(async |client: &Client| {
            if !has_gate_of(client, attempt).await? {
                let place = self.place();
                return Err(refusal(format!(
                    "another copy has taken {place}; name a new schema with --schema"
                )));
            }
            let sql = format!(
                "TRUNCATE {FILLED}; DELETE FROM nodes; DELETE FROM migrations WHERE version > {GATE}; \
                 UPDATE shards SET epoch = greatest(epoch, {}) + 1, incarnation = NULL",
                epoch.0
            );
            Ok(client.batch_execute(&sql).await?)
        })
        .await
    }

    /// Verifies the final counts of runs and rows, and runs `ANALYZE` for the planner.
    pub(super) async fn complete(&self, imported: Imported) -> Result<(), Error> {
        self.change(async |client: &Client| {
            let sql = "SELECT (SELECT count(*) FROM runs) = $1 AND (SELECT count(*) FROM table_rows) \
                 + (SELECT count(*) FROM large_rows) + (SELECT count(*) FROM receipts) \
                 + (SELECT count(*) FROM erased_runs) = $2";
            let (runs, rows) = (big(imported.all_runs as u64), big(imported.rows as u64));
            let counted = client.query_one(sql, &[&runs, &rows]).await?;
            verify(counted.try_get(0)?, "numbers of runs and rows")?;
            Ok(client.batch_execute(&format!("ANALYZE {FILLED}")).await?)
        })
        .await
    }

    /// Removes the gate of the attempt that has marked the source in `dir`, unless that was done.
    pub(super) async fn open(&self, dir: &Path, moved: &Moved) -> Result<(), Error> {
        self.change(async |client: &Client| {
            if has_gate_of(client, &moved.attempt).await? {
                let sql = "DELETE FROM migrations WHERE version = $1 \
                     RETURNING format('COMMENT ON TABLE migrations IS %L', name)";
                let comment: String = client.query_one(sql, &[&GATE]).await?.try_get(0)?;
                return Ok(client.batch_execute(&comment).await?);
            }
            let sql = "SELECT WHERE obj_description('migrations'::regclass, 'pg_class') = $1";
            match client.query_opt(sql, &[&moved.attempt]).await? {
                Some(_) => Ok(()),
                None => Err(refusal(format!(
                    "the store in {dir} was moved to {}, and {} does not have that copy; name the one that has. If \
                     the copy is gone and no node has used it, delete the last line of {dir}/FORMAT and copy again",
                    moved.place,
                    self.place(),
                    dir = dir.display()
                ))),
            }
        })
        .await
    }

    /// Runs `work` in a transaction under the migration lock, so that no starting node overlaps with it. An error rolls
    /// everything back.
    async fn change(
        &self,
        work: impl AsyncFnOnce(&Client) -> Result<(), Problem>,
    ) -> Result<(), Error> {
        let changed = async {
            let conn = self.0.connect_bare().await?;
            migrate::begin(&conn.client, &self.0).await?;
            work(&conn.client).await?;
            Ok::<_, Problem>(conn.client.batch_execute("COMMIT").await?)
        };
        (Box::pin(changed).await).map_err(|problem| migrate::explain(problem, &self.0))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::FILLED;

    /// The tables that describe the cluster and its server, and get nothing from a copy.
    const OWN: &str = "nodes, shards, timeline, commits, marker";

    #[test]
    fn the_copy_knows_every_table_of_the_schema() {
        let files = fs::read_dir("src/postgres/migrations").unwrap();
        let sql =
            String::from_iter(files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()));
        let tables = sql.split("CREATE TABLE ").skip(1);
        assert_eq!(
            BTreeSet::from_iter(tables.filter_map(|rest| rest.split(' ').next())),
            BTreeSet::from_iter(FILLED.split(", ").chain(OWN.split(", ")))
        );
    }
}
