//! Detects a connection pooler in transaction or statement mode, before a connection changes any setting.
//!
//! Such a pooler would hand Crane's settings and prepared statements to its other clients. It does not reveal its mode,
//! but two things never happen to a connection that has its own session:
//!
//! * Its backend (server process) changes. That shows a pool which is busy, or rotates its backends.
//! * Another open connection gets the same backend. That shows a pool which is idle, or has only one.
//!
//! So a few more connections, the *witnesses*, log in at the same address, and all ask for their backends in turn. A
//! refusal always rests on one of these two proofs, and the queries change nothing on the server.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use crane_system::boot_time;
use futures_core::stream::BoxStream;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::{Config, SimpleQueryMessage};

use super::{Conn, Connector, Source, within};
use crate::Error;
use crate::postgres::problem::Problem;
use crate::postgres::url;

/// The number of witnesses. With up to this many poolers behind one address, at least two connections share a pooler.
const WITNESSES: usize = 3;

/// How often to go through all connections and back. On a busy pool, a connection can get the same backend by chance.
const SWEEPS: usize = 2;

/// How long to wait for a witness's answer before going on. A witness gets no backend if a pool in session mode is
/// full. A late answer counts in the witness's next turn.
const TURN: Duration = Duration::from_millis(25);

/// The query that identifies a backend. It includes the server's start time, since one address may lead to several
/// servers whose processes have the same ids.
const BACKEND: &str =
    "SELECT concat(pg_backend_pid(), ' ', extract(epoch FROM pg_postmaster_start_time()))";

/// Amazon's RDS Proxy is safe, since it stops sharing a backend once its client changes a setting. A statement longer
/// than this also stops the sharing, without changing anything.
const PINNING_BYTES: usize = 16 * 1024;

/// What a user can do about such a pooler.
pub(in crate::postgres) const REMEDY: &str = "connect to the database directly, or through a pool in session mode \
     (pool_mode = session in PgBouncer)";

/// An address at which each connection was found to have a backend of its own.
pub(super) struct Cleared {
    /// The host, with its port.
    host: String,
    address: Vec<IpAddr>,
    /// The time since boot at which the check ended.
    at: Duration,
}

impl Connector {
    /// Refuses a connection through a pooler that shares backends. Connections that are made together share one check.
    pub(super) async fn check_pooler(
        &self,
        conn: &Conn,
        logged_in: Duration,
        source: &Source,
        config: &Config,
        limit: Duration,
    ) -> Result<(), Problem> {
        let (host, address) = (url::hosts(config), config.get_hostaddrs().to_vec());
        let mut cleared = self.cleared.lock().await;
        // A check from before this login does not count, since the pooler may have restarted in another mode.
        if let Some(last) = &*cleared
            && last.at > logged_in
            && (&last.host, &last.address) == (&host, &address)
        {
            return Ok(());
        }
        // `target_session_attrs` runs a statement, for which a witness would wait if a pool in session mode is full.
        let mut config = config.clone();
        config.target_session_attrs(TargetSessionAttrs::Any);
        let mut logins = Vec::new();
        for _ in 0..WITNESSES {
            logins.push(self.log_in(source, &config, limit));
        }
        // Ignore failed logins, since a pooler in session mode may have no room for witnesses.
        let witnesses = Vec::from_iter(join_all(logins).await.into_iter().flatten());
        check(conn, &witnesses, limit, &url::describe(&config)).await?;
        let at = boot_time();
        *cleared = Some(Cleared { host, address, at });
        Ok(())
    }
}

/// Refuses `conn` if it does not keep its backend to itself. Each of its answers may take as long as `limit`.
async fn check(
    conn: &Conn,
    witnesses: &[Conn],
    limit: Duration,
    place: &str,
) -> Result<(), Problem> {
    let mut answers = vec![backends(conn)];
    for witness in witnesses {
        answers.push(backends(witness));
    }
    let mut seen = Seen::default();
    for asker in turns(answers.len()) {
        let answer = answers[asker].next();
        let backend = if asker == 0 {
            within(limit, async { answer.await.transpose() }).await?
        } else {
            // A witness that fails proves nothing.
            let answer = tokio::time::timeout(TURN, answer).await;
            answer.ok().flatten().and_then(Result::ok)
        };
        if let Some(backend) = backend
            && !seen.admits(asker, backend)
        {
            // A pool in session mode may reuse the backend of a closed connection, which proves nothing.
            if conn.is_closed() || witnesses.iter().any(Conn::is_closed) {
                return Err(Problem::Lost("the connection ended after the login".into()));
            }
            let text = format!(
                "{place} is behind a pooler in transaction or statement mode, which would pass Crane's settings on \
                 to its other clients; {REMEDY}"
            );
            return Err(Error::Unsuitable(text.into()).into());
        }
    }
    Ok(())
}

/// The order in which the connections ask. It goes back and forth, since with a fixed rotation each could always get
/// the same backend from a pool that also rotates.
fn turns(connections: usize) -> Vec<usize> {
    let there_and_back = (0..connections).chain((0..connections).rev());
    Vec::from_iter(there_and_back).repeat(SWEEPS)
}

/// The connection that each backend has served.
#[derive(Default)]
struct Seen(HashMap<String, usize>);

impl Seen {
    /// Records an answer. Returns whether all answers so far are consistent with each connection having its own
    /// backend.
    fn admits(&mut self, asker: usize, backend: String) -> bool {
        if let Some(served) = self.0.get(&backend) {
            return *served == asker;
        }
        let is_first = self.0.values().all(|served| *served != asker);
        self.0.insert(backend, asker);
        is_first
    }
}

/// A stream that queries a connection's backend for each item. If the caller stops waiting, the query stays pending.
fn backends(conn: &Conn) -> BoxStream<'_, Result<String, Problem>> {
    let first = format!("{BACKEND} /*{}*/", " ".repeat(PINNING_BYTES));
    let questions = stream::iter([first]).chain(stream::repeat(BACKEND.to_owned()));
    questions.then(move |sql| ask(conn, sql)).boxed()
}

/// Uses the simple protocol, which leaves not even an unnamed prepared statement.
async fn ask(conn: &Conn, sql: String) -> Result<String, Problem> {
    for message in conn.client.simple_query(&sql).await? {
        if let SimpleQueryMessage::Row(row) = message
            && let Some(backend) = row.try_get(0)?
        {
            return Ok(backend.to_owned());
        }
    }
    Err(Problem::Lost("PostgreSQL did not name its backend".into()))
}
