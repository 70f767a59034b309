//! Applies the events about a call's approval to the run's state. A call asks on *terms* (who may approve, and what
//! they are shown), and is *held* until a person decides. Their yes is its *consent*, which *lapses* when the call must
//! ask again.

use std::sync::Arc;

use super::state::Consent;
use crate::ids::StepIndex;
use crate::plan::Delivery;
use crate::run::{Hold, Run};
use crate::tool::ApprovalTerms;

impl Run {
    /// The fold of `approval_asked`.
    pub(in crate::run) fn note_terms(&mut self, step: StepIndex, terms: &Arc<ApprovalTerms>) {
        self.facts.approvals.ask(step, terms.clone());
    }

    /// The fold of `step_released`, which records the consent. It must run before the step's status changes, while the
    /// step is still held.
    pub(in crate::run) fn note_consent(&mut self, step: StepIndex) {
        let Some(decision) = self.facts.signals.sent_to(step) else {
            return;
        };
        if self.hold(step) != Some(Hold::Approval) {
            return;
        }
        let consent = Consent {
            by: decision.by.clone(),
            at: decision.at,
            data: decision.data.clone(),
        };
        self.facts.approvals.approve(step, consent);
    }

    /// Withdraws the consent of a call whose next attempt may have its effect a second time, so that it asks again.
    pub(in crate::run) fn lapse_approval(&mut self, step: StepIndex) {
        // Every poll and retry comes here, and a mutable access would allocate the state.
        if self.facts.approvals.is_used() {
            self.facts.approvals.lapse(step);
        }
    }

    /// Whether a call that starts over keeps its consent. It does if it only continues an unanswered attempt: with the
    /// same input, and under an idempotency key that its target honors.
    pub(in crate::run) fn keeps_approval(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(|state| state.is_unanswered)
            && self.delivery(step) == Delivery::AtLeastOnce
            && self.driver_around(step).is_some()
    }
}
