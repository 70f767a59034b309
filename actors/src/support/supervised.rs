//! Supervision of the long-lived tasks that are not actors. A panic is logged, counted, and followed by a restart.
//!
//! A task that is started again must not wait for a notification that it has already consumed. It begins by looking at
//! all of its work.

#[cfg(test)]
pub(crate) mod faults;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crane_core::limits;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use metrics::{Counter, counter};
use tokio::time::Instant;

use super::background::background;

/// After it has run for so long, a task gets the shortest pause again before its next start.
const STEADY: Duration = Duration::from_secs(60);

/// Runs the task that `work` makes in the background, and a new one after each panic, until one returns.
pub fn supervised<F>(name: &'static str, work: impl FnMut() -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    background(supervise(name, work));
}

/// Does what [`supervised`] does, within the caller's task.
pub(crate) async fn supervise<F>(name: &'static str, mut work: impl FnMut() -> F)
where
    F: Future<Output = ()> + Send,
{
    let mut supervisor = Supervisor::new(name);
    while supervisor.needs_restart(Box::pin(work())).await {}
}

/// Calls one of the callbacks that a task has taken from its queue, so that a panic does not lose the others.
pub(crate) fn contained(name: &'static str, callback: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(callback)).is_err() {
        report_failure(name);
    }
}

/// Logs and counts the failure of a task that its caller starts again.
pub fn report_failure(name: &'static str) {
    failures().increment(1);
    tracing::error!(name, "a task ended unexpectedly and is started again");
}

/// The counter of the failures of all tasks.
pub(crate) fn failures() -> Counter {
    counter!("crane_actor_failures_total", "kind" => "task")
}

/// Marks the place at which tests let a task panic. It does nothing in the program.
#[inline]
pub(crate) fn fail_point(_name: &'static str) {
    #[cfg(test)]
    faults::panic_if_armed(_name);
    #[cfg(feature = "testing")]
    if let Some(machine) = crane_system::testing::replacement() {
        machine.fail_point(_name);
    }
}

/// Lets the simulation make a task panic at any of its awaits.
#[cfg(feature = "testing")]
fn with_fail_points(name: &'static str, mut work: BoxFuture<'_, ()>) -> impl Future<Output = ()> {
    std::future::poll_fn(move |context| {
        if let Some(machine) = crane_system::testing::replacement() {
            machine.fail_point(name);
        }
        work.poll_unpin(context)
    })
}

/// The restarts of one task. Use it in place of [`supervised`] if the task has a state that must outlive a panic.
#[derive(Debug)]
pub struct Supervisor {
    name: &'static str,
    pause: Duration,
}

impl Supervisor {
    /// A supervisor for the task that the log calls `name`.
    pub fn new(name: &'static str) -> Self {
        let pause = limits::RESTART_PAUSE;
        Self { name, pause }
    }

    /// Runs `work`. If that panics, it reports the failure, pauses, and returns true.
    pub async fn needs_restart(&mut self, work: BoxFuture<'_, ()>) -> bool {
        let has_panicked = self.run(work).await;
        if has_panicked {
            report_failure(self.name);
            self.pause().await;
        }
        has_panicked
    }

    /// Runs `work`, and returns whether it has panicked.
    pub async fn run(&mut self, work: BoxFuture<'_, ()>) -> bool {
        #[cfg(feature = "testing")]
        let work = with_fail_points(self.name, work);
        let begun = Instant::now();
        let has_panicked = AssertUnwindSafe(work).catch_unwind().await.is_err();
        if begun.elapsed() >= STEADY {
            self.pause = limits::RESTART_PAUSE;
        }
        has_panicked
    }

    /// Waits before the next start, twice as long each time up to [`limits::RESTART_PAUSE_MAX`].
    pub async fn pause(&mut self) {
        #[cfg(test)]
        faults::until_restarts_are_allowed().await;
        tokio::time::sleep(self.pause).await;
        self.pause = limits::RESTART_PAUSE_MAX.min(2 * self.pause);
    }
}
