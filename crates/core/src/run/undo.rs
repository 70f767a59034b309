//! Undos: a run that fails or is cancelled takes its steps back before it ends, the last completed first.
//!
//! ```text
//!   run_undoing ──> children have ended ──> step_undoing ──> hotel:undo runs ──┬──> run_failed, run_cancelled
//!                                                ^─────────── the next ────────┘
//! ```
//!
//! Meanwhile the run is in [`Phase::Running`] with its own part stopped, so an undo is a call like any other.

use crate::event::{Event, Fact};
use crate::ids::{PartIndex, Round, StepIndex};
use crate::json::Json;
use crate::run::state::undos::{Done, Failure, Undoing, UndoneBy};
use crate::run::{Decision, Phase, Rejected, Run, StepState, StepStatus, UndoCounts};
use crate::time::Timestamp;

impl Run {
    /// Whether the steps of the run are over, and it takes them back before it ends.
    pub fn is_undoing(&self) -> bool {
        self.undos.undoing.is_some()
    }

    /// How far the run has taken its steps back; `None` if it had no reason, or nothing to undo.
    pub fn undo_counts(&self) -> Option<UndoCounts> {
        let has_any =
            self.undos.lost > 0 || !self.undos.done.is_empty() || !self.undos.undone.is_empty();
        (has_any && (self.is_undoing() || self.status().is_reopenable()))
            .then(|| self.undos.counts())
    }

    /// Whether a step was undone since the last retry.
    pub fn is_undone(&self, step: StepIndex) -> bool {
        self.undos.undone.contains(&step)
    }

    /// The steps whose effect is gone, may be gone, or is about to be undone.
    pub(super) fn taken_back(&self) -> impl Iterator<Item = StepIndex> {
        let is_ending =
            self.is_undoing() || matches!(self.phase, Phase::Failing | Phase::Cancelling);
        let owed = self
            .undos
            .done
            .iter()
            .filter(move |(_, done)| is_ending || done.undo_round.is_some());
        owed.map(|(step, _)| step)
            .chain(&self.undos.undone)
            .copied()
            .chain(self.children.asked_to_undo())
    }

    /// Whether it has steps to undo if it fails now, or children that may have.
    pub(super) fn may_undo(&self) -> bool {
        !self.undos.done.is_empty() || self.children.are_open()
    }

    /// Puts off the end of a run that has undos or children. Every way to fail passes here.
    pub(super) fn defer_end(&self, event: &mut Event) {
        let (reason, error) = match event {
            Event::RunFailed { reason, error, .. } => (Some(*reason), Some(error.clone())),
            Event::RunCancelled => (None, None),
            _ => return,
        };
        if let Some(undoing) = &self.undos.undoing {
            // Also if an undo has poisoned the run: users need the first cause.
            *event = self.end_after(undoing);
        } else if self.may_undo() {
            *event = Event::RunUndoing { reason, error };
        }
    }

    /// The start of the next undo, or the end of the run; `None` while an undo or a child is at work.
    pub(super) fn next_undo(&self) -> Option<Fact> {
        let undoing = self
            .undos
            .undoing
            .as_ref()
            .filter(|undoing| !undoing.is_busy && !self.children.are_open())?;
        Some(match undoing.stack.last() {
            Some((_, step)) => self.about(*step, Event::StepUndoing),
            None => self.end_after(undoing).into(),
        })
    }

