//! Runs a run's undos (compensations). A run that fails or is cancelled undoes its steps before it ends, the last
//! completed first.
//!
//! ```text
//!   run_undoing ──> children have ended ──> step_undoing ──> hotel:undo runs ──┬──> run_failed, run_cancelled
//!                                                ^─────────── the next ────────┘
//! ```
//!
//! Meanwhile the run is in [`Phase::Running`] with its top-level list of steps (*part* 0) stopped, so an undo is a call
//! like any other. Reopening an ended run begins a new *round*. Undos are *kept back* until a person asks for them if a
//! call was cut off before its outcome was settled.

use crate::event::{Event, Fact};
use crate::ids::{PartIndex, Round, StepIndex};
use crate::json::Json;
use crate::run::machine::context::Context;
use crate::run::state::undos::{Failure, Undoing, UndoneBy};
use crate::run::{CallHistory, Phase, Rejected, Run, StepState, StepStatus, UndoCounts};
use crate::time::Timestamp;

impl Run {
    /// How far the run has taken its steps back; `None` if it had no reason, or nothing to undo.
    pub fn undo_counts(&self) -> Option<UndoCounts> {
        let has_any = self.facts.undos.lost > 0
            || !self.facts.undos.done.is_empty()
            || !self.facts.undos.undone.is_empty();
        (has_any && (self.is_undoing() || self.status().is_reopenable()))
            .then(|| self.facts.undos.counts())
            .map(|mut counts| {
                if self.keeps_undos_back() {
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
        if let Some(undoing) = &self.facts.undos.undoing {
            // Keep the original failure even if an undo has poisoned the run, since users need the first cause.
            *event = self.end_after(undoing);
        } else if self.may_undo() {
            *event = Event::RunUndoing { reason, error };
        }
    }

    /// The event that starts the next undo, or ends the run. `None` while an undo or a child is running, or while undos
    /// wait until an operator clears a rewind (a loss of events, as after restoring a backup).
    pub(super) fn next_undo(&self) -> Option<Fact> {
        let undoing = self
            .facts
            .undos
            .undoing
            .as_ref()
            .filter(|undoing| !undoing.is_busy && !self.facts.children.are_open())?;
        Some(
            match undoing.stack.last().filter(|_| !self.keeps_undos_back()) {
                Some(_) if self.is_held_by_rewind() => return None,
                Some((_, step)) => self.about(*step, Event::StepUndoing),
                None => self.end_after(undoing).into(),
            },
        )
    }

    fn end_after(&self, undoing: &Undoing) -> Event {
        let UndoCounts {
            completed,
            failed,
            pending,
        } = self.facts.undos.counts();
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

    /// Opens an ended run to repeat the undos that have failed.
    pub(super) fn undo_again(&self, cx: &mut Context<'_>) -> Result<(), Rejected> {
        if self.facts.undos.done.is_empty() {
            return Err(Rejected::NothingToUndo);
        }
        cx.note(Event::RunReopened {
            round: self.round.next(),
            undo: true,
            restart: None,
        });
        Ok(())
    }

    /// The fold of a `run_reopened` that only repeats undos.
    pub(super) fn reopen_undos(&mut self, round: Round, at: Timestamp) {
        let failure = self.failure.zip(self.error.clone());
        self.facts.undos.work_round = Some(self.open_round(round, at));
        // Undos neither read nor write the state of a thread, and the thread's later runs must not prevent them, so the
        // run does not wait in the thread's queue.
        self.facts.queuing.needs_turn = false;
        self.begin_undoing(failure, true);
    }

    /// The fold of `run_undoing`.
    pub(super) fn begin_undoing(&mut self, failure: Failure, is_requested: bool) {
        self.phase = Phase::Running;
        self.stop(PartIndex(0));
        self.facts.agenda.ready.clear();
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
        }));
    }

    /// The fold of `step_undoing`.
    pub(super) fn begin_undo(&mut self, step: StepIndex) {
        let (Some(plan), Some(undoing)) = (self.plan.clone(), &mut self.facts.undos.undoing) else {
            return;
        };
        undoing.stack.pop_last();
        undoing.is_busy = true;
        // Readers that only follow the graph add the part in any case.
        let added = self.facts.graph.add_undo(&plan, step);
        added.into_iter().for_each(|part| self.enter(part));
        if self.facts.undos.is_by_child(step) {
            self.facts.agenda.ready.clear();
            return self.ask_child_to_undo(step);
        } else if added.is_some() {
            return;
        }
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
        if let Some(part) = self
            .facts
            .parts
            .get_mut(self.facts.graph.part_of(undo).0 as usize)
        {
            part.open = 1;
        }
        self.release(undo);
    }

    /// The fold of a step that has ended: it may have to be undone, or it is an undo.
    pub(super) fn track_undo(&mut self, step: StepIndex) {
        // The first step with an undo begins the bookkeeping.
        if !self.facts.undos.is_used()
            && self.definition(step).is_none_or(|step| step.undo.is_none())
        {
            return;
        }
        let was_kept = self
            .facts
            .undos
            .earlier
            .get(&step)
            .is_some_and(|earlier| earlier.attempt == self.last_attempt(step));
        // A step that is skipped or fails before it starts can still be kept in a later round.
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
            self.owe_undo(step);
        }
    }

    /// Gives an undo the output that came after the cancel of its step.
    pub(super) fn keep_late_output(&mut self, step: StepIndex, late: Option<&Json>) {
        if let Some((done, late)) = self.facts.undos.done.get_mut(&step).zip(late) {
            done.output = late.to_value().get("output").map(Json::from_value);
        }
    }

    /// The output of a step as its undo sees it.
    pub(super) fn output_to_undo(&self, step: StepIndex) -> Option<&Json> {
        self.output(step)
            .or_else(|| self.facts.undos.done.get(&step)?.output.as_ref())
    }

    /// The idempotency key that a step has used.
    pub(super) fn key_to_undo(&self, step: StepIndex) -> Option<String> {
        let (round, turn) = self.facts.undos.done.get(&step)?.key;
        Some(self.address(step)?.idempotency_key(self.id, turn, round))
    }
}
