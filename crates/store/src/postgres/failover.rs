//! Whether a failover of the server could lose commits that Crane has acknowledged.
//!
//! Runs would then repeat steps, also those that are at most once. It is a warning and no refusal, since only the
//! operator knows whether a standby is ever promoted. Standbys come and go, so an open store keeps looking.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::runtime::Handle;

use super::connect::{Conn, Connector, Purpose, within};
use super::problem::Problem;
use super::shared::Shared;
use super::{Options, lock, migrate};
use crate::Error;

const LOCAL: &str = "PostgreSQL has synchronous_commit = local, so commits wait for no standby: a failover can lose \
     acknowledged runs and repeat at-most-once steps, such as payments; set synchronous_commit = on";
const ASYNCHRONOUS: &str = "all standbys of PostgreSQL are asynchronous: a failover can lose acknowledged runs and \
     repeat at-most-once steps, such as payments; name a standby in synchronous_standby_names";

const SETTINGS: &str = "SELECT current_setting('synchronous_commit') = 'local', \
     current_setting('synchronous_standby_names') = ''";

/// Standbys that are connected, or away with a slot. Logical replication (which has a database) and backups do not count.
/// A user without `pg_monitor` sees no `state`, but all else that is read here.
const HAS_STANDBYS: &str = "SELECT EXISTS ( \
         SELECT FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) \
         WHERE a.datid IS NULL AND r.state IS DISTINCT FROM 'backup' \
           AND r.application_name !~ '^(pg_basebackup|pg_receivewal|barman_)' \
     ) OR EXISTS ( \
         SELECT FROM pg_replication_slots \
         WHERE slot_type = 'physical' AND NOT active AND NOT temporary AND restart_lsn IS NOT NULL)";

/// The warning as of the last look.
#[derive(Default)]
pub(crate) struct FailoverWatch(Mutex<Option<&'static str>>);

impl FailoverWatch {
    pub(crate) fn warning(&self) -> Option<&'static str> {
        *lock(&self.0)
    }
}

/// Why a failover of the server that `options` lead to could lose commits, and what to do; `None` if it could not.
///
/// # Errors
/// As [`PostgresStore::open`](super::PostgresStore::open).
pub async fn failover_warning(options: &Options) -> Result<Option<&'static str>, Error> {
    let connector = Connector::new(options, Handle::current())?;
    let asked = async { ask(&connector.connect(Purpose::Read).await?).await };
    let asked = asked.await;
    asked.map_err(|problem| migrate::explain(problem, &connector))
}

async fn ask(conn: &Conn) -> Result<Option<&'static str>, Problem> {
    let settings = conn.client.query_one(SETTINGS, &[]).await?;
    if settings.try_get(0)? {
        return Ok(Some(LOCAL));
    }
    // With a name there, commits wait for that standby even while it is away.
    if !settings.try_get::<_, bool>(1)? {
        return Ok(None);
    }
    let standbys = conn.client.query_one(HAS_STANDBYS, &[]).await;
    match standbys.map_err(Problem::from) {
        Ok(row) => Ok(row.try_get::<_, bool>(0)?.then_some(ASYNCHRONOUS)),
        // A hosted server may withhold these views.
        Err(Problem::Refused { .. }) => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// Asks the server, and logs a change. While the server is away the last answer stays.
pub(crate) async fn look(shared: &Shared) {
    let Ok(mut loan) = shared.pool.get(&shared.connector).await else {
        return;
    };
    let longest = shared.connector.longest(Purpose::Read);
    let Ok(warning) = within(longest, async { ask(loan.conn()?).await }).await else {
        return loan.give_up();
    };
    let before = std::mem::replace(&mut *lock(&shared.failover.0), warning);
    match warning {
        _ if warning == before => {}
        Some(warning) => tracing::warn!(place = %shared.connector.place, "{warning}"),
        None => tracing::info!("the warning about a failover of PostgreSQL has ended"),
    }
}

/// Looks once in each lease, until the store ends.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let period = shared.lease.ttl().max(Duration::from_secs(1));
    let looking = async {
        loop {
            tokio::time::sleep(period).await;
            look(&shared).await;
        }
    };
    tokio::select! {
        () = looking => {}
        _ = shared.lifecycle.ended() => {}
    }
}
