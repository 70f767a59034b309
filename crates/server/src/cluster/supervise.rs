//! Supervision of tasks that should never end: one that ends unexpectedly, or panics, is started
//! again. If it does not start for too long, the task counts as failed, and the node then leaves its
//! cluster.

use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crane_actors::supervised::{Supervisor, report_failure};
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;

/// The health of a node's supervised tasks.
#[derive(Debug, Default)]
pub(super) struct TaskHealth {
    /// How many of them are not running.
    stopped: AtomicUsize,
    /// The task that has failed for good, and why.
    failure: watch::Sender<Option<String>>,
}

impl TaskHealth {
    /// Whether all tasks are running.
    pub(super) fn is_healthy(&self) -> bool {
        self.stopped.load(Ordering::Acquire) == 0
    }

    /// Waits until a task has failed for good; returns which one, and why.
    pub(super) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        // The sender lives in `self`.
        let reason = failure.wait_for(Option::is_some).await;
        reason.ok().and_then(|r| r.clone()).unwrap_or_default()
    }
}

/// A task that should never end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Supervised {
    /// Its name, for the log.
    pub(super) name: &'static str,
    /// How long it may fail to start before it counts as failed for good; `None`: for ever.
    pub(super) patience: Option<Duration>,
}

impl Supervised {
    /// Runs `work`. Each time it ends, runs the replacement that `again` creates, for as long as `wanted` returns true.
    pub(super) async fn keep_going<F>(
        self,
        health: &TaskHealth,
        mut work: BoxFuture<'static, ()>,
        mut again: impl FnMut() -> F,
        wanted: impl Fn() -> bool,
    ) where
        F: Future<Output = Result<BoxFuture<'static, ()>, String>>,
    {
        let name = self.name;
        let mut supervisor = Supervisor::new(name);
        loop {
            supervisor.run(work).await;
            if !wanted() {
                return;
            }
            report_failure(name);
            health.stopped.fetch_add(1, Ordering::AcqRel);
            let ended = Instant::now();
            work = loop {
                supervisor.pause().await;
                match again().await {
                    Ok(work) => break work,
                    Err(_) if !wanted() => return,
                    Err(error) => {
                        tracing::error!(name, error, "does not start");
                        if self
                            .patience
                            .is_some_and(|longest| ended.elapsed() >= longest)
                        {
                            let reason = format!("{name} does not start any more: {error}");
                            health.failure.send_replace(Some(reason));
                            return;
                        }
                    }
                }
            };
            health.stopped.fetch_sub(1, Ordering::AcqRel);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures_util::FutureExt;

    use super::*;

    const WORK: Supervised = Supervised {
        name: "the work",
        patience: None,
    };

    #[tokio::test(start_paused = true)]
    async fn fails_for_good_when_a_task_does_not_start_for_long() {
        let health = TaskHealth::default();
        let task = Supervised {
            patience: Some(Duration::from_secs(60)),
            ..WORK
        };
        let begun = Instant::now();
        let again = || async { Err("the port is taken".to_owned()) };
        let work = tokio::time::sleep(Duration::from_secs(1)).boxed();
        let kept = task.keep_going(&health, work, again, || true);
        let looked = async {
            assert!(health.is_healthy());
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert!(!health.is_healthy());
        };
        let (_, (), reason) = tokio::join!(kept, looked, health.failed());
        assert_eq!(
            reason,
            "the work does not start any more: the port is taken"
        );
        let took = begun.elapsed().as_secs();
        assert!((61..=66).contains(&took), "{took}");
    }

    #[tokio::test(start_paused = true)]
    async fn starts_a_task_again_whenever_it_ends_while_wanted() {
        let starts = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&starts);
        let again = move || {
            let start = counted.fetch_add(1, Ordering::Relaxed);
            async move {
                match start {
                    0 => Ok(async { panic!("as it should") }.boxed()),
                    1 => Err("not yet".to_owned()),
                    _ => Ok(async {}.boxed()),
                }
            }
        };
        let counted = Arc::clone(&starts);
        let begun = Instant::now();
        let wanted = move || counted.load(Ordering::Relaxed) < 4;
        let health = TaskHealth::default();
        WORK.keep_going(&health, async {}.boxed(), again, wanted)
            .await;
        assert_eq!(starts.load(Ordering::Relaxed), 4);
        let waited = begun.elapsed();
        assert_eq!(waited.as_millis(), 100 + 200 + 400 + 800);
    }
}
