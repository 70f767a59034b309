//! Connects runs to what the task queues know of *bodies*, the code that may go on in a worker after its attempt has
//! ended.

use std::sync::{Arc, Weak};

use crane_core::run::{Command, RunningBodies};
use crane_core::{Run, RunId, StepIndex};

use super::sweeper::Sweeper;
use crate::mail::shards::until_answered;
use crate::support::error::ChangeError;
use crate::tasks::queues::Body;
use crate::triggers::services::Services;

/// Tells a run whether a call's code may still be running after its attempt ended, from what workers report to this
/// node.
#[derive(Debug)]
pub(crate) struct ReportedBodies(Weak<Services>);

impl ReportedBodies {
    pub(crate) fn of(services: &Arc<Services>) -> Arc<dyn RunningBodies> {
        Arc::new(Self(Arc::downgrade(services)))
    }
}

impl RunningBodies for ReportedBodies {
    fn is_running(&self, run: &Run, call: StepIndex) -> bool {
        self.0.upgrade().is_none_or(|services| {
            let (body, now) = (body_of(&services, run, call), services.clock.now());
            body.is_some_and(|body| services.tasks.lock().may_go_on(&body, now))
        })
    }
}

/// If the next undo of a run waits for a body, has the run woken when that is over.
pub(crate) fn watch_awaited(services: &Services, run: &Run) {
    if let Some((call, until)) = run.awaited_body()
        && let Some(body) = body_of(services, run, call)
    {
        let now = services.clock.now();
        services.tasks.lock().await_body(body, until, now);
    }
}

/// What the queues need to find the bodies of a call; `None` if the node itself makes the call, so that it ends with
/// its attempt.
fn body_of(services: &Services, run: &Run, call: StepIndex) -> Option<Body> {
    let tool = run.tool(call).filter(|_| !run.executor(call).is_inline());
    if tool.is_some_and(|tool| {
        services.tasks.tool(tool).is_none() && services.tools.get(tool.as_str()).is_some()
    }) {
        return None;
    }
    services.tasks.begin_use();
    let term = services.terms.get(run.id.shard());
    let owned_since = term.map_or_else(|| services.clock.now(), |it| it.began);
    Some(Body::of(run, call, owned_since))
}

impl Sweeper {
    /// Gives a run a turn. If that fails, the run has its own timer, or has another owner that has loaded it.
    pub(super) async fn wake(&self, run: RunId) {
        let ask = || async {
            let verdict = self.shards.ask(run, Command::TimerFired);
            verdict.await.ok().transpose()
        };
        _ = until_answered(ChangeError::Lost(run), ask).await;
    }
}
