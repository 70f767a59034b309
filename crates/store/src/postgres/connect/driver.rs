//! The task that moves the bytes of one connection, and the reasons for which it ends.

use std::future::poll_fn;
use std::time::Duration;

use crane_core::limits;
use tokio::sync::{oneshot, watch};
use tokio_postgres::{AsyncMessage, Connection, Socket};

use crate::postgres::tls::Stream;

/// The function of the server that warns when a commit ends without its standby. Its text depends on the language.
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
            // The server goes on to report success, which nobody may hear: a failover could lose that commit.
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
        // An idle connection says goodbye in this time. One with an open statement might wait for ever.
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
