//! Checks whether a new connection leads to a usable PostgreSQL server: a supported version, a primary, and no commits
//! that hang.

use std::time::Duration;

use crane_core::limits;
use tokio_postgres::types::Type;

use super::connect::{Conn, Purpose};
use super::problem::Problem;
use crate::Error;

/// The oldest supported version, in the form of `server_version_num`.
const OLDEST: i32 = 140_000;

const SETTINGS: &str = "SELECT current_setting('server_version_num')::int, \
     current_setting('server_version'), \
     pg_is_in_recovery(), \
     current_setting('server_encoding'), \
     ARRAY(SELECT name FROM unnest(ARRAY['fsync', 'full_page_writes', 'synchronous_commit']) name \
           WHERE current_setting(name) = 'off'), \
     extract(epoch FROM pg_postmaster_start_time())::text, \
     pg_backend_pid()";

/// The facts that a server reported to a new connection.
pub(crate) struct Met {
    /// The settings for durability that are off.
    pub(crate) off: Vec<String>,
    /// When the server started.
    pub(crate) started: String,
    /// The id of the process that has answered.
    pub(crate) process: i32,
}

/// Counts this store's commits that have waited for a standby or for the disk for more than $1 seconds.
const BACKLOG: &str = "SELECT count(*) FROM pg_stat_activity \
     WHERE application_name = current_setting('application_name') AND wait_event ~* '^(SyncRep|WAL)' \
       AND query_start < clock_timestamp() - $1 * interval '1 second'";

/// Refuses a new connection while earlier commits hang, since its own commits would hang too.
///
/// The server keeps a hanging backend even after Crane gives up its connection. Terminating the backend is no remedy,
/// since readers would then see a commit that the standby lacks.
pub(crate) async fn check_backlog(
    conn: &Conn,
    purpose: Purpose,
    lease: Duration,
) -> Result<(), Problem> {
    let most = match purpose {
        Purpose::Write => 0,
        // Most statements on these connections commit nothing, so some backlog is tolerated.
        Purpose::Read | Purpose::Describe => limits::STORE_WRITERS + limits::STORE_READERS,
        // Renewals stop when the lease ends, so they cannot pile up.
        Purpose::Renew => return Ok(()),
    };
    let seconds = lease.as_secs_f64();
    let rows = conn
        .client
        .query_typed(BACKLOG, &[(&seconds, Type::FLOAT8)])
        .await;
    let waiting: i64 = match rows.map_err(Problem::from) {
        Ok(rows) => rows.first().map_or(Ok(0), |row| row.try_get(0))?,
        // A hosted server may withhold the view.
        Err(Problem::Refused { .. }) => 0,
        Err(problem) => return Err(problem),
    };
    if usize::try_from(waiting).is_ok_and(|waiting| waiting <= most) {
        return Ok(());
    }
    Err(Problem::Lost(
        "earlier commits still wait for the synchronous standby, or for the disk".into(),
    ))
}

/// Looks at the server behind a connection, and changes nothing there.
pub(crate) async fn check(conn: &Conn, place: &str) -> Result<Met, Problem> {
    let rows = conn.client.query_typed(SETTINGS, &[]).await?;
    let Some(row) = rows.first() else {
        return Err(Problem::Lost(
            "PostgreSQL did not report its version and settings".into(),
        ));
    };
    let number: i32 = row.try_get(0)?;
    let version: &str = row.try_get(1)?;
    let unsuitable = |text: String| Err(Error::Unsuitable(text.into()).into());
    if number < OLDEST {
        return unsuitable(format!(
            "{place} runs PostgreSQL {version}; version {} or newer is needed",
            OLDEST / 10_000
        ));
    }
    if row.try_get::<_, bool>(2)? {
        // It may become the primary: worth trying again.
        return Err(Problem::Lost(
            format!("{place} is a standby, which cannot be written to").into(),
        ));
    }
    let encoding: &str = row.try_get(3)?;
    if encoding != "UTF8" {
        return unsuitable(format!(
            "{place} has the encoding {encoding}; create the database with ENCODING 'UTF8' \
             TEMPLATE template0"
        ));
    }
    Ok(Met {
        off: row.try_get(4)?,
        started: row.try_get(5)?,
        process: row.try_get(6)?,
    })
}
