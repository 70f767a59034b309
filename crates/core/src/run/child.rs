//! Child runs. A parent repeats one idempotent order until its child has ended, so every message may be lost, doubled
//! or late.
//!
//! ```text
//!   parent                                          child
//!   step_started, child_requested ──── order ─────> run_accepted, parent_ordered
//!   child_accepted <────────────────── report
//!   (cancel, pause, retry) ─────────── order ─────> parent_ordered, if it is newer than the last
//!   asks again: on a hint, by timer, when loaded <─ hint ── run_completed
//!   child_ended, step_completed <───── report
//! ```
//!
//! This file has the state and its fold. A child outlives a step that is given up, but never its run.

mod grant;
mod obey;
pub(super) mod protocol;
mod slice;
mod start;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use crate::budget::Budget;
use crate::event::{ChildEnd, Command, ParentOrder, Restarts};
use crate::ids::{RunId, Seq, StepIndex};
use crate::json::Json;
use crate::plan::Step;
use crate::run::state::undos::UndoneBy;
use crate::run::{Phase, Run, StepStatus};
use crate::time::Timestamp;
use grant::Grant;
use protocol::ChildSource;
use slice::SliceInput;

/// The child runs of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct Children {
    all: BTreeMap<StepIndex, Child>,
    /// Those that are not known to have ended.
    open: BTreeSet<StepIndex>,
    /// Those that get their order at the end of the turn, and whether it may create them. Only for the live run.
    due: BTreeMap<StepIndex, bool>,
    /// When all get it again. Only for the live run.
    check_at: Option<Timestamp>,
}

/// The child run of one step.
#[derive(Clone, Debug, PartialEq)]
struct Child {
    run: RunId,
    /// The runs that it is a fork of.
    sources: Arc<[ChildSource]>,
    input: Json,
    restarts: Restarts,
    /// The event that has opened it last. Responses to earlier orders do not count.
    opened: Seq,
    /// Whether a step before it was undone, so that its input may be another one now.
    is_stale: bool,
    /// Whether it is known to have been created.
    exists: bool,
    requested_at: Timestamp,
    /// What is wanted of it, and since which event.
    command: (Command, Seq),
    grant: Grant,
    /// Its last end.
    end: ChildEnd,
}

/// What a child run has from its parent.
#[derive(Clone, Debug, Default)]
pub(super) struct Parent {
    /// The last order.
    order: Option<Box<ParentOrder>>,
    /// The input of a slice, once an expression has read it.
    slice: OnceLock<Option<Arc<SliceInput>>>,
}

crate::run::state::equality::equal_by!(Children, folded: [all, open], ignored: [due, check_at]);
crate::run::state::equality::equal_by!(Parent, folded: [order], ignored: [slice]);

impl Children {
    /// Whether any is not known to have ended.
    pub(super) fn are_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// When they are asked again.
    pub(super) fn check_at(&self) -> Option<Timestamp> {
        self.check_at
    }

    /// A retry looks at the step again, since it or a step before it was undone.
    pub(super) fn mark_stale(&mut self, step: StepIndex, is_undone: bool, is_around_undone: bool) {
        if let Some(child) = self.all.get_mut(&step) {
            // A child that has run its own undos knows what is left of its work.
            child.restarts.undone +=
                u32::from(is_around_undone || is_undone && child.command.0 != Command::Undo);
            child.restarts.total += 1;
            child.command.0 = Command::Run;
            child.is_stale = true;
            child.end = ChildEnd::default();
        }
    }

    /// Opens a child that has ended, so that it runs its undos.
    pub(super) fn ask_to_undo(&mut self, step: StepIndex, seq: Seq) {
        if let Some(child) = self.all.get_mut(&step) {
            (child.command, child.opened) = ((Command::Undo, seq), seq);
            self.open.insert(step);
            self.due.insert(step, false);
        }
    }

    /// Whether it has done so, and knows best what is left of its work.
    pub(super) fn has_undone_itself(&self, step: StepIndex) -> bool {
        !self.open.contains(&step)
            && self
                .all
                .get(&step)
                .is_some_and(|child| child.command.0 == Command::Undo)
    }

    /// The child of a step, unless an order that takes its work back may still be on its way.
    pub(super) fn forkable(&self, step: StepIndex) -> Option<RunId> {
        let child = self.all.get(&step).filter(|child| !child.is_stale)?;
        let continues =
            matches!(child.command.0, Command::Run | Command::Pause) && child.restarts.total == 0;
        (continues || !self.open.contains(&step)).then_some(child.run)
    }

