//! The changes of threads, for open pages and for other nodes.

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

    /// The lines of the threads that this node has changed after a position.
    pub fn changed_lines(&self, after: Option<i64>) -> ChangedRuns {
        self.services.threads.updates.read(after, self.now())
    }
}
