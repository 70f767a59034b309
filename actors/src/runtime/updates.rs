//! Notifies open chat pages and other nodes when threads change.

use crane_core::concurrency::thread::Thread;
use tokio::sync::watch;

use super::{EraseMarks, Runtime};
use crate::observe::activity::ChangedRuns;
use crate::triggers::threads::updates;

impl Runtime {
    /// A signal that changes once at first, and then whenever the thread has changed on any node. It is closed when
    /// an erasure revokes a pass with these marks, or when the store cannot be read.
    pub fn thread_updates(&self, thread: &Thread, marks: EraseMarks) -> watch::Receiver<()> {
        updates::subscribe(&self.services, thread.clone(), marks)
    }

    /// The ids (*lines*) of the threads that this node changed after a position in its change feed.
    pub fn changed_lines(&self, after: Option<i64>) -> ChangedRuns {
        self.services.threads.updates.read(after, self.now())
    }
}
