//! Keeps the books of a run's undos (compensations). `run/undo.rs` decides when they run.
//!
//! When a step with an `undo` has had its effect, such as booking a hotel, it is entered in `Undos::done`. Its effect
//! then *stands* until its undo completes or is skipped. If the run fails or is cancelled, the entries are put on a
//! stack and undone, the latest first. An entry whose undo fails stays in `done`, so that a person can have it tried
//! again.
//!
//! Reopening an ended run, to retry it or to repeat its undos, begins a new *round*.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;

use super::bodies::Bodies;
use super::status::Phase;
use super::step::{StepState, StepStatus};
use super::storage::Unused;
use crate::event::FailureReason;
use crate::ids::{Round, Seq, StepIndex};
use crate::json::Json;
use crate::plan::Step;
use crate::run::Run;
use crate::time::Timestamp;

/// Why a run fails; `None` if it is cancelled.
pub(in crate::run) type Failure = Option<(FailureReason, Arc<str>)>;

/// The undos of a run.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Undos {
    /// The steps that have had an effect, or may have had one, which can be undone and has not been.
    pub(in crate::run) done: BTreeMap<StepIndex, Done>,
    /// What the idempotency key was made from, for each call with an undo that has ended with an error. A retry resets
    /// its step, and may then assume that it was done.
    failed_keys: BTreeMap<StepIndex, (Round, Option<u32>)>,
    /// The steps that were undone since the last retry.
    pub(in crate::run) undone: BTreeSet<StepIndex>,
    /// The earlier state of completed steps that a retry reopened. If such a step gets the same input again, it
    /// completes with its earlier output instead of running.
    pub(in crate::run) earlier: BTreeMap<StepIndex, StepState>,
    /// The steps that the last retry named explicitly, which allows them to repeat completed `at_most_once` calls.
    pub(in crate::run) released: BTreeSet<StepIndex>,
    /// The last round in which steps have run, if later ones have only repeated undos.
    pub(in crate::run) work_round: Option<Round>,
    /// How many failed undos can no longer be repeated, because their steps have run again with a new idempotency key.
    pub(in crate::run) lost: usize,
    /// The calls whose undo is a *clean-up*, which also runs when the run completes.
    pub(in crate::run) clean_ups: BTreeSet<StepIndex>,
    pub(in crate::run) bodies: Bodies,
    /// The undos in progress, while the run is undoing.
    pub(in crate::run) undoing: Option<Box<Undoing>>,
}

/// A step's effect that can still be undone, with the values that its undo needs.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Done {
    /// The event that has ended the step.
    pub(in crate::run) seq: Seq,
    pub(in crate::run) output: Option<Json>,
    /// The round and, for a step that repeats, the iteration from which the step's idempotency key was made.
    pub(in crate::run) key: (Round, Option<u32>),
    /// The round in the idempotency key of the step's undo, if a failed try of that undo may have taken effect. The
    /// next try uses the same key.
    pub(in crate::run) undo_round: Option<Round>,
    /// Whether its undo was called, and has failed.
    pub(in crate::run) is_tried: bool,
    pub(in crate::run) by: UndoneBy,
}

/// What takes an effect back.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::run) enum UndoneBy {
    /// The `undo` of the step.
    Call,
    /// The undos of its child, which has completed.
    Child,
    /// The undos of a child that has already tried them. They are only repeated on request.
    ChildAgain,
}

/// Undos in progress.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Undoing {
    pub(in crate::run) failure: Failure,
    /// The steps whose undo has not begun; the last one is next.
    pub(in crate::run) stack: BTreeSet<(Seq, StepIndex)>,
    /// Whether an undo has begun and not ended.
    pub(in crate::run) is_busy: bool,
    /// When the run began to undo.
    pub(in crate::run) since: Timestamp,
    /// Whether only the clean-ups run, and the run then completes.
    pub(in crate::run) is_cleaning_up: bool,
}

/// How far a run has taken its steps back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct UndoCounts {
    /// Steps that were undone.
    pub completed: u32,
    /// Steps whose undo has failed.
    pub failed: u32,
    /// Steps whose undo runs or is yet to run.
    pub pending: u32,
}

