//! Records in a run's journal that a call is waiting in its tool's queue: for a free slot, the rate limit, a
//! cluster-wide limit (a *cap*) or a circuit breaker.
//!
//! ```text
//!   acquire ──┬── within 200 ms ───────────────────────────────────────────────> the permit
//!             └── CallQueued, again for a new reason ── CallAdmitted ── durable ──┘
//! ```
//!
//! A call that was recorded as waiting begins only when `CallAdmitted` is durable. Recovery and cancellation rely on
//! that: such a call has had no effect and costs nothing. Pure calls of tools skip this sync, since holding a permit
//! through it would cut the capacity of a fast tool. If their `CallAdmitted` is refused or lost, their outcome ends the
//! wait, and a cancellation kills their actor.

use std::pin::pin;
use std::time::Duration;

use crane_core::run::Command;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Attempt, StepIndex, limits};
use futures_util::FutureExt as _;
use ractor::ActorId;
use tokio::sync::oneshot;

use crate::admission::{Admission, Request};
use crate::support::clock::Clock;
use crate::support::error::ChangeError;
use crate::tools::entry::{CallPermit, Refused, ToolEntry};

/// Receives whether the run accepted a command, once the result is durable.
pub(crate) type Verdict = oneshot::Sender<Result<(), ChangeError>>;

/// The port through which a call reaches the actor of its run.
pub(crate) trait RunInputs: std::fmt::Debug + Sync {
    /// Gives the run an input from this step actor.
    fn send_input(&self, actor: ActorId, input: Command, verdict: Option<Verdict>);
}

/// Lets an attempt tell its run that its call is waiting, and when the wait ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitRecorder<'a> {
    pub(crate) run: &'a dyn RunInputs,
    /// The step actor that makes the attempt.
    pub(crate) actor: ActorId,
    pub(crate) step: StepIndex,
    pub(crate) attempt: Attempt,
    /// The longest time of the call once it has begun.
    pub(crate) timeout: Duration,
    /// Whether the call begins only when the end of its wait is durable.
    pub(crate) needs_durable_permit: bool,
}

impl WaitRecorder<'_> {
    /// Waits for a permit of this endpoint, and records the wait if it is long. A free permit costs no timer.
    pub(crate) async fn record(
        self,
        acquire: impl Future<Output = Result<CallPermit, Refused>>,
        (entry, request): (&ToolEntry, Request<'_>),
        admission: &Admission,
    ) -> Result<CallPermit, Refused> {
        let mut acquire = pin!(acquire);
        if let Some(at_once) = acquire.as_mut().now_or_never() {
            return at_once;
        }
        let Self { step, attempt, .. } = self;
        let (mut pause, mut recorded) = (limits::UNRECORDED_WAIT, None);
        let mut permit = loop {
            if let Ok(acquired) = tokio::time::timeout(pause, acquire.as_mut()).await {
                break acquired?;
            }
            pause = limits::PASSIVATE_AFTER;
            let blocked = entry.obstacle(admission, request);
            let kind = blocked.kind();
            if recorded.replace(kind) != Some(kind) {
                let input = Command::CallQueued {
                    step,
                    attempt,
                    kind,
                    next_call_at: blocked.next_call_at(),
                };
                self.run.send_input(self.actor, input, None);
            }
        };
        if recorded.is_some() {
            self.record_permit(&admission.clock).await?;
            permit.restart();
        }
        Ok(permit)
    }

    /// Records that the call begins, and returns when it may.
    async fn record_permit(self, clock: &Clock) -> Result<(), Refused> {
        let input = Command::CallAdmitted {
            step: self.step,
            attempt: self.attempt,
            until: clock.now().after(self.timeout),
        };
        if !self.needs_durable_permit {
            self.run.send_input(self.actor, input, None);
            return Ok(());
        }
        let (reply, verdict) = oneshot::channel();
        self.run.send_input(self.actor, input, Some(reply));
        if matches!(verdict.await, Ok(Ok(()))) {
            return Ok(());
        }
        let message = "the tool was not called because the run has stopped or moved";
        let error = ToolError::new(ErrorKind::Unavailable, message);
        Err(Refused::withdrawn(error))
    }
}
