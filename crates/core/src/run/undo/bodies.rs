//! Makes an undo wait for the *body* of its step, the code that may still run in a worker after a cancel or a timeout.
//! Otherwise `destroy` could run before `create` has created anything.
//!
//! The wait has no event. The run simply does not record `step_undoing` while the task queues say that the body goes
//! on, and they wake it when that changes. `state/bodies.rs` has the bookkeeping.
//!
//! An undo that has overtaken a successful body is never repeated by itself. Under its old reference a service would
//! ignore it, and under a new one it might refund twice. A person who asks for it gets a new reference and a new key.

use crate::event::{AddedEvent, Event, Fact, Settled};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits;
use crate::run::machine::context::Context;
use crate::run::{LateOutput, LateResult, Phase, Rejected, Run, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// Whether the next undo must not begin yet.
    pub(super) fn must_wait_for_body(&self, now: Timestamp) -> bool {
        self.awaited_body()
            .is_some_and(|(step, until)| now < until && self.is_body_reported(step))
    }

    /// Follows the attempts of the calls that have an undo, after an event of a step was folded.
    pub(in crate::run) fn track_body(&mut self, step: StepIndex, attempt: Attempt, event: &Event) {
        if matches!(event, Event::StepStarted { .. }) {
            let definition = self.definition(step);
            if definition.is_some_and(|step| step.undo.is_some() && step.is_call())
                && self.mode().has_effects()
            {
                self.facts.undos.bodies.begin(step, attempt);
            }
        } else if self.facts.undos.bodies.is_open(step, attempt) {
            if matches!(event, Event::StepCompleted { .. }) {
                self.facts.undos.bodies.set_late_output(step, None);
            }
            if self.has_returned(step, event) {
                self.facts.undos.bodies.end(step, attempt);
            }
        }
    }

    /// Whether this event shows that the body of the step's last attempt is over, or has never begun.
    fn has_returned(&self, step: StepIndex, event: &Event) -> bool {
        // A look-up or a person can settle an attempt while its body goes on.
        let is_settled_by_others = self.late_settlement(step).is_none()
            && self
                .settlement(step)
                .is_some_and(|how| how != Settled::Late);
        if is_settled_by_others && !self.has_reported_its_error(step) {
            return false;
        }
        let is_answered = self.step(step).is_some_and(|state| !state.is_unanswered);
        match event {
            Event::StepCancelled {
                late: Some(late), ..
            } => late.to_value()["status"] == "completed",
            Event::StepCompleted { .. }
            | Event::StepRepeats { .. }
            | Event::StepAttemptFailed { .. }
            | Event::StepFailed { .. }
            | Event::StepCancelled { .. } => is_answered,
            _ => false,
        }
    }

    /// The event that keeps a late output for its step's undo; `None` if no undo could use it.
    pub(in crate::run) fn output_for_undo(&self, late: &LateOutput) -> Option<Fact> {
        let step = self.find(late.step.as_str())?;
        let is_wanted = self.wants_late_output(step, late.attempt)
            && late.output.size() <= limits::LATE_OUTPUT_BYTES;
        is_wanted.then(|| {
            let output = late.output.clone();
            Event::from(AddedEvent::BodyReturned { output }).of(step, late.attempt)
        })
    }

    /// The fold of `body_returned`.
    pub(in crate::run) fn fold_body_returned(
        &mut self,
        step: StepIndex,
        attempt: Attempt,
        output: Json,
    ) {
        self.facts.undos.bodies.end(step, attempt);
        // If a later attempt has completed the step, the run has gone on with that output.
        if self.status_of(step) != Some(StepStatus::Completed) {
            self.facts.undos.bodies.set_late_output(step, Some(output));
        }
    }

    /// Opens an ended run to repeat the undos that have failed, and those that `late` shows to have come too early.
    pub(in crate::run) fn undo_again(
        &self,
        cx: &mut Context<'_>,
        late: &[LateResult],
    ) -> Result<(), Rejected> {
        match self.phase {
            Phase::Completed | Phase::Failed | Phase::Cancelled => {}
            _ if self.is_undoing() => return Ok(()),
            _ => return self.refuse("undo"),
        }
        let overtaking = late.iter().filter_map(|late| self.overtaking(late));
        let mut overtaking = Vec::from_iter(overtaking.filter(|it| it.is_repeatable));
        overtaking.dedup_by_key(|it| it.step);
        let has_completed = self.only_cleans_up();
        if has_completed && overtaking.is_empty() && !self.owes_clean_ups() {
            return self.refuse("undo");
        } else if overtaking.is_empty() && self.facts.undos.done.is_empty() {
            return Err(Rejected::NothingToUndo);
        }
        cx.note(Event::RunReopened {
            round: self.round.next(),
            undo: true,
            restart: None,
        });
        if has_completed {
            cx.note(AddedEvent::RunCleaningUp {});
        }
        for undo in overtaking {
            let output = undo.output.cloned();
            cx.note(self.added(undo.step, AddedEvent::UndoOwedAgain { output }));
        }
        Ok(())
    }

    /// The fold of `undo_owed_again`.
    pub(in crate::run) fn fold_undo_owed_again(&mut self, step: StepIndex, output: Option<Json>) {
        let undos = &mut *self.facts.undos;
        let Some(mut done) = undos.bodies.take_entry(step) else {
            return;
        };
        (done.undo_round, done.is_tried) = (None, false);
        undos.undone.remove(&step);
        undos.insert(step, done);
        undos.bodies.set_late_output(step, output);
        if let Some(undo) = self.facts.graph.undo_of(step) {
            self.renew_reference(undo);
        }
    }
}