impl Unused for Undos {
    fn unused() -> &'static Self {
        static UNUSED: Undos = Undos {
            done: BTreeMap::new(),
            failed_keys: BTreeMap::new(),
            undone: BTreeSet::new(),
            earlier: BTreeMap::new(),
            released: BTreeSet::new(),
            work_round: None,
            lost: 0,
            clean_ups: BTreeSet::new(),
            bodies: Bodies::NONE,
            undoing: None,
        };
        &UNUSED
    }
}

impl Undos {
    /// Drops the undos in progress, because the run has ended.
    pub(in crate::run) fn stop(&mut self) {
        self.undoing = None;
    }

    /// Begins a retry of the run, which deals with the undone steps. The releases of the last retry do not carry over.
    pub(in crate::run) fn begin_retry(&mut self) {
        self.undone.clear();
        self.released.clear();
        self.bodies.supersede(&self.done);
    }

    /// The steps whose clean-up has not succeeded yet.
    fn owed_clean_ups(&self) -> impl Iterator<Item = &StepIndex> {
        (self.clean_ups.iter()).filter(|step| self.done.contains_key(step))
    }

    /// Forgets the effects that are left to undo, because the parent has undone this run as a whole.
    pub(in crate::run) fn forget_effects(&mut self) {
        self.done.clear();
    }

    /// How many steps can still be undone.
    pub(in crate::run) fn standing(&self) -> u32 {
        u32::try_from(self.done.len()).unwrap_or(u32::MAX)
    }

    /// Removes a step's entry, also from the stack of a run that is undoing.
    fn remove(&mut self, step: StepIndex) -> Option<Done> {
        let done = self.done.remove(&step)?;
        if let Some(undoing) = &mut self.undoing {
            undoing.stack.remove(&(done.seq, step));
        }
        Some(done)
    }

    /// Enters a step's effect, in place of any earlier entry for that step.
    pub(in crate::run) fn insert(&mut self, step: StepIndex, done: Done) {
        let before = self.remove(step);
        // An earlier entry with another idempotency key is a separate effect that was never undone. A step has only one
        // entry, so that effect can no longer be undone, and is counted instead.
        self.lost += usize::from(
            before.is_some_and(|before| before.by == UndoneBy::Call && before.key != done.key),
        );
        // An effect can become known while the run is already undoing, as when a child ends. It then joins the stack,
        // unless the child has already tried its undos.
        if let Some(undoing) = self
            .undoing
            .as_mut()
            .filter(|_| done.by != UndoneBy::ChildAgain)
        {
            undoing.stack.insert((done.seq, step));
        }
        self.done.insert(step, done);
    }

    /// Records whether a step's child run, which ended with the event `seq`, has undos left. `by` is `None` if it has
    /// none.
    pub(in crate::run) fn set_of_child(&mut self, step: StepIndex, by: Option<UndoneBy>, seq: Seq) {
        match by {
            Some(by) => self.insert(
                step,
                Done {
                    seq,
                    output: None,
                    key: (Round(0), None),
                    is_tried: false,
                    undo_round: None,
                    by,
                },
            ),
            None if self.is_by_child(step) => _ = self.remove(step),
            None => {}
        }
    }

    /// Whether this step is undone by asking its child run to run its own undos.
    pub(in crate::run) fn is_by_child(&self, step: StepIndex) -> bool {
        self.done
            .get(&step)
            .is_some_and(|done| done.by != UndoneBy::Call)
    }
}

