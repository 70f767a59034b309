//! Runs the undos (compensations) of a run that fails or is cancelled. If a trip has booked a flight and a hotel, and
//! then its payment fails, the run undoes the hotel, then the flight, and only then records its failure.
//!
//! ```text
//!   run_undoing ──> children have ended ──> step_undoing ──> hotel:undo runs ──┬──> run_failed, run_cancelled
//!                                                ^─────────── the next ────────┘
//! ```
//!
//! While it undoes, the run is in [`Phase::Running`] with its top-level list of steps (part 0) stopped. No ordinary
//! step can start, and each undo runs as a call like any other. A failed undo does not stop the others. A person can
//! reopen the ended run to try it again, which begins a new *round* of the run.
//!
//! If a call in doubt was cut off before its outcome was settled, nobody knows what there is to undo. The run then ends
//! without undoing anything, until the call is [settled] or a person asks for it.
//! `state/undos.rs` has the bookkeeping.
//!
//! An undo first waits for the [body](bodies) of its step. A run that completes runs only its [clean-ups](clean_ups).

mod bodies;
mod clean_ups;
mod settled;

use crate::event::{Event, Fact};
use crate::ids::{PartIndex, Round, StepIndex};
use crate::json::Json;
use crate::run::machine::context::Context;
use crate::run::state::undos::{Failure, Undoing, UndoneBy};
use crate::run::{CallHistory, Phase, Run, StepState, StepStatus, UndoCounts};
use crate::time::Timestamp;

impl Run {
    /// How many of the run's undos have completed, have failed and are pending. Only a run that is undoing or has ended
    /// has these counts, and only if it had anything to undo.
    pub fn undo_counts(&self) -> Option<UndoCounts> {
        (self.facts.undos.is_used() && (self.is_undoing() || self.status().is_ended()))
            .then(|| self.count_undos())
            .filter(|counts| [counts.completed, counts.failed, counts.pending] != [0; 3])
            .map(|mut counts| {
                // Undos that are still to come must not appear as failed.
                if self.keeps_undos_back() || self.has_undos_to_resume() {
                    counts.pending += std::mem::take(&mut counts.failed);
                }
                counts
            })
    }

    /// Replaces an event that would end the run with `run_undoing`, if the run has undos or open children and is not
    /// being aborted. Every failure and cancellation goes through this function.
    pub(super) fn defer_end(&self, event: &mut Event) {
        let (reason, error) = match event {
            Event::RunFailed { reason, error, .. } => (Some(*reason), Some(error.clone())),
            Event::RunCancelled => (None, None),
            _ => return,
        };
        if self.live.is_aborting {
            return;
        }
        let undoing = self.facts.undos.undoing.as_ref();
        if let Some(undoing) = undoing.filter(|undoing| !undoing.is_cleaning_up) {
            // Keep the original failure even if an undo has poisoned the run, since users need the first cause.
            *event = self.end_after(undoing);
        } else if self.may_undo() {
            *event = Event::RunUndoing { reason, error };
        }
    }

    /// The event that starts the next undo, or ends the run. `None` while an undo, a child or the body of the next step
    /// is running, or while undos wait until an operator clears a rewind (a loss of events, as after restoring a backup).
    pub(super) fn next_undo(&self, cx: &Context<'_>) -> Option<Fact> {
        let undoing = self
            .facts
            .undos
            .undoing
            .as_ref()
            .filter(|undoing| !undoing.is_busy && !self.facts.children.are_open())?;
        Some(
            match undoing.stack.last().filter(|_| !self.keeps_undos_back()) {
                Some(_) if self.is_held_by_rewind() || self.must_wait_for_body(cx.now) => {
                    return None;
                }
                Some((_, step)) => self.about(*step, Event::StepUndoing),
                None if undoing.is_cleaning_up => self.completion(cx.limits).into(),
                None => self.end_after(undoing).into(),
            },
        )
    }

    /// The event that ends a run after its undos, with the failure or the cancellation that caused them.
    fn end_after(&self, undoing: &Undoing) -> Event {
        let UndoCounts {
            completed,
            failed,
            pending,
        } = self.count_undos();
        match undoing.failure.clone() {
            Some((reason, error)) => Event::RunFailed {
                reason,
                error,
                undone: completed,
                not_undone: failed + pending,
            },
            None => Event::RunCancelled,
        }
    }

    /// The fold of a `run_reopened` that only repeats undos.
    pub(super) fn reopen_undos(&mut self, round: Round, at: Timestamp) {
        let failure = self.failure.zip(self.error.clone());
        self.facts.undos.work_round = Some(self.open_round(round, at));
        // Undos neither read nor write the state of a thread, and the thread's later runs must not prevent them, so the
        // run does not wait in the thread's queue.
        self.facts.queuing.needs_turn = false;
        self.begin_undoing(failure, true, at);
    }

