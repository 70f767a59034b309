//! The background task that drives the socket of one PostgreSQL connection, and decides when to close it.

use std::future::poll_fn;
use std::time::Duration;

use crane_core::limits;
use tokio::sync::{oneshot, watch};
use tokio_postgres::{AsyncMessage, Connection, Socket};

use crate::postgres::tls::Stream;

/// The server function that warns when a commit stops waiting for its standby. The warning is recognized by this name,
/// since its text depends on the language.
const WAIT_FOR_STANDBY: &str = "SyncRepWaitForLSN";

/// Drives a connection until it breaks, `dropped` resolves, or `cut` passes the time at which it was `made`. The
/// statements that are open then fail as those of a lost connection.
pub(super) async fn drive(
    mut connection: Connection<Socket, Stream>,
    made: Duration,
    mut cut: watch::Receiver<Duration>,
    dropped: oneshot::Receiver<()>,
) {
    let driven = async {
        while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
            // The server would report success next. Close the connection first, since a failover could lose that
            // commit.
            if let AsyncMessage::Notice(notice) = message
                && notice.routine() == Some(WAIT_FOR_STANDBY)
            {
                tracing::warn!(
                    "a commit's wait for the standby was cancelled; it counts as unanswered"
                );
                return;
            }
        }
    };
    let abandoned = async {
        let _ = dropped.await;
        // Give an idle connection time to close cleanly. One with an open statement might wait forever.
        tokio::time::sleep(limits::STORE_PAUSE).await;
    };
    let is_cut = async { cut.wait_for(|before| made < *before).await.is_ok() };
    tokio::select! {
        biased;
        () = driven => {}
        () = abandoned => {}
        true = is_cut => {}
    }
}