impl Run {
    /// Counts the undos of a run that is undoing or has ended.
    pub(in crate::run) fn count_undos(&self) -> UndoCounts {
        let undos = &*self.facts.undos;
        let count = |steps: usize| u32::try_from(steps).unwrap_or(u32::MAX);
        let pending = undos.undoing.as_ref().map_or(0, |undoing| {
            undoing.stack.len() + usize::from(undoing.is_busy)
        });
        let (owed, lost) = match self.only_cleans_up() {
            true => (
                undos.owed_clean_ups().count(),
                self.undos_left_in_doubt().count(),
            ),
            false => (undos.done.len(), undos.lost),
        };
        let overtaken = self.overtaken_steps();
        UndoCounts {
            completed: count(undos.undone.difference(&overtaken).count()),
            // An entry leaves `done` when its undo succeeds, so one that is there and not pending counts as failed.
            failed: count(owed.saturating_sub(pending) + lost + overtaken.len()),
            pending: count(pending),
        }
    }

    /// In a run that a retry has completed: the undos of its earlier rounds that are still in doubt. The run has gone on
    /// as though they had taken nothing back, and does not repeat them.
    #[doc(hidden)]
    pub fn undos_left_in_doubt(&self) -> impl Iterator<Item = StepIndex> {
        let may_have_any = self.only_cleans_up() && self.round.0 > 1;
        let steps = may_have_any.then(|| self.steps_without_result());
        steps.into_iter().flatten().filter(|undo| {
            let call = self.facts.graph.undone_by(*undo);
            call.is_some_and(|call| !self.has_clean_up(call))
                && self.effect_state(*undo).is_in_doubt()
                && !self.definition(*undo).is_some_and(Step::is_pure)
        })
    }

    /// Whether the run has done its work and runs its clean-ups, after which it completes.
    #[doc(hidden)]
    pub fn is_cleaning_up(&self) -> bool {
        let undoing = self.facts.undos.undoing.as_ref();
        undoing.is_some_and(|undoing| undoing.is_cleaning_up)
    }

    /// Whether the run has completed or is about to, so that of its undos only the clean-ups are owed.
    #[doc(hidden)]
    pub fn only_cleans_up(&self) -> bool {
        self.phase == Phase::Completed || self.is_cleaning_up()
    }

    /// The round in which the run first completed, if it was reopened since to repeat its clean-ups.
    #[doc(hidden)]
    pub fn round_before_repeated_clean_ups(&self) -> Option<Round> {
        let round = self.facts.undos.work_round;
        round.filter(|_| self.only_cleans_up())
    }

    /// Whether the undo of this call also runs when the run completes.
    #[doc(hidden)]
    pub fn has_clean_up(&self, step: StepIndex) -> bool {
        self.facts.undos.clean_ups.contains(&step)
    }

    pub(in crate::run) fn owes_clean_ups(&self) -> bool {
        self.facts.undos.owed_clean_ups().next().is_some()
    }

    /// Whether the steps of the run are over, and it takes them back before it ends.
    pub fn is_undoing(&self) -> bool {
        self.facts.undos.undoing.is_some()
    }

    /// Whether the undo of a step has ended in doubt and was settled as done, which only the next repeat of undos records.
    pub(in crate::run) fn is_undone_by_settlement(&self, step: StepIndex) -> bool {
        let done = self.facts.undos.done.get(&step);
        let undo = self.facts.graph.undo_of(step);
        done.is_some_and(|done| done.is_tried)
            && undo.is_some_and(|undo| self.settled_output(undo).is_some())
    }

    /// A step for which [`Self::is_undone_by_settlement`] holds. A retry would take its effect to stand.
    pub(in crate::run) fn step_undone_by_settlement(&self) -> Option<StepIndex> {
        let mut steps = self.facts.undos.done.keys().copied();
        steps.find(|step| self.is_undone_by_settlement(*step))
    }

    /// Whether a step was undone since the last retry.
    pub fn is_undone(&self, step: StepIndex) -> bool {
        self.facts.undos.undone.contains(&step)
    }

