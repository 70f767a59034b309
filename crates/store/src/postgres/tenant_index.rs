//! Builds the index of runs by tenant and time, which makes listing one tenant's runs equally fast however many runs
//! there are.
//!
//! Only a database with tenants has the index. It is built concurrently while the nodes run, and lists are correct
//! without it.

use std::sync::Arc;
use std::time::Duration;

use super::problem::Problem;
use super::shared::Shared;
use super::types::to_text;

/// Key of the advisory lock: `tenant` as a number.
const LOCK: i64 = 0x7465_6e61_6e74;
/// The pause before a retry, and between checks while another node builds the index.
const PAUSE: Duration = Duration::from_secs(60);
/// The size of the table `runs` from which it is analyzed after the index is built.
const ANALYZED_BYTES: i64 = 512 * 1024;

/// The index for one label.
#[derive(Debug)]
pub(crate) struct TenantIndex {
    pub(super) label: String,
    /// The label's value in SQL. A statement uses the index only if it has this very text.
    pub(super) expression: String,
}

impl TenantIndex {
    pub(super) fn new(label: &str) -> Self {
        let quoted = to_text(label).replace('\\', "\\\\").replace('\'', "''");
        Self {
            label: label.to_owned(),
            expression: format!("(labels ->> E'{quoted}')"),
        }
    }

    /// Builds the index unless it exists. Returns false if another node is building it.
    pub(super) async fn build(&self, shared: &Shared) -> Result<bool, Problem> {
        let conn = shared.connector.connect_bare().await?;
        let (client, schema) = (&conn.client, shared.connector.schema());
        let name = format!(
            "runs_by_tenant_{:08x}",
            crc32c::crc32c(self.label.as_bytes())
        );
        // The lock ends with the connection. Do not wait for it: the other node's build would in turn wait for the
        // waiting transaction.
        let is_mine = client.query_one("SELECT pg_try_advisory_lock($1)", &[&LOCK]);
        if !is_mine.await?.try_get::<_, bool>(0)? {
            return Ok(false);
        }
        let (qualified, valid) = (
            format!("{schema}.{name}"),
            "SELECT FROM pg_index WHERE indexrelid = to_regclass($1) AND indisvalid",
        );
        if client.query_opt(valid, &[&qualified]).await?.is_some() {
            return Ok(true);
        }
        let tenant = &self.expression;
        // A build that was interrupted leaves an invalid index.
        for statement in [
            "SET statement_timeout = 0; SET lock_timeout = 0".to_owned(),
            format!("DROP INDEX CONCURRENTLY IF EXISTS {qualified}"),
            format!(
                "CREATE INDEX CONCURRENTLY {name} ON {schema}.runs ({tenant}, created_at, run_id)"
            ),
        ] {
            client.batch_execute(&statement).await?;
        }
        // With the statistics of a tiny table, each append would read all runs until autovacuum renews them.
        let (runs, size) = (
            format!("{schema}.runs"),
            "SELECT pg_relation_size(to_regclass($1))",
        );
        if client
            .query_one(size, &[&runs])
            .await?
            .try_get::<_, i64>(0)?
            >= ANALYZED_BYTES
        {
            client.batch_execute(&format!("ANALYZE {runs}")).await?;
        }
        Ok(true)
    }
}

/// Keeps trying to build the index until it exists, if the store has tenants.
pub(super) async fn keep(shared: Arc<Shared>) {
    while let Some(index) = &shared.tenant_index {
        match index.build(&shared).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(problem) => {
                tracing::warn!(detail = %problem.detail(), "the index of tenants was not built; their lists are slower");
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}
