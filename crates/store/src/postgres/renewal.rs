//! Renews the node's lease in PostgreSQL when the node asks for it, on a dedicated connection.
//!
//! Connecting takes many round trips, so it does not count toward the timeout of a renewal.

use std::sync::Arc;
use std::time::Duration;

use crane_core::Generation;
use tokio::sync::Mutex;

use super::commits::Commit;
use super::connect::{Conn, Params, Purpose, within};
use super::problem::Problem;
use super::shared::{Delays, Shared};
use super::{lock, shards, sql};
use crate::Error;
use crate::metrics::{self, Trouble};
use crane_system::boot_time;

/// The connection for renewals, and the sequence number of the last renewal that was sent. The database stores that
/// number, so that a lost commit can be detected.
#[derive(Default)]
pub(crate) struct RenewalConn(Mutex<Option<Conn>>, std::sync::Mutex<Commit>);

/// Renews the lease. While the database does not answer it tries again, until the lease is over.
pub(crate) async fn renew(shared: &Shared) -> Result<(), Error> {
    let mut slot = shared.renewal.0.lock().await;
    let lease = &shared.lease;
    let Some(owner) = lease.owner() else {
        return Err(lease.none());
    };
    let mut delays = Delays::new(lease.ttl());
    let mut detail: Arc<str> = "nobody asked for it in time".into();
    loop {
        if lease.is_over() {
            let ttl = lease.ttl();
            let reason = format!("it was not renewed within {ttl:?}: {detail}");
            return Err(lease.lose(owner.generation, &reason));
        }
        match ask(shared, &mut slot, owner.generation).await {
            Ok(Answer::Renewed { sent }) => {
                lease.renewed(owner.generation, sent);
                return Ok(());
            }
            Ok(Answer::Overtaken) => {
                metrics::error(Trouble::Renew);
                detail = "the database takes connections, but has not committed the renewal".into();
            }
            Ok(Answer::Ended) => {
                let reason = "it had run out, or another node has declared this one dead";
                return Err(lease.lose(owner.generation, reason));
            }
            Err(problem) => {
                metrics::error(Trouble::Renew);
                detail = problem.detail();
                tracing::warn!(%detail, "the lease cannot be renewed, trying again");
                if !matches!(problem, Problem::Busy { .. }) {
                    *slot = None;
                }
                tokio::time::sleep(delays.next()).await;
            }
        }
    }
}

/// The outcome of one renewal statement.
enum Answer {
    Renewed {
        sent: Duration,
    },
    /// The lease is over.
    Ended,
    /// A new connection was ready before the answer, and has replaced the old one.
    Overtaken,
}

/// Sends one renewal. A late answer may mean a slow server or a dead connection, so it races a new connection.
async fn ask(
    shared: &Shared,
    slot: &mut Option<Conn>,
    generation: Generation,
) -> Result<Answer, Problem> {
    let conn = match &mut *slot {
        Some(conn) if !conn.is_closed() => conn,
        other => other.insert(connect(shared).await?),
    };
    let (sent, ttl) = (boot_time(), shared.lease.ttl());
    // Renewals are numbered as writes are, so that even an idle node notices when the database has lost commits. The
    // loss may include the writes of a node that died with the server.
    let commit = lock(&shared.renewal.1).advance();
    let me = super::types::big(generation.0);
    let params: Params<'_> = &[&me, &shards::millis(ttl), &commit.series, &commit.number];
    let rest_of_lease = shared.lease.left() + ttl / 10;
    let replacement = async {
        tokio::time::sleep(shared.connector.longest(Purpose::Renew)).await;
        connect(shared).await
    };
    let new = tokio::select! {
        biased;
        changed = within(rest_of_lease, conn.execute(sql::RENEW, params)) => {
            if changed? == 0 {
                return Ok(Answer::Ended);
            }
            lock(&shared.connector.confirmed).note(commit);
            return Ok(Answer::Renewed { sent });
        }
        Ok(new) = replacement => new,
    };
    *slot = Some(new);
    Ok(Answer::Overtaken)
}

async fn connect(shared: &Shared) -> Result<Conn, Problem> {
    let conn = shared.connector.connect_checked(Purpose::Renew).await?;
    // The new connection may lead to another server, after a failover.
    within(shared.connector.patience(), shards::follow_timeline(&conn)).await?;
    Ok(conn)
}

/// Connects before a lease begins, so that its first renewal need not.
pub(crate) async fn prepare(shared: &Shared) -> Result<(), Problem> {
    let mut slot = shared.renewal.0.lock().await;
    if slot.as_ref().is_none_or(Conn::is_closed) {
        *slot = Some(connect(shared).await?);
    }
    Ok(())
}

/// Closes the connection.
pub(crate) async fn close(shared: &Shared) {
    *shared.renewal.0.lock().await = None;
}
