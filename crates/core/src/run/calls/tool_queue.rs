//! Records that a call of one of the node's own tools or models waits for a permit, and that it got one. Permits come
//! from the tool's *gate*, which enforces its limits and its circuit breaker.
//!
//! Without these events, a crash would make every started call look as if it might have had its effect, even one that
//! had been queued for minutes. So a call whose wait is recorded begins only once `step_taken` is durable. Without
//! that event it has had no effect, and costs nothing when a crash or a cancellation ends it. Pure calls of tools do
//! not wait for the sync.
//!
//! ```text
//!   step_started ──┬──────────────────────────────────────────┬──> the call     a short wait has no event
//!                  └──> step_waiting ──> step_taken ── sync ──┘
//! ```
//!
//! A call that waits for a worker has the same events (see [`super::workers`]). The difference is that here
//! `step_waiting` has the tool's name in its `text`, and that the call stays in its step actor and ends with it.

use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::limits::BREAKER_WAIT;
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::{Outcome, Run, StepStatus, WaitReason};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The fold of `step_waiting` for a call in its tool's queue. Its attempt continues, and keeps what it has
    /// reserved in the budgets.
    pub(in crate::run) fn enter_tool_queue(&mut self, step: StepIndex, kind: WaitKind) {
        // `leave` takes the step out of all counters, and `enqueue` counts it again as running and queued.
        self.leave(step);
        self.enqueue(step, WaitReason::ToolQueue(kind));
    }

    /// The fold of `step_taken` for a call that got its permit. It now counts as running, and no longer as queued.
    pub(in crate::run) fn leave_tool_queue(&mut self, step: StepIndex) {
        self.leave(step);
        self.facts.calls.running += 1;
    }

    /// Whether a call that has waited may begin only when its `step_taken` is durable. Once a crash was blamed on the
    /// run, this includes pure calls, so that the next crash is blamed on the right step.
    pub fn needs_durable_permit(&self, step: StepIndex) -> bool {
        self.definition(step).is_some_and(|definition| {
            let is_harmless = definition.is_pure()
                && !self.facts.calls.is_suspect
                && self.delivery(step) == Delivery::AtLeastOnce;
            // A request to a model costs money, so after a crash the journal must show whether it may have been sent.
            !is_harmless || definition.is_model_call()
        })
    }

    /// After a crash, lets the calls that had not begun start again as the same attempt.
    pub(super) fn requeue(&self, cx: &mut Context<'_>) {
        let calls = self.running_calls();
        for (step, _) in calls.filter(|(step, _)| self.is_in_tool_queue(*step)) {
            let error = ToolError::new(
                ErrorKind::Unavailable,
                "the tool was not called before the crash",
            );
            self.reported(cx, step, Outcome::Withdrawn(error), 0);
        }
    }

    /// The waiting calls whose tool's gate may know more than the journal, each with its recorded kind of wait:
    /// `Retry` or `Rate`. A reader asks the gates on the run's node about them, to show what they are really waiting
    /// for.
    pub fn gated_calls(&self) -> impl Iterator<Item = (StepIndex, WaitKind)> {
        let waiting = self.steps_that_are(StepStatus::Waiting);
        waiting.filter_map(|(step, state)| {
            let kind = state.wait_kind()?;
            let is_gated = matches!(
                (state.wait_reason()?, kind),
                (WaitReason::NextAttempt { .. }, WaitKind::Retry)
                    | (WaitReason::Observed { .. }, WaitKind::Rate)
            );
            (is_gated && self.tool(step).is_some()).then_some((step, kind))
        })
    }

    /// The time at which a step that is shown as waiting for its tool fails, if the tool still refuses it; `None` if
    /// there is no limit.
    pub fn gives_up_at(&self, step: StepIndex) -> Option<Timestamp> {
        let state = self.step(step).filter(|_| !self.is_paused())?;
        let has_default_limit = match (state.wait_reason()?, state.wait_kind()?) {
            // A wait for the next attempt has no limit, even if it is shown as one for a breaker.
            (_, WaitKind::Retry) => return None,
            // A step sleeps only for a breaker, or for a pause that its endpoint has asked for.
            (
                WaitReason::NextAttempt {
                    is_behind_breaker: false,
                    ..
                },
                _,
            ) => true,
            (WaitReason::Observed { .. }, kind) => kind == WaitKind::Breaker,
            _ => return None,
        };
        // The step's own `start_within` limits any of these waits. Without it, only a wait for a breaker or a pause
        // has a limit.
        let start_within = self.definition(step)?.start_within;
        let limit = start_within.or(has_default_limit.then_some(BREAKER_WAIT))?;
        Some(
            state
                .refused_since
                .unwrap_or(state.attempted_at)
                .after(limit),
        )
    }
}
