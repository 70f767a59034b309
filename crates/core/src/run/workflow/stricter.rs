//! Gives a call the *safeguards* of the code that begins it: that it is at most once, and its `reconcile`.
//!
//! A call is recorded with its options, and may then wait for days, as for an approval. Suppose that a deployment
//! meanwhile moves `pay` to a bank without idempotency keys, and gives it `reconcile`. The new body must not run under
//! the recorded options, which would let it be tried three times. So the call takes the safeguards with which the
//! function sends it for its start. It stays the same step, and so keeps its approval.
//!
//! A call never loses a safeguard. Those that a tool declares are recorded when the node starts the call
//! (`machine/start.rs`), or when a worker takes it (`calls/workers.rs`).

use serde_json::Value;

use super::entry::{CutShort, Deciding};
use super::request::Request;
use crate::event::{AddedEvent, CallKind, Guard, Note, RecordedCall};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::plan::Delivery;
use crate::run::Run;
use crate::run::effects::EffectState;
use crate::workflow::Call;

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

    /// Lets a recorded local call that is about to begin take the safeguards with which it is sent now. The further
    /// attempts of a call keep the options of its first.
    pub(super) fn tighten_before_start(
        &mut self,
        step: StepIndex,
        call: &Call,
    ) -> Result<(), CutShort> {
        let has_begun = self.run.last_attempt(step).0 > 0
            && self.run.effect_state(step) == EffectState::Running;
        if has_begun {
            return Ok(());
        }
        let mut request = self.reader().read(call);
        // As for a new at-most-once call, a replay has to get the errors of models that have led to it.
        if request.is_at_most_once && self.run.guard_of(step) != Guard::AtMostOnce {
            self.serving().follow_errors_by_call(step);
        }
        self.take_safeguards(step, &mut request)
    }
}

impl Run {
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
