//! What a call that has ended in doubt, and its late settlement, mean for undos.
//!
//! Every entry on the stack of undos gets its `step_undoing`, so that a client which knows nothing of settlements can
//! follow. Only then does the run decide whether the undo is really called:
//!
//! | what is known | the undo |
//! |---|---|
//! | the call was not done, also when a retry repeated it | is skipped |
//! | the call is in doubt, and a person has not agreed to its undo | fails without being called |
//! | an earlier try of the undo was done | completes without being called |

use crate::event::{Event, Fact};
use crate::ids::{Attempt, StepIndex};
use crate::run::state::undos::UndoneBy;
use crate::run::{EffectState, Occasion, Repetition, Ruling, Run, Safeguard, may_begin};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The event that ends a step without a call, if it is an undo that is not to be made.
    pub(in crate::run) fn spare_undo(&self, undo: StepIndex) -> Option<Fact> {
        let call = self.facts.graph.undone_by(undo)?;
        if self.step(undo)?.input.is_some() {
            return None;
        }
        if self.is_undone_by_settlement(call) {
            let output = self.settled_output(undo)?.clone();
            return Some(self.about(undo, Event::completed_with(output)));
        }
        // An output that the call's own body has returned since outweighs its settlement.
        let is_settled = self.late_settlement(call).is_some()
            && self.facts.undos.bodies.late_output(call).is_none();
        match may_begin(Occasion::Undo, self.as_earlier(call)) {
            Ruling::Skip
                if is_settled && self.was_settled_without_effect(call)
                    || self.was_repeated_without_effect(call) =>
            {
                Some(Event::StepSkipped.of(undo, Attempt(0)))
            }
            Ruling::Wait if self.is_undo_withheld(call) => {
                let message = format!(
                    "{} is still in doubt (its outcome is unknown), so it was not undone; say whether it had its \
                     effect with `crane runs answer`, or use `crane runs undo --anyway`",
                    self.name_of(call)
                );
                let event = Event::StepFailed {
                    error: ToolError::new(ErrorKind::Rejected, message),
                    duration_us: 0,
                };
                Some(event.of(undo, Attempt(0)))
            }
            _ => None,
        }
    }

    /// Whether a call with `reconcile` owes its undo only to a doubt, and has had no effect when a retry repeated it. The
    /// order to repeat it is believed, as it is in an open run.
    fn was_repeated_without_effect(&self, call: StepIndex) -> bool {
        let undos = &self.facts.undos;
        self.safeguard(call) == Safeguard::Reconcile
            && self.effect_state(call) == EffectState::NotDone
            && self.step(call).is_some_and(|it| it.input.is_some())
            && (undos.done.get(&call)).is_some_and(|it| it.output.is_none() && !it.is_tried)
            && undos.bodies.late_output(call).is_none()
    }

    /// The calls in doubt whose undo is owed, and has to be preceded by a look-up. An undo that is itself in doubt has a
    /// guard of its own.
    #[doc(hidden)]
    pub fn calls_to_look_up_before_undo(&self) -> Vec<StepIndex> {
        let is_past_asking = |call: StepIndex, is_tried: bool| {
            let undo = self.facts.graph.undo_of(call).filter(|_| is_tried);
            undo.is_some_and(|undo| self.effect_state(undo).stands())
        };
        let owed = self.owed_undos().filter(|(call, is_tried)| {
            self.can_look_up_late(*call) && !is_past_asking(*call, *is_tried)
        });
        owed.map(|(call, _)| call).collect()
    }

    /// The steps that a repeat of undos would undo, each with whether that was tried before.
    fn owed_undos(&self) -> impl Iterator<Item = (StepIndex, bool)> {
        // A parent can have a completed child undone as a whole.
        let is_all = !self.only_cleans_up() || self.parent().is_some();
        let owed = self.facts.undos.done.iter();
        owed.filter(move |(step, _)| is_all || self.has_clean_up(**step))
            .map(|(step, done)| (*step, done.is_tried))
    }

    /// Whether the run has ended, and nothing in it stands against running its undos without a person's order.
    #[doc(hidden)]
    pub fn is_clear_for_undos(&self) -> bool {
        let mut doubts = self.ended_doubts().into_iter();
        self.status().is_ended()
            && self.outcomes_checked().is_none()
            && !doubts.any(|step| self.safeguard(step) == Safeguard::Reconcile)
            && self.repeated_effects(Repetition::Undo).is_empty()
    }

    /// Whether the run has undos left that were waiting for a settlement which it has just learned of. A repeat of its
    /// undos records that settlement, so this holds only once.
    #[doc(hidden)]
    pub fn has_undos_to_resume(&self) -> bool {
        if !self.has_undos_left() {
            return false;
        }
        let is_released = self.has_unrecorded_reconciled_call()
            && self.owed_undos().any(|(_, is_tried)| !is_tried);
        // A settled undo alone is no reason to repeat others that have failed.
        let is_settled = |(step, _)| self.is_undone_by_settlement(step);
        let is_only_recorded =
            self.owed_undos().next().is_some() && self.owed_undos().all(is_settled);
        is_released || is_only_recorded
    }

    /// Whether the run has ended with undos that wait for a settlement, or for the reopening that follows one.
    #[doc(hidden)]
    pub fn has_kept_undos(&self) -> bool {
        self.keeps_undos_back() && self.has_undos_left() || self.has_undos_to_resume()
    }

    /// The child runs whose calls in doubt can keep this run's undos back, or which a repeat of undos would reopen.
    /// Each comes with whether it would be reopened.
    #[doc(hidden)]
    pub fn children_before_undos(&self) -> Vec<(crate::RunId, bool)> {
        let undone = self.facts.undos.done.iter();
        let undone = undone.filter(|(_, done)| done.by != UndoneBy::Call);
        let others = self.steps_with_unsettled_child();
        let others = others.filter(|step| !self.facts.undos.is_by_child(*step));
        let others = others.flat_map(|step| self.unsettled_children_of(step));
        (undone.filter_map(|(step, _)| Some((self.child(*step)?, true))))
            .chain(others.map(|run| (run, false)))
            .collect()
    }
}
