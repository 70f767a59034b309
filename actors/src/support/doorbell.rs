//! A *doorbell* hands short jobs from the store's threads to the tokio runtime, and wakes it through a pipe.
//!
//! A thread outside tokio that wakes a task wakes two of tokio's threads: one for the task, and another one to look for
//! more. A byte in a pipe wakes only the thread that waits for sockets, and one byte serves all jobs of a batch.
//!
//! The queue is bounded by its callers: a run has at most one job in it.

use std::fs::File;
use std::io::Write as _;
use std::panic::catch_unwind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::{self, Receiver};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::background::background;
use super::supervised::contained;

type Job = Box<dyn FnOnce() + Send>;

/// The jobs that wait; `None` once nobody runs them.
struct Jobs(Mutex<Option<Vec<Job>>>);

/// The handle through which jobs are submitted. Dropping it ends the task that runs them.
pub(crate) struct Doorbell {
    jobs: Arc<Jobs>,
    bell: Arc<File>,
}

/// The background task's handle to the queue of jobs.
struct Runner(Arc<Jobs>);

impl Jobs {
    fn lock(&self) -> MutexGuard<'_, Option<Vec<Job>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Doorbell {
    /// `None` on a runtime with one thread, which gains nothing, and on one that cannot have a pipe.
    pub(crate) fn start() -> Option<Arc<Self>> {
        if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
            return None;
        }
        // tokio has no other way to tell that a runtime was built without sockets.
        let (sender, receiver) = catch_unwind(pipe::pipe).ok()?.ok()?;
        let bell = Arc::new(File::from(sender.into_blocking_fd().ok()?));
        let jobs = Arc::new(Jobs(Mutex::new(Some(Vec::new()))));
        background(Runner(jobs.clone()).run(receiver));
        Some(Arc::new(Self { jobs, bell }))
    }

    /// Has `job` run on the runtime, after those before it. If the runtime is gone, it is dropped.
    pub(crate) fn ring(&self, job: impl FnOnce() + Send + 'static) {
        let mut jobs = self.jobs.lock();
        let Some(waiting) = jobs.as_mut() else {
            drop(jobs);
            return;
        };
        waiting.push(Box::new(job));
        let is_first = waiting.len() == 1;
        drop(jobs);
        if is_first {
            let bell = self.bell.clone();
            // It fails only if the task has ended, which drops the jobs.
            crane_store::wake(move || drop((&*bell).write_all(&[0])));
        }
    }
}

impl Runner {
    async fn run(self, mut bell: Receiver) {
        while matches!(bell.read(&mut [0; 8]).await, Ok(1..)) {
            let jobs = self.0.lock().replace(Vec::new());
            for job in jobs.into_iter().flatten() {
                contained("doorbell", job);
                tokio::task::coop::consume_budget().await;
            }
        }
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        let left = self.0.lock().take();
        drop(left);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn jobs_of_another_thread_run_in_order_on_the_runtime_and_are_dropped_after_it() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let doorbell = runtime.block_on(async { Doorbell::start() }).unwrap();
        let (sender, ran) = std::sync::mpsc::channel();
        doorbell.ring(|| panic!("this must not end the task, or lose the jobs behind it"));
        for number in 0..10_000 {
            let sender = sender.clone();
            doorbell.ring(move || {
                let is_on_runtime = Handle::try_current().is_ok();
                sender.send((number, is_on_runtime)).unwrap();
            });
        }
        drop(sender);
        assert!(ran.iter().take(10_000).eq((0..10_000).map(|n| (n, true))));

        drop(runtime);
        let (sender, late) = oneshot::channel();
        doorbell.ring(move || sender.send(()).unwrap());
        assert!(late.blocking_recv().is_err());
    }
}
