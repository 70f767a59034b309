//! Work of an actor that must not block its mailbox.

use std::future::Future;

use futures_util::future::BoxFuture;

/// Runs work that answers by a message, outside any actor's mailbox. A panic ends the work alone;
/// a caller that waits for its answer sees the channel closed. A lasting loop needs `supervised` instead.
pub(crate) fn background(work: impl Future<Output = ()> + Send + 'static) {
    spawn(Box::pin(work));
}

/// Runs a long computation on a thread that no run needs; `None` if it has panicked, or the node stops.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    #[cfg(feature = "testing")]
    if crane_system::testing::replacement().is_some() {
        return Some(work());
    }
    tokio::task::spawn_blocking(work).await.ok()
}

/// Not generic, since tokio compiles four kinds of task for each type of future.
fn spawn(work: BoxFuture<'static, ()>) {
    #[allow(
        clippy::disallowed_methods,
        reason = "short work of an actor that must not block its mailbox; it reports back"
    )]
    tokio::spawn(work);
}
