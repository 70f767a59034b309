//! Notifies open chat pages and other nodes when threads change.

use crane_core::concurrency::thread::Thread;
use tokio::sync::watch;

use super::{EraseMarks, Runtime};
use crate::observe::activity::ChangedRuns;
use crate::triggers::threads::updates;

impl Runtime {
    /// A watch channel that changes once at first, and then whenever the thread changes on any node. `marks` are the
    /// erasure marks in the page's token (its *pass*). The channel is closed when a later erasure revokes that token,
    /// or when the store cannot be read.
    pub fn thread_updates(&self, thread: &Thread, marks: EraseMarks) -> watch::Receiver<()> {
        updates::subscribe(&self.services, thread.clone(), marks)
    }

    /// The ids (*lines*) of the threads that this node changed after a position in its change feed.
    pub fn changed_lines(&self, after: Option<i64>) -> ChangedRuns {
        self.services.threads.updates.read(after, self.now())
    }
}