    /// Folds `run_undoing`: stops the run's steps, and stacks the effects to undo by the events that ended their steps.
    /// `is_requested` is set if a person or the run's parent has reopened the ended run for its undos.
    pub(super) fn begin_undoing(&mut self, failure: Failure, is_requested: bool, at: Timestamp) {
        self.phase = Phase::Running;
        self.stop(PartIndex(0));
        self.facts.agenda.ready.clear();
        // A child that has already tried its undos is asked to try them again only on request.
        let stack = self
            .facts
            .undos
            .done
            .iter()
            .filter(|(_, done)| is_requested || done.by != UndoneBy::ChildAgain)
            .map(|(step, done)| (done.seq, *step))
            .collect();
        self.facts.undos.undoing = Some(Box::new(Undoing {
            failure,
            stack,
            is_busy: false,
            since: at,
            is_cleaning_up: false,
        }));
    }

    /// Folds `step_undoing`: takes `step` off the stack, and makes its undo ready to start.
    pub(super) fn begin_undo(&mut self, step: StepIndex, at: Timestamp) {
        let (Some(plan), Some(undoing)) = (self.plan.clone(), &mut self.facts.undos.undoing) else {
            return;
        };
        undoing.stack.pop_last();
        undoing.is_busy = true;
        let undos = &mut *self.facts.undos;
        if let Some(done) = undos.done.get(&step) {
            undos.bodies.overtake(step, done, at);
        }
        // Add the undo to the graph even if a child run will do the work. Readers that follow only the graph add it for
        // every `step_undoing`, and they must get the same step indexes as the run.
        let added = self.facts.graph.add_undo(&plan, step);
        added.into_iter().for_each(|part| self.enter(part));
        if self.facts.undos.is_by_child(step) {
            // The child undoes its own steps, so an undo that was just added must not start.
            self.facts.agenda.ready.clear();
            return self.ask_child_to_undo(step);
        } else if added.is_some() {
            return;
        }
        // The undo was added in an earlier round, so its step is reset and used again. If its last try got no answer,
        // it keeps that try's idempotency key, so that it does not take effect twice.
        let Some(undo) = self.facts.graph.undo_of(step) else {
            return;
        };
        let key_round = self
            .facts
            .undos
            .done
            .get(&step)
            .and_then(|done| done.undo_round);
        self.lapse_approval(undo);
        self.change(undo, |state| {
            *state = StepState {
                attempt: state.attempt,
                history: CallHistory {
                    key_round,
                    is_unanswered: key_round.is_some(),
                    ..CallHistory::default()
                },
                ..StepState::default()
            }
        });
        // The undo is the only step of its part, which has one open step again.
        if let Some(part) = self
            .facts
            .parts
            .get_mut(self.facts.graph.part_of(undo).0 as usize)
        {
            part.open = 1;
        }
        self.release(undo);
    }

    /// Updates the bookkeeping after a step has ended. An ordinary step may now have an effect to undo, and the end of
    /// an undo lets the next one begin.
    pub(super) fn track_undo(&mut self, step: StepIndex) {
        // Every step comes here, so avoid allocating the undo state until a step has an undo.
        if !self.facts.undos.is_used()
            && self.definition(step).is_none_or(|step| step.undo.is_none())
        {
            return;
        }
        // A retry has reopened this step, and it has now ended without a new attempt. So it had no new effect, and no
        // further undo is owed for it.
        let was_kept = self
            .facts
            .undos
            .earlier
            .get(&step)
            .is_some_and(|earlier| earlier.attempt == self.last_attempt(step));
        // Drop the earlier result once it was reused, or a new attempt has superseded it. If the step was skipped or
        // failed before it started, a later retry can still reuse that result.
        if !was_kept
            || self
                .step(step)
                .is_some_and(|state| state.status == StepStatus::Completed)
        {
            self.facts.undos.earlier.remove(&step);
        }
        let Some((definition, state)) = self.definition(step).zip(self.step(step)) else {
            return;
        };
        if let Some(undone) = self.facts.graph.undone_by(step) {
            let key_round = state
                .is_unanswered
                .then(|| state.key_round.unwrap_or(self.round));
            self.end_undo(undone, state.status, key_round);
        } else if !was_kept
            && (state.status == StepStatus::Completed
                || definition.is_call() && state.is_unanswered)
        {
            // A call that ended without an answer may have had its effect, so it is undone like a completed one.
            self.owe_undo(step);
        } else if !was_kept {
            self.keep_failed_key(step);
        }
    }

    /// Saves an output that arrived after its step was cancelled, so that the step's undo can read it.
    pub(super) fn keep_late_output(&mut self, step: StepIndex, late: Option<&Json>) {
        if let Some((done, late)) = self.facts.undos.done.get_mut(&step).zip(late) {
            done.output = late.to_value().get("output").map(Json::from_value);
        }
    }

    /// The output of a step as its undo sees it. If the step does not count as completed, this is the output that was
    /// saved for the undo, or that its body has returned late.
    pub(super) fn output_to_undo(&self, step: StepIndex) -> Option<&Json> {
        (self.facts.undos.bodies.late_output(step))
            .or_else(|| self.output(step))
            .or_else(|| self.settled_output(step))
            .or_else(|| self.facts.undos.done.get(&step)?.output.as_ref())
    }

    /// The idempotency key of the call that is to be undone.
    pub(super) fn key_to_undo(&self, step: StepIndex) -> Option<String> {
        let (round, turn) = self.facts.undos.done.get(&step)?.key;
        Some(self.address(step)?.idempotency_key(self.id, turn, round))
    }
}
