//! Child runs, which a step of a parent run starts and waits for. The parent sends an *order*, an idempotent message
//! that says what the child should be doing, and the child responds with a *report* of its state. The parent repeats
//! the order until the child has ended, so every message may be lost, duplicated or late.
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
//! This file has the fold. A child outlives a step that is given up, but never its run.
//!
//! A *hint* only tells the parent to ask again. The child's *grant* is its share of the parent's budget, and a *slice*
//! is a range of a loop's items that one child executes.

mod grant;
mod obey;
mod orders;
pub(super) mod slice;
mod start;

use std::sync::Arc;

use crate::budget::Budget;
use crate::event::{ChildEnd, Command};
use crate::ids::{RunId, StepIndex};
use crate::json::Json;
use crate::plan::Step;
use crate::run::state::children::Child;
use crate::run::state::undos::UndoneBy;
use crate::run::{ChildSource, Phase, Run, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// The fold of `child_requested`.
    pub(super) fn request_child(
        &mut self,
        step: StepIndex,
        run: RunId,
        budget: Budget,
        sources: Arc<[ChildSource]>,
        at: Timestamp,
    ) {
        // An earlier child of this step is still open only if the run was poisoned twice.
        self.close_child(step, &ChildEnd::default(), at);
        let earlier = self.facts.children.all.remove(&step);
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
        self.facts.children.all.insert(step, child);
        self.facts.children.open.insert(step);
        if let call @ (_, Some(_)) = self.identity(step) {
            self.facts.children.by_call.insert((call, step));
        }
        self.live.due_children.insert(step, true);
    }

    /// The fold of `child_accepted`.
    pub(super) fn accept_child(&mut self, step: StepIndex) {
        if let Some(child) = self.facts.children.all.get_mut(&step) {
            child.exists = true;
        }
    }

    /// The fold of `child_ended`.
    pub(super) fn close_child(&mut self, step: StepIndex, end: &ChildEnd, at: Timestamp) {
        let Some(mut child) = self
            .facts
            .children
            .open
            .take(&step)
            .and_then(|step| self.facts.children.all.remove(&step))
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
            // A slice's items are steps of this plan, so the child undoes them. A completed call of another plan is
            // undone by the undo of its step.
            let by = match end.is_done {
                true => self
                    .definition(step)
                    .and_then(Step::slices)
                    .map(|_| UndoneBy::Child),
                false => Some(UndoneBy::ChildAgain),
            };
            self.facts
                .undos
                .set_of_child(step, by.filter(|_| end.not_undone > 0), self.seq);
            if end.is_done {
                self.owe_undo(step);
            }
        }
        self.facts.children.all.insert(step, child);
        self.live.due_children.remove(&step);
    }

    /// Updates the command (run, pause, stop or cancel) for a step's child, and schedules an order if the command
    /// changed.
    pub(super) fn update_command(&mut self, step: StepIndex) {
        if !self.facts.children.open.contains(&step) {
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
            .facts
            .children
            .all
            .get_mut(&step)
            .filter(|child| ![command, Command::Undo].contains(&child.command.0))
        {
            child.command = (command, self.seq);
            self.live.due_children.entry(step).or_default();
        }
    }

    /// Updates the command for each open child.
    pub(super) fn update_commands(&mut self) {
        for step in self.facts.children.open.clone() {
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