    /// The steps whose effect is gone, may be gone, or is about to be undone.
    pub(in crate::run) fn taken_back(&self) -> impl Iterator<Item = StepIndex> {
        let is_ending = self.is_undoing() && !self.is_cleaning_up()
            || matches!(self.phase, Phase::Failing | Phase::Cancelling);
        let is_open = !self.status().is_ended();
        // A run that is about to fail or be cancelled will undo all of its entries, and any open run its clean-ups.
        // Otherwise an effect is in question only if a failed try of its undo may have gone through.
        let owed = self.facts.undos.done.iter().filter(move |(step, done)| {
            is_ending
                || is_open && self.has_clean_up(**step)
                || done.undo_round.is_some()
                || self.is_undone_by_settlement(**step)
        });
        owed.map(|(step, _)| step)
            .chain(&self.facts.undos.undone)
            .flat_map(|step| self.joiners(*step).chain([*step]))
            .chain(self.facts.children.asked_to_undo())
    }

    /// Whether it has steps to undo if it fails now, or children that may have.
    pub(in crate::run) fn may_undo(&self) -> bool {
        !self.facts.undos.done.is_empty() || self.facts.children.are_open()
    }

    /// Enters a step that has had its effect, or may have had it, as one to undo. It does nothing for a step without an
    /// `undo`, for a call that has joined another, or in a replay, which has no effects.
    pub(in crate::run) fn owe_undo(&mut self, step: StepIndex) {
        if self.joined_call(step).is_some() {
            return;
        }
        let Some((definition, state)) = self
            .definition(step)
            // A step that a fork reused had its effect in the source run, so the fork does not undo it.
            .filter(|definition| {
                definition.undo.is_some() && self.is_fresh(step) && self.mode().has_effects()
            })
            .zip(self.step(step))
        else {
            return;
        };
        // The undo can ask for the idempotency key of the call. A retry may reset the step's state, so save what the
        // key is made from, and the output.
        let is_assumed = state.input.is_none() && state.key_round.is_none();
        let (own, output) = (self.key_parts(definition, state), state.output.clone());
        let failed = self.facts.undos.failed_keys.remove(&step);
        let done = Done {
            seq: self.seq,
            output,
            key: failed.filter(|_| is_assumed).unwrap_or(own),
            is_tried: false,
            undo_round: None,
            by: UndoneBy::Call,
        };
        self.facts.undos.insert(step, done);
    }

    /// Saves the idempotency key of a call whose attempt in this round has ended with an error, if it has an undo.
    pub(in crate::run) fn keep_failed_key(&mut self, step: StepIndex) {
        if let Some((definition, state)) = self.definition(step).zip(self.step(step))
            && definition.is_call()
            && definition.undo.is_some()
            && state.input.is_some()
        {
            let key = self.key_parts(definition, state);
            self.facts.undos.failed_keys.insert(step, key);
        }
    }

    /// The round and the iteration from which the current idempotency key of a step is made.
    fn key_parts(&self, definition: &Step, state: &StepState) -> (Round, Option<u32>) {
        let turn = state.turns_before + state.turns + 1;
        let round = state.key_round.unwrap_or(self.round);
        (round, definition.repeat.is_some().then_some(turn))
    }

    /// Folds the end of the undo of the step `undone`. `status` is that of the undo. `key_round` is set if the undo got
    /// no answer, so that its next try must use the idempotency key of that round.
    pub(in crate::run) fn end_undo(
        &mut self,
        undone: StepIndex,
        status: StepStatus,
        key_round: Option<Round>,
    ) {
        if let Some(undoing) = &mut self.facts.undos.undoing {
            undoing.is_busy = false;
        }
        if status == StepStatus::Completed {
            self.facts.undos.undone.insert(undone);
            // The step's effect is now known to be gone, so a retry makes a new call with a new idempotency key.
            self.change(undone, |state| state.is_unanswered = false);
        }
        let undo = self.facts.graph.undo_of(undone);
        let was_called = self.facts.undos.is_by_child(undone)
            || undo.is_some_and(|undo| self.step(undo).is_some_and(|it| it.input.is_some()));
        if matches!(status, StepStatus::Completed | StepStatus::Skipped) {
            self.facts.undos.done.remove(&undone);
            self.facts.undos.bodies.set_late_output(undone, None);
        } else if let Some(done) = self.facts.undos.done.get_mut(&undone) {
            done.undo_round = key_round;
            done.is_tried |= was_called;
        }
    }
}
