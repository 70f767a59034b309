//! Applies the events about a call's approval to the run's state. `approval_asked` notes the terms on which the call
//! asks (who may approve, and what they are shown), and `step_released` notes the person's consent.
//!
//! A consent is for one effect. It *lapses* when the call is about to be made anew, as in the next iteration of a poll
//! or after an undo, and the call then asks again. Only the consent to a short form, such as `approve: true`, never
//! lapses.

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

    /// The fold of `step_released`, which records who approved the call. It must run before the step's status changes,
    /// since it reads what the step was waiting for.
    pub(in crate::run) fn note_consent(&mut self, step: StepIndex) {
        // The same event ends other waits, such as one for a budget. Only an answer to an approval is a consent.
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

    /// Whether a call keeps its consent when a retry of the run starts it over. It does if it only continues an
    /// attempt that got no answer, with the same input and under an idempotency key that its target honors. The effect
    /// then still happens only once.
    pub(in crate::run) fn keeps_approval(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(|state| state.is_unanswered)
            && self.delivery(step) == Delivery::AtLeastOnce
            // The input of an agent's or a function's call is on record. A step of a plan evaluates its input again.
            && self.driver_around(step).is_some()
    }
}
