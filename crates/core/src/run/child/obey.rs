//! The child's side of the protocol between runs. An *order* is the parent's idempotent message that tells the child to
//! run, pause, stop, cancel, retry or undo. The child applies it if it is new, and responds with a *report* of its
//! state or result.
//!
//! An order can reopen an ended child, which begins a new *round*. A *retry* repeats what failed. A *restart* follows
//! undos in the parent, and can bring another input. To *release* a completed at-most-once call is to allow it to be
//! made again.

use std::collections::BTreeSet;

use crate::budget::Budget;
use crate::cause::ErrorCause;
use crate::codec::causes::repeat_not_allowed;
use crate::event::{ChildEnd, Command, Event, FailedItem, FailureReason, ParentOrder, Restart};
use crate::ids::{Address, PartIndex, StepIndex};
use crate::limits::{FAILED_ITEM_CHARS, LISTED_FAILED_ITEMS};
use crate::plan::{Delivery, Step};
use crate::run::machine::context::Context;
use crate::run::state::children::LastOrder;
use crate::run::{
    ChildRetry, EndDetail, Order, Phase, Repetition, Report, ReportedEnd, Run, StepStatus,
};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// Whether an order changes this run. Otherwise it is answered without an actor.
    pub(crate) fn is_affected_by(&self, order: &Order) -> bool {
        let Some(last) = self.last_order() else {
            return self.phase == Phase::Pending;
        };
        let is_newer = order.seq > last.seq;
        if order.command == Command::Undo {
            return is_newer && self.status().is_ended() && self.facts.undos.standing() > 0;
        }
        if !self.status().is_ended() {
            return is_newer;
        }
        let has_failed = self.status().is_reopenable() || self.has_failed_items();
        (self.must_restart(order) || order.attempt > last.attempt && has_failed)
            && self.unknown_outcome(order).is_none()
    }

    fn must_restart(&self, order: &Order) -> bool {
        order.command != Command::Undo
            && self.last_order().is_some_and(|last| {
                order.seq >= last.seq && order.restarts.total > last.restarts.total
            })
    }

    /// A step that the order would repeat, and that a person must decide on first.
    fn unknown_outcome(&self, order: &Order) -> Option<Address> {
        let is_disputed = |step: StepIndex| {
            self.was_settled_without_effect(step)
                && (self.is_contradicted(step) || self.is_body_running(step))
        };
        if !self.must_restart(order) {
            let disputed = || self.starting_over().into_iter().find(|it| is_disputed(*it));
            return (self.unknown_outcomes().next()).or_else(|| self.address(disputed()?));
        }
        let mut failed = self
            .steps_that_are(StepStatus::Failed)
            .chain(self.steps_that_are(StepStatus::Cancelled));
        let is_once = |step| {
            self.definition(step).is_some_and(Step::is_call)
                && self.facts.graph.undone_by(step).is_none()
                && self.delivery(step) == Delivery::AtMostOnce
        };
        self.address(
            failed
                .find(|(step, state)| {
                    (state.is_unanswered || is_disputed(*step)) && is_once(*step)
                })?
                .0,
        )
    }

    /// Applies an order. An order that both retries and cancels does both, so that a delayed earlier order cannot retry
    /// the run afterwards.
    pub(in crate::run) fn ordered(
        &self,
        cx: &mut Context<'_>,
        mut order: Order,
        retry: Option<ChildRetry>,
    ) {
        if !self.is_affected_by(&order) {
            return;
        }
        let has_ended = self.status().is_ended();
        let restarts = self
            .last_order()
            .map_or(order.restarts, |last| last.restarts);
        let may_repeat = retry.as_ref().is_some_and(|retry| retry.may_repeat);
        let restart = retry
            .filter(|_| has_ended && self.must_restart(&order))
            .map(|retry| {
                Box::new(Restart {
                    input: retry.input,
                    is_undone: order.restarts.undone > restarts.undone,
                })
            });
        if restart.is_none() {
            // Keep the old count, so that a restart that is still due happens after the run has ended.
            order.restarts = restarts;
        }
        if has_ended {
            let released =
                may_repeat.then(|| self.releasable(restart.as_deref(), &self.starting_over()));
            let is_unasked = !may_repeat && matches!(order.command, Command::Run | Command::Pause);
            let warnings =
                is_unasked.then(|| self.warn_of_repeats(restart.is_some(), &BTreeSet::new()));
            cx.note(Event::RunReopened {
                round: self.round.next(),
                undo: order.command == Command::Undo,
                restart,
            });
            let released = released.into_iter().flatten();
            cx.decision
                .events
                .extend(released.map(|step| self.release_of(step)));
            cx.decision.events.extend(warnings.into_iter().flatten());
        }
        let is_retry = self
            .last_order()
            .is_some_and(|last| order.attempt > last.attempt);
        if is_retry && !order.budget.is_unlimited() && self.phase != Phase::Cancelling {
            cx.note(self.budget_set(None, order.budget, cx.limits));
        }
        let command = order.command;
        // An order that only confirms a call with `reconcile` must not end or begin a pause against a person's will.
        let last = self.last_order();
        let only_confirms = !is_retry
            && order.confirms_reconcile
            && last.is_some_and(|last| last.command == command && !last.confirms_reconcile);
        cx.note(Event::ParentOrdered(Box::new(order.pack(self.id))));
        match command {
            _ if self.phase == Phase::Cancelling => {}
            Command::Undo => {}
            Command::Run | Command::Pause if only_confirms => {}
            Command::Run | Command::Pause => self.set_paused(cx, command == Command::Pause),
            Command::Stop if !has_ended && self.phase != Phase::Pending => {}
            Command::Stop | Command::Cancel => self.cancel(cx),
        }
    }

    /// The fold of `parent_ordered`.
    pub(in crate::run) fn take_order(&mut self, order: &ParentOrder, at: Timestamp) {
        let was_unconfirmed = self.lacks_confirmation();
        self.facts.origin.parent = Some(Box::new(LastOrder::new(order, self.id)));
        self.facts.origin.ordered_in = Some(self.round);
        if was_unconfirmed {
            for step in self.facts.calls.doubts.reconciling_children().clone() {
                self.send_confirmation(step);
            }
        }
        if order.command != Command::Stop {
            return;
        }
        if self.phase == Phase::Running && !self.is_undoing() {
            self.phase = Phase::Failing;
            self.stop(PartIndex(0));
        }
        self.end_pause(at);
    }

    /// Whether the run only ends because its parent has stopped it.
    pub(in crate::run) fn is_stopped_by_parent(&self) -> bool {
        self.phase == Phase::Failing && self.first_failure().is_none()
    }

    /// The response to an order, once the order has been applied or has turned out to change nothing.
    pub(crate) fn report_to_parent(&self, order: &Order) -> Report {
        if !self.status().is_ended() || self.is_affected_by(order) {
            return Report::Unfinished {
                reconciles: self.reconciles(),
            };
        }
        let mut failures = if self.plan.as_ref().is_some_and(|plan| plan.slice.is_some()) {
            self.failed_items(StepIndex(0))
        } else {
            Vec::new()
        };
        let failed_items = u32::try_from(failures.len()).unwrap_or(u32::MAX);
        failures.truncate(LISTED_FAILED_ITEMS);
        for item in &mut failures {
            item.message = format!("{:.FAILED_ITEM_CHARS$}", item.message).into();
        }
        let spent = Budget::of(|kind| self.spent(None)?.of(kind), None);
        let result = self.result.clone().filter(|_| !self.must_restart(order));
        if result.is_none() && self.record(StepIndex(0)).is_some() && self.has_acted() {
            failures.push(FailedItem::after_effect());
        }
        let detail = if result.is_some() {
            self.has_questions().then_some(EndDetail::AskedPerson)
        } else if self.keeps_undos_back() {
            Some(EndDetail::InDoubt)
        } else {
            let failed = self.first_failure();
            let exception = failed.and_then(|step| self.error_detail(step));
            exception.cloned().map(EndDetail::Exception)
        };
        Report::Ended(Box::new(ReportedEnd {
            end: ChildEnd {
                is_done: result.is_some(),
                not_undone: self.facts.undos.standing(),
                spent,
                failed_items,
                failures,
            },
            approvers: self.first_approvers().cloned(),
            miss: self.miss().cloned(),
            result: result.ok_or_else(|| self.error_for_parent(order)),
            detail,
        }))
    }

    /// Whether a call that must not be repeated may have had an effect, which no undo has taken back.
    fn has_acted(&self) -> bool {
        self.has_lasting_effects()
            || !self.repeated_effects(Repetition::Anew).is_empty()
            || (self.facts.children.all.values()).any(|child| child.end.has_acted())
    }

    fn error_for_parent(&self, order: &Order) -> ToolError {
        let cause = self
            .first_failure()
            .and_then(|step| self.step(step)?.error.as_ref());
        let kind = match self.failure {
            Some(FailureReason::Budget) => ErrorKind::Budget,
            _ if self.keeps_undos_back() => ErrorKind::OutcomeUnknown,
            _ => cause.map_or(ErrorKind::Permanent, |error| error.kind),
        };
        let id = self.id;
        let mut error = self.error.as_deref().unwrap_or("cancelled").to_owned();
        if cause.and_then(ToolError::known_cause) == Some(ErrorCause::RepeatNotAllowed) {
            // A retry of the parent names its own step, and not the call in the child.
            error = repeat_not_allowed(&error, order.step.as_str());
        }
        ToolError::new(
            kind,
            match self.unknown_outcome(order) {
                Some(step) => format!(
                    "{error} (retry the child run {id} first: the outcome of its step {step} is unknown)"
                ),
                None => format!("{error} (child run {id})"),
            },
        )
    }
}
