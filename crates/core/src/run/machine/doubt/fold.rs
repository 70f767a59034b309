//! The fold of a doubt. The deadline of its step is the time of the next look-up, or the end of the present one.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::event::{Reconcile, Record, Settled};
use crate::ids::{Attempt, StepIndex};
use crate::limits::{LOOK_UP_PAUSES, LOOK_UP_TIMEOUT};
use crate::retry::RetryPolicy;
use crate::run::state::doubts::{Doubt, IN_DOUBT, LookUp, Settlement};
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The fold of `reconcile_set`.
    pub(in crate::run) fn set_reconcile(
        &mut self,
        step: StepIndex,
        how: Reconcile,
        retry: Option<&Value>,
    ) {
        let retry = (self.executor(step).is_inline())
            .then(|| RetryPolicy::read(retry, u32::MAX).unwrap_or_default());
        let call = self.facts.calls.doubts.calls.entry(step).or_default();
        (call.how, call.retry) = (Some(how), retry);
    }

    /// The fold of `call_in_doubt`.
    pub(in crate::run) fn begin_doubt(
        &mut self,
        step: StepIndex,
        error: ToolError,
        is_of_rewind: bool,
        at: Timestamp,
    ) {
        self.move_step(step, at, |run| {
            run.change(step, |state| {
                (state.status, state.is_unanswered) = (StepStatus::Waiting, true);
                state.error = Some(error.clone());
                state.set_waiting(Some(IN_DOUBT));
            })
        });
        let attempt = self.last_attempt(step);
        let is_own = error.kind != ErrorKind::OutcomeUnknown || error.cause().is_outcome_unknown();
        let doubts = &mut *self.facts.calls.doubts;
        let call = doubts.calls.entry(step).or_default();
        call.returned = is_own.then_some(attempt);
        // A worker may still answer a look-up of the lost time, so none of those numbers is used again.
        call.look_ups += u32::from(is_of_rewind) << 8;
        let doubt = Doubt {
            attempt,
            since: at,
            error,
            looks: 0,
            problem: None,
            asked_at: None,
            is_of_rewind,
            look_up: None,
        };
        doubts.open.insert(step, doubt);
        self.follow_doubt(step, |_| Some(at));
    }

    /// Changes a doubt. `change` returns its next deadline.
    pub(in crate::run) fn follow_doubt(
        &mut self,
        step: StepIndex,
        change: impl FnOnce(&mut Doubt) -> Option<Timestamp>,
    ) {
        let until = self.facts.calls.doubts.open.get_mut(&step).and_then(change);
        let state = self.steps.get_mut(step.position());
        if let Some(before) = state.and_then(|state| std::mem::replace(&mut state.until, until)) {
            self.facts.agenda.deadlines.remove(&(before, step));
        }
        self.facts
            .agenda
            .deadlines
            .extend(until.map(|until| (until, step)));
    }

    /// The fold of `look_up_started`.
    pub(in crate::run) fn note_look_up(&mut self, step: StepIndex, is_early: bool, at: Timestamp) {
        let Some(call) = self.facts.calls.doubts.calls.get_mut(&step) else {
            return;
        };
        let number = Attempt::of_look_up(call.look_ups);
        call.look_ups += 1;
        self.follow_doubt(step, |doubt| {
            doubt.look_up = Some(LookUp { number, is_early });
            // Its task ends before that, even if it waits, takes too long and loses its worker.
            Some(at.after(3 * LOOK_UP_TIMEOUT))
        });
    }

    /// The fold of `look_up_ended`.
    pub(in crate::run) fn count_look_up(
        &mut self,
        step: StepIndex,
        problem: Arc<str>,
        at: Timestamp,
    ) {
        self.follow_doubt(step, |doubt| {
            let pause = LOOK_UP_PAUSES.get(doubt.looks as usize);
            (doubt.look_up, doubt.problem) = (None, Some(problem));
            doubt.looks += 1;
            pause.map(|seconds| at.after(Duration::from_secs(*seconds)))
        });
    }

    /// The fold of `call_settled`. The step leaves its wait with the next event.
    pub(in crate::run) fn end_doubt(&mut self, step: StepIndex, how: Settled, record: &Record) {
        let (attempt, by, at) = (self.last_attempt(step), record.by.clone(), record.at);
        self.forget_losses(step);
        self.change(step, |state| {
            (state.is_unanswered, state.error) = (false, None)
        });
        let doubts = &mut *self.facts.calls.doubts;
        doubts
            .denied
            .extend((!how.had_effect()).then_some((step, attempt)));
        if let Some(call) = doubts.calls.get_mut(&step) {
            call.settled = Some(Settlement {
                attempt,
                how,
                by,
                at,
            });
        }
        let is_of_rewind = self.doubt(step).is_some_and(|it| it.is_of_rewind);
        if let Some(rewind) = self.rewind_mut().filter(|_| !how.had_effect()) {
            *rewind.checked.entry(step).or_default() |= is_of_rewind;
            self.catch_up(step);
        }
        if how == Settled::Repeated && !is_of_rewind {
            self.renew_reference(step);
        }
    }
}