    fn end_after(&self, undoing: &Undoing) -> Event {
        let UndoCounts {
            completed,
            failed,
            pending,
        } = self.undos.counts();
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
    pub(super) fn undo_again(&self, decision: &mut Decision) -> Result<(), Rejected> {
        if self.undos.done.is_empty() {
            return Err(Rejected::NothingToUndo);
        }
        decision.note(Event::RunReopened {
            round: self.round.next(),
            undo: true,
            restart: None,
        });
        Ok(())
    }

    /// The fold of that.
    pub(super) fn reopen_undos(&mut self, round: Round, at: Timestamp) {
        let failure = self.failure.zip(self.error.clone());
        self.undos.work_round = Some(self.open_round(round, at));
        self.begin_undoing(failure, true);
    }

    /// The fold of `run_undoing`.
    pub(super) fn begin_undoing(&mut self, failure: Failure, is_requested: bool) {
        self.phase = Phase::Running;
        self.stop(PartIndex(0));
        self.ready.clear();
        let stack = self
            .undos
            .done
            .iter()
            .filter(|(_, done)| is_requested || done.by != UndoneBy::ChildAgain)
            .map(|(step, done)| (done.seq, *step))
            .collect();
        self.undos.undoing = Some(Box::new(Undoing {
            failure,
            stack,
            is_busy: false,
        }));
    }

    /// The fold of `step_undoing`.
    pub(super) fn begin_undo(&mut self, step: StepIndex) {
        let (Some(plan), Some(undoing)) = (self.plan.clone(), &mut self.undos.undoing) else {
            return;
        };
        undoing.stack.pop_last();
        undoing.is_busy = true;
        // Readers that only follow the graph add the part in any case.
        let added = self.graph.add_undo(&plan, step);
        added.into_iter().for_each(|part| self.enter(part));
        if self.undos.is_by_child(step) {
            self.ready.clear();
            return self.children.ask_to_undo(step, self.seq);
        } else if added.is_some() {
            return;
        }
        let Some(undo) = self.graph.undo_of(step) else {
            return;
        };
        let key_round = self.undos.done.get(&step).and_then(|done| done.undo_round);
        self.change(undo, |state| {
            *state = StepState {
                attempt: state.attempt,
                key_round,
                is_unanswered: key_round.is_some(),
                ..StepState::default()
            }
        });
        if let Some(part) = self.parts.get_mut(self.graph.part_of(undo).0 as usize) {
            part.open = 1;
        }
        self.release(undo);
    }

    /// The fold of a step that has ended: it may have to be undone, or it is an undo.
    pub(super) fn track_undo(&mut self, step: StepIndex) {
        let was_kept = self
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
            self.undos.earlier.remove(&step);
        }
        let Some((definition, state)) = self.definition(step).zip(self.step(step)) else {
            return;
        };
        if let Some(undone) = self.graph.undone_by(step) {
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

    /// Notes that a step has had its effect, or may have had it.
    pub(super) fn owe_undo(&mut self, step: StepIndex) {
        let Some((definition, state)) = self
            .definition(step)
            // What a fork has kept belongs to its source.
            .filter(|definition| definition.undo.is_some() && self.is_fresh(step))
            .zip(self.step(step))
        else {
            return;
        };
        let turn = definition
            .repeat
            .is_some()
            .then_some(state.turns_before + state.turns + 1);
        let key = (state.key_round.unwrap_or(self.round), turn);
        let done = Done {
            seq: self.seq,
            output: state.output.clone(),
            key,
            undo_round: None,
            by: UndoneBy::Call,
        };
        self.undos.insert(step, done);
    }

    /// The fold of the end of an undo.
    pub(super) fn end_undo(
        &mut self,
        undone: StepIndex,
        status: StepStatus,
        key_round: Option<Round>,
    ) {
        if let Some(undoing) = &mut self.undos.undoing {
            undoing.is_busy = false;
        }
        if status == StepStatus::Completed {
            self.undos.undone.insert(undone);
            // Its outcome is known now, and its next call is a new one.
            self.change(undone, |state| state.is_unanswered = false);
        }
        if matches!(status, StepStatus::Completed | StepStatus::Skipped) {
            self.undos.done.remove(&undone);
        } else if let Some(done) = self.undos.done.get_mut(&undone) {
            done.undo_round = key_round;
        }
    }

    /// Gives an undo the output that came after the cancel of its step.
    pub(super) fn keep_late_output(&mut self, step: StepIndex, late: Option<&Json>) {
        if let Some((done, late)) = self.undos.done.get_mut(&step).zip(late) {
            done.output = late.to_value().get("output").map(Json::from_value);
        }
    }

    /// The output of a step as its undo sees it.
    pub(super) fn output_to_undo(&self, step: StepIndex) -> Option<&Json> {
        self.output(step)
            .or_else(|| self.undos.done.get(&step)?.output.as_ref())
    }

    /// The idempotency key that a step has used.
    pub(super) fn key_to_undo(&self, step: StepIndex) -> Option<String> {
        let (round, turn) = self.undos.done.get(&step)?.key;
        Some(self.address(step)?.idempotency_key(self.id, turn, round))
    }
}