    /// Whether the child of a step is a fork.
    pub(super) fn is_forked(&self, step: StepIndex) -> bool {
        self.all
            .get(&step)
            .is_some_and(|child| !child.sources.is_empty())
    }

    /// The steps whose children were asked to undo since the last retry.
    pub(super) fn asked_to_undo(&self) -> impl Iterator<Item = StepIndex> {
        self.all
            .iter()
            .filter_map(|(step, child)| (child.command.0 == Command::Undo).then_some(*step))
    }
}

impl Run {
    /// The child run of a step, once it was requested.
    pub fn child(&self, step: StepIndex) -> Option<RunId> {
        self.children.all.get(&step).map(|child| child.run)
    }

    /// Whether it has requested any child run.
    pub fn has_children(&self) -> bool {
        !self.children.all.is_empty()
    }

    /// Whether it waits for child runs.
    pub fn has_open_children(&self) -> bool {
        self.children.are_open()
    }

    /// The last order of its parent, if this is a child run.
    pub fn parent(&self) -> Option<&ParentOrder> {
        self.parent.order.as_deref()
    }

    /// The fold of `child_requested`.
    pub(super) fn request_child(
        &mut self,
        step: StepIndex,
        run: RunId,
        budget: Budget,
        sources: Arc<[ChildSource]>,
        at: Timestamp,
    ) {
        // Only a run that was poisoned twice has left its child open.
        self.close_child(step, &ChildEnd::default(), at);
        let earlier = self.children.all.remove(&step);
        let spent = earlier
            .as_ref()
            .map(|child| child.grant.spent)
            .unwrap_or_default();
        let child = Child {
            run,
            sources,
            input: self
                .step(step)
                .and_then(|state| state.input.clone())
                .unwrap_or_else(Json::null),
            restarts: earlier
                .as_ref()
                .map(|child| child.restarts)
                .unwrap_or_default(),
            opened: self.seq,
            is_stale: false,
            exists: earlier.is_some_and(|child| child.exists),
            requested_at: at,
            command: (Command::Run, self.seq),
            grant: self.reserve_grant(step, budget, spent, at),
            end: ChildEnd::default(),
        };
        self.children.all.insert(step, child);
        self.children.open.insert(step);
        self.children.due.insert(step, true);
    }

    /// The fold of `child_accepted`.
    pub(super) fn accept_child(&mut self, step: StepIndex) {
        if let Some(child) = self.children.all.get_mut(&step) {
            child.exists = true;
        }
    }

    /// The fold of `child_ended`.
    pub(super) fn close_child(&mut self, step: StepIndex, end: &ChildEnd, at: Timestamp) {
        let Some(mut child) = self
            .children
            .open
            .take(&step)
            .and_then(|step| self.children.all.remove(&step))
        else {
            return;
        };
        if child.command.0 == Command::Undo {
            self.end_undo(
                step,
                if end.not_undone == 0 {
                    StepStatus::Completed
                } else {
                    StepStatus::Failed
                },
                None,
            );
        } else {
            self.settle_grant(step, &mut child.grant, end.spent, at);
            child.end = end.clone();
            // The items of a loop are steps of this plan. Another plan that has completed has the undo of its step.
            let by = match end.is_done {
                true => self
                    .definition(step)
                    .and_then(Step::slices)
                    .map(|_| UndoneBy::Child),
                false => Some(UndoneBy::ChildAgain),
            };
            self.undos
                .set_of_child(step, by.filter(|_| end.not_undone > 0), self.seq);
            if end.is_done {
                self.owe_undo(step);
            }
        }
        self.children.all.insert(step, child);
        self.children.due.remove(&step);
    }

    /// Notes what is wanted of the child of a step now.
    pub(super) fn update_command(&mut self, step: StepIndex) {
        if !self.children.open.contains(&step) {
            return;
        }
        let command = if self.phase == Phase::Cancelling || !self.awaits_child(step) {
            Command::Cancel
        } else if self.part_of(step).is_stopped {
            Command::Stop
        } else if self.is_paused() {
            Command::Pause
        } else {
            Command::Run
        };
        if let Some(child) = self
            .children
            .all
            .get_mut(&step)
            .filter(|child| ![command, Command::Undo].contains(&child.command.0))
        {
            child.command = (command, self.seq);
            self.children.due.entry(step).or_default();
        }
    }

    /// The same for all children.
    pub(super) fn update_commands(&mut self) {
        for step in self.children.open.clone() {
            self.update_command(step);
        }
    }

    /// Whether a step still waits for the end of its child.
    fn awaits_child(&self, step: StepIndex) -> bool {
        self.step(step)
            .is_some_and(|state| state.status == StepStatus::Waiting)
            && self.hold(step).is_none()
    }
}
