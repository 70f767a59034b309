//! Gives a call the *safeguards* of the code that begins it: that it is at most once, and its `reconcile`.
//!
//! A call is recorded with its options, and may then wait for days, as for an approval. Suppose that a deployment
//! meanwhile moves `pay` to a bank without idempotency keys, and gives it `reconcile`. The new body must not run under
//! the recorded options, which would let it be tried three times. So the call takes the safeguards with which the
//! function sends it for its start. It stays the same step, and so keeps its approval.
//!
//! The node begins a call of a tool by itself. So a function on new code is asked to send such a call again when it
//! reaches it, and an approved call whose code has been replaced waits a moment for that:
//!
//! ```text
//!   approved ──> an attempt that does not count; the function wakes ──> it sends the call, or time is up ──> it begins
//! ```
//!
//! A call never loses a safeguard. Those that a tool declares are recorded when the node starts the call
//! (`machine/start.rs`), or when a worker takes it (`calls/workers.rs`).

use serde_json::Value;

use super::entry::{CutShort, Deciding};
use super::request::Request;
use crate::event::{AddedEvent, CallKind, Event, Guard, Note, RecordedCall};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::NEW_CODE_WAIT;
use crate::plan::Delivery;
use crate::run::effects::EffectState;
use crate::run::machine::context::Context;
use crate::run::{Run, StepState, StepStatus, WaitReason};
use crate::tool::{ErrorKind, ToolError};
use crate::workflow::Call;

const AWAITS_NEW_CODE: &str =
    "the call has not begun, since its workflow has new code that may give it other options";

impl Deciding<'_, '_> {
    /// Records the safeguards of a request that its step lacks, before that starts.
    pub(super) fn take_safeguards(
        &mut self,
        step: StepIndex,
        request: &mut Request,
    ) -> Result<(), CutShort> {
        if self.run.is_replay() {
            return Ok(());
        }
        // A call of a tool that is declared at most once gets that delivery only when it starts.
        let is_declared = !self.run.is_local(step) && self.run.guard_of(step) == Guard::AtMostOnce;
        let is_once = |run: &Run| run.delivery(step) == Delivery::AtMostOnce;
        if request.is_at_most_once && !is_declared && !is_once(self.run) {
            self.note(&Note::MadeAtMostOnce(request.id.clone()))?;
        }
        match request.reconcile.take() {
            Some(terms) if self.run.reconcile(step).is_none() && is_once(self.run) => {
                self.apply(self.run.about(step, terms))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Lets a recorded call that has not begun take the safeguards with which it is sent now. The further attempts of a
    /// call keep the options of its first.
    pub(super) fn tighten_before_start(
        &mut self,
        step: StepIndex,
        call: &Call,
    ) -> Result<(), CutShort> {
        let has_begun = self.run.last_attempt(step).0 > 0
            && self.run.effect_state(step) == EffectState::Running;
        if has_begun && self.run.is_local(step) {
            return Ok(());
        }
        let mut request = self.reader().read(call);
        // As for a new at-most-once call, a replay has to get the errors of models that have led to it.
        if request.is_at_most_once && self.run.guard_of(step) != Guard::AtMostOnce {
            self.serving().follow_errors_by_call(step);
        }
        self.take_safeguards(step, &mut request)
    }

    /// Handles a call of a tool that new code has sent again before it began, and ends its wait for that code.
    pub(super) fn tighten_tool_call(
        &mut self,
        step: StepIndex,
        call: &Call,
    ) -> Result<(), CutShort> {
        self.tighten_before_start(step, call)?;
        let waits = self.run.step(step).and_then(StepState::wait_reason);
        if matches!(waits, Some(WaitReason::NextAttempt { .. })) && self.run.is_call_approved(step)
        {
            self.apply(self.run.about(step, Event::StepRetryRequested))?;
        }
        Ok(())
    }
}

impl Run {
    /// Whether a function has to send a call of a tool again, because earlier code has made it and it has not begun.
    pub(super) fn may_get_safeguards(&self, step: StepIndex) -> bool {
        let recorded = self.record_around(step).zip(self.call_state(step));
        recorded.is_some_and(|(record, call)| call.added < record.versions.changed)
            && self.is_unbegun_repeatable_tool_call(step)
    }

    /// Whether the step is a function's call of a tool that may be repeated, and that no worker or tool has got yet.
    fn is_unbegun_repeatable_tool_call(&self, step: StepIndex) -> bool {
        let is_unbegun = |state: &StepState| match state.status {
            StepStatus::Pending | StepStatus::Waiting => state.attempt == Attempt(0),
            // It waits for a worker. The queue of one of the node's own tools has its options already.
            StepStatus::Running => {
                state.attempt == Attempt(1) && state.queued().is_some() && !state.is_in_tool_queue()
            }
            _ => false,
        };
        (self.recorded_call(step)).is_some_and(|it| it.kind == CallKind::Tool && it.has_effect())
            && self.guard_of(step) != Guard::AtMostOnce
            && self.step(step).is_some_and(is_unbegun)
            && self.mode().has_effects()
    }

    /// Puts off the start of an approved call of a tool, once, if the code that has made it was replaced meanwhile.
    /// Returns whether it did. The function is woken, and lets the call begin by sending it.
    pub(in crate::run) fn hold_for_new_code(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        input: &Json,
    ) -> bool {
        let is_first_try = || self.step(step).is_some_and(|it| it.refused_since.is_none());
        let workflow =
            (self.is_call_approved(step) && is_first_try()).then(|| self.parent_of(step));
        let Some(workflow) = workflow.flatten().filter(|workflow| {
            self.is_unbegun_repeatable_tool_call(step) && self.has_replaced_code(*workflow)
        }) else {
            return false;
        };
        let (input, attempt) = (input.clone(), self.last_attempt(step).next());
        cx.note(Event::StepStarted { input }.of(step, attempt));
        // By this kind of error, the fold knows not to count the attempt.
        let put_off = Event::StepAttemptFailed {
            error: ToolError::new(ErrorKind::Unavailable, AWAITS_NEW_CODE),
            retry_at: cx.now.after(NEW_CODE_WAIT),
            duration_us: 0,
        };
        cx.note(put_off.of(step, attempt));
        cx.decision.events.extend(self.wake_up(workflow));
        true
    }

    /// Adds the safeguards of a dormant local call to the request that gets a new step in its place.
    pub(super) fn pass_safeguards_on(&self, dormant: StepIndex, request: &mut Request) {
        if request.kind != CallKind::Step || !self.is_local(dormant) {
            return;
        }
        request.is_at_most_once |= self.delivery(dormant) == Delivery::AtMostOnce;
        if let (None, Some(how)) = (&request.reconcile, self.reconcile(dormant)) {
            request.reconcile = Some(AddedEvent::ReconcileSet { how, retry: None }.into());
        }
    }

    /// Whether a request has the options of a recorded call that may be repeated, except that it is at most once.
    pub(super) fn is_only_stricter(&self, recorded: &RecordedCall, request: &Request) -> bool {
        let form = self.plan.as_ref().and_then(|plan| plan.form(recorded.form));
        recorded.guard == Guard::Repeatable
            && request.is_at_most_once
            && form.is_some_and(|(form, _)| other_options(form) == other_options(&request.form))
    }
}

/// A form without the options that say how often its call is tried.
fn other_options(form: &Json) -> Value {
    let mut form = form.to_value();
    if let Some(Value::Object(step)) = form.pointer_mut("/steps/0") {
        step.retain(|name, _| !matches!(name.as_str(), "delivery" | "retry"));
    }
    form
}
