//! Sets `REPLICA IDENTITY FULL` on the tables that have no primary key, so that they work with logical replication.
//!
//! PostgreSQL refuses to update a published table without a replica identity, which would keep Crane from recording a
//! failover or a rewind. Older versions of Crane can ignore the setting. A running node can also meet a schema that
//! lacks it, from a dump or on a standby that lagged.

use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::problem::Problem;
use crate::Error;

/// Selects the tables that need an identity and lack it, each with its schema and with a publication that includes it.
/// Both keyless tables have one row, so all their columns can be the identity.
const LACKING: &str = "SELECT format('%I.%I', n.nspname, c.relname),
        (SELECT min(pubname::text) FROM pg_publication JOIN pg_publication_tables t USING (pubname)
         WHERE t.schemaname = n.nspname AND t.tablename = c.relname AND (pubupdate OR pubdelete))
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = current_schema() AND c.relname = ANY ($1::name[]) AND c.relreplident IN ('d', 'n')";

const KEYLESS: [&str; 2] = ["timeline", "marker"];

/// A short lock timeout. A dump holds its locks for long, and the new connections of all nodes would queue behind a
/// waiting `ALTER TABLE`.
const BRIEFLY: &str = "SET LOCAL lock_timeout = '200ms'";

/// Whether a statement may have failed for lack of an identity.
pub(super) fn may_be_missing(problem: &Problem) -> bool {
    let lacking = SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE;
    matches!(problem, Problem::Refused { code, .. } if **code == *lacking.code())
}

/// Adds the missing identities to the schema in the search path. A failure is tolerated for an unpublished table, which
/// works without one.
///
/// Each table has a transaction of its own, so that no lock is held while another is awaited.
pub(super) async fn add_missing(client: &Client) -> Result<(), Problem> {
    let keyless = &KEYLESS[..];
    let lacking = client
        .query_typed(LACKING, &[(&keyless, Type::TEXT_ARRAY)])
        .await?;
    for row in lacking {
        let (table, publication): (String, Option<String>) = (row.try_get(0)?, row.try_get(1)?);
        let statement = format!("ALTER TABLE {table} REPLICA IDENTITY FULL");
        let changed = client
            .batch_execute(&format!("{BRIEFLY}; {statement}"))
            .await;
        match (changed.map_err(Problem::from), publication) {
            (Ok(()), _) => {}
            (Err(problem @ Problem::Lost(_)), _) => return Err(problem),
            (Err(problem), None) => {
                tracing::warn!(detail = %problem.detail(), statement,
                    "a table did not get its replica identity; run the statement as its owner before you publish it");
            }
            (Err(problem), Some(publication)) => {
                return Err(explain(problem, &table, &publication, &statement));
            }
        }
    }
    Ok(())
}

fn explain(problem: Problem, table: &str, publication: &str, statement: &str) -> Problem {
    let failed = format!(
        "the table {table} is in the publication {publication:?} and needs a replica identity, which Crane could not \
         add: {}",
        problem.detail()
    );
    match problem {
        Problem::Busy { code, .. } => Problem::Busy {
            code,
            detail: format!("{failed}; if a dump is running, wait for its end").into(),
        },
        Problem::Lost(_) | Problem::Refused { .. } | Problem::Other(_) => {
            Error::Unsuitable(format!("{failed}; as the table's owner, run {statement}").into())
                .into()
        }
    }
}
