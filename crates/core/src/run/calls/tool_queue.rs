//! Records in the journal that a call of one of the node's own tools or models waits for a permit, and that it got one.
//! Permits come from the tool's *gate*, which enforces its limits and its circuit breaker.
//!
//! ```text
//!   step_started ──┬──────────────────────────────────────────┬──> the call     a short wait has no event
//!                  └──> step_waiting ──> step_taken ── sync ──┘
//! ```
//!
//! These are the events of [`super::workers`]; the name of the tool in `text` marks the difference. Such a call lives in
//! its step actor and ends with it. It begins only when `step_taken` is durable, so a call without that event has had no
//! effect and costs nothing when a crash or a cancellation ends it. Pure calls of tools do not wait for the sync.

use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::limits::BREAKER_WAIT;
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::{Outcome, Run, StepStatus, WaitReason};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The fold of a call that waits in the queue. Its attempt continues, and keeps its reservation.
    pub(in crate::run) fn enter_tool_queue(&mut self, step: StepIndex, kind: WaitKind) {
        self.leave(step);
        self.enqueue(step, WaitReason::ToolQueue(kind));
    }

    /// The fold of a call that has got its permit.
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

    /// The waiting calls for which the gates on the run's node have newer information than the journal, each with its
    /// kind of wait: `Retry` or `Rate`.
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
        let is_cut_off = match (state.wait_reason()?, state.wait_kind()?) {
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
        let own = self.definition(step)?.start_within;
        let limit = own.or(is_cut_off.then_some(BREAKER_WAIT))?;
        Some(
            state
                .refused_since
                .unwrap_or(state.attempted_at)
                .after(limit),
        )
    }
}
