//! Work of an actor that must not block its mailbox.

use std::future::Future;

use futures_util::future::BoxFuture;

/// Runs work that answers by a message, outside any actor's mailbox. A panic ends the work alone;
/// a caller that waits for its answer sees the channel closed. A lasting loop needs `supervised` instead.
pub(crate) fn background(work: impl Future<Output = ()> + Send + 'static) {
    spawn(Box::pin(work));
}

/// Not generic, since tokio compiles four kinds of task for each type of future.
fn spawn(work: BoxFuture<'static, ()>) {
    #[allow(
        clippy::disallowed_methods,
        reason = "short work of an actor that must not block its mailbox; it reports back"
    )]
    tokio::spawn(work);
}
