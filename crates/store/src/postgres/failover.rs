//! Monitors the PostgreSQL server: whether it answers, what its clock shows, and whether a failover could lose commits.
//!
//! This background task (the *watch*) has its own connection, which commits nothing. It can therefore tell an
//! unreachable server from one whose commits wait for a standby, and it cuts all other connections only in the first
//! case.
//!
//! After a failover that loses commits, runs would repeat steps, even at-most-once steps. Crane only warns about this
//! risk, since only the operator knows whether a standby is ever promoted.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crane_core::Timestamp;
use crane_system::boot_time;
use tokio::runtime::Handle;

use super::connect::{Conn, Connector, Purpose};
use super::problem::Problem;
use super::shared::Shared;
use super::types::Time;
use super::{Options, lock, migrate};
use crate::{Error, metrics};

const LOCAL: &str = "PostgreSQL has synchronous_commit = local, so commits wait for no standby: a failover can lose \
     acknowledged runs and repeat at-most-once steps, such as payments; set synchronous_commit = on";
const ASYNCHRONOUS: &str = "all standbys of PostgreSQL are asynchronous: a failover can lose acknowledged runs and \
     repeat at-most-once steps, such as payments; name a standby in synchronous_standby_names";

const SETTINGS: &str = "SELECT current_setting('synchronous_commit') = 'local', \
     current_setting('synchronous_standby_names') = '', clock_timestamp()";

/// Selects the number of connected standbys, how many of them may be synchronous, and whether a disconnected standby
/// has a replication slot. Logical replication (which has a database) and backups do not count. A user without
/// `pg_monitor` sees neither `state` nor `sync_state`, so the names are compared instead.
const STANDBYS: &str = r#"SELECT count(*),
        count(*) FILTER (WHERE coalesce(r.sync_state <> 'async', ARRAY['*', lower(r.application_name)] && ARRAY(
            SELECT btrim(found[1], '"') FROM regexp_matches(
                lower(current_setting('synchronous_standby_names')), '"[^"]*"|[^ ,()]+', 'g') found))),
        EXISTS (SELECT FROM pg_replication_slots
                WHERE slot_type = 'physical' AND NOT active AND NOT temporary AND restart_lsn IS NOT NULL)
    FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid)
    WHERE a.datid IS NULL AND r.state IS DISTINCT FROM 'backup'
      AND r.application_name !~ '^(pg_basebackup|pg_receivewal|barman_)'"#;

/// The result of one check of the server.
struct Seen {
    warning: Option<&'static str>,
    clock: Timestamp,
    /// The numbers of synchronous and asynchronous standbys, unless the server withholds them.
    standbys: Option<(i64, i64)>,
}

/// The failover warning from the latest check.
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
    let asked = asked.await.map(|seen| seen.warning);
    asked.map_err(|problem| migrate::explain(problem, &connector))
}

async fn ask(conn: &Conn) -> Result<Seen, Problem> {
    let standbys = match conn.query(STANDBYS, &[]).await {
        // A hosted server may withhold these views.
        Err(Problem::Refused { .. }) => None,
        rows => rows?.pop(),
    };
    let settings = conn.query(SETTINGS, &[]).await?.pop();
    let settings =
        settings.ok_or_else(|| Problem::Lost("PostgreSQL did not report its settings".into()))?;
    let is_local: bool = settings.try_get(0)?;
    let mut seen = Seen {
        warning: is_local.then_some(LOCAL),
        clock: settings.try_get::<_, Time>(2)?.0,
        standbys: None,
    };
    if let Some(row) = standbys {
        let connected: i64 = row.try_get(0)?;
        let synchronous: i64 = if is_local { 0 } else { row.try_get(1)? };
        seen.standbys = Some((synchronous, connected - synchronous));
        // With a name in the setting, commits wait for that standby even while it is away.
        if settings.try_get::<_, bool>(1)? && (connected > 0 || row.try_get::<_, bool>(2)?) {
            seen.warning = seen.warning.or(Some(ASYNCHRONOUS));
        }
    }
    Ok(seen)
}

/// Checks the server once, and logs any change of the warning. While the server is unreachable, the last warning stays.
pub(crate) async fn look(shared: &Shared, conn: &Conn) -> Result<(), Problem> {
    let (sent, patience) = (boot_time(), shared.connector.patience());
    let Ok(seen) = tokio::time::timeout(patience, ask(conn)).await else {
        tracing::warn!(
            ?patience,
            "the database does not answer; giving up all connections to it"
        );
        shared.connector.cut(boot_time());
        return Err(Problem::Lost(
            format!("no answer within {patience:?}").into(),
        ));
    };
    let (
        Seen {
            warning,
            clock,
            standbys,
        },
        now,
    ) = (seen?, boot_time());
    if let Some(store_clock) = &shared.store_clock {
        store_clock.read_database(clock, clock.after(now - sent), now);
    }
    if let Some((synchronous, asynchronous)) = standbys {
        metrics::standbys(synchronous, asynchronous);
    }
    let before = std::mem::replace(&mut *lock(&shared.failover.0), warning);
    match warning {
        _ if warning == before => {}
        Some(warning) => tracing::warn!(place = %shared.connector.place, "{warning}"),
        None => tracing::info!("the warning about a failover of PostgreSQL has ended"),
    }
    Ok(())
}

/// Checks the server once per lease period, until the store stops.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let period = shared.lease.ttl().max(Duration::from_secs(1));
    let looking = async {
        loop {
            if let Ok(conn) = shared.connector.connect_bare().await {
                while look(&shared, &conn).await.is_ok() {
                    tokio::time::sleep(period).await;
                }
            }
            tokio::time::sleep(period / 3).await;
        }
    };
    tokio::select! {
        () = looking => {}
        _ = shared.lifecycle.ended() => {}
    }
}
