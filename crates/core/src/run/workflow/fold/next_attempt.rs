//! Gives a dropped call another chance when the attempt that dropped it has failed.
//!
//! Suppose that a step waits for an inner workflow with `wait_for`, and fails with that timeout. In the language, its
//! next attempt calls the workflow again. So the dropped call does not stay cut off, but becomes dormant, as it does at
//! a retry of the run. If the next attempt asks for it, it continues with its record, and so repeats no call that is
//! done.
//!
//! It would repeat an at-most-once call that has ended in doubt. A retry of the run asks a person about those, and an
//! attempt cannot, so a dropped call with such a one inside stays cut off.

use crate::ids::StepIndex;
use crate::run::{Run, Safeguard, StepStatus};
use crate::time::Timestamp;
use crate::tool::ErrorKind;

impl Run {
    /// If an attempt of this function or local call has just failed, leaves its dropped calls to the next one.
    pub(super) fn leave_dropped_calls(
        &mut self,
        workflow: StepIndex,
        caller: StepIndex,
        at: Timestamp,
    ) {
        let has_dropped = self.record(workflow).is_some_and(|it| it.has_dropped);
        if !has_dropped || !self.awaits_next_attempt(caller) {
            return;
        }
        let mut calls = self.calls_made_by(workflow, caller);
        while let Some(call) = calls.pop() {
            if self.is_dropped(call) {
                self.let_continue(call);
                self.restage(workflow, call, at);
                calls.extend(self.calls_made_by(workflow, call));
            }
        }
    }

    /// Leaves a call that was just dropped to the next attempt, if the failure of its caller has come first.
    pub(super) fn leave_if_caller_has_failed(&mut self, call: StepIndex) {
        if self.callers(call).any(|it| self.awaits_next_attempt(it)) {
            self.let_continue(call);
        }
    }

    /// Keeps a call cut off after all, if it has been stopped with an at-most-once call in doubt.
    pub(super) fn keep_cut_off_if_in_doubt(&mut self, call: StepIndex) {
        if self.is_left_for_next_attempt(call)
            && self.contents_of(call).has_doubt
            && let Some(state) = self.call_state_mut(call)
        {
            state.cancelling.may_continue = false;
        }
    }

    /// An at-most-once call never continues, since an equal call may have been made in its place.
    fn let_continue(&mut self, call: StepIndex) {
        if self.safeguard(call) < Safeguard::AtMostOnce
            && let Some(state) = self.call_state_mut(call)
        {
            state.cancelling.may_continue = true;
        }
        self.keep_cut_off_if_in_doubt(call);
    }

    /// Whether an attempt of this step has failed, and another one follows. A suspension or a deployment ends an
    /// attempt too, but what follows then is a replay, which drops the same calls.
    fn awaits_next_attempt(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(|state| {
            let kind = state.error.as_ref().map(|error| error.kind);
            state.status == StepStatus::Waiting
                && state.retry_at().is_some()
                && !matches!(kind, Some(ErrorKind::Interrupted | ErrorKind::Unavailable))
                && !self.is_replay()
        })
    }

    /// The calls that a function or a local call has made itself.
    pub(in crate::run::workflow) fn calls_made_by(
        &self,
        workflow: StepIndex,
        caller: StepIndex,
    ) -> Vec<StepIndex> {
        let Some(record) = self.record(workflow) else {
            return Vec::new();
        };
        match self.recorded_call(caller) {
            Some(call) => record.parents.made_in(&call.id).to_vec(),
            None => {
                let is_own = |step: &StepIndex| self.callers(*step).next().is_none();
                record.calls.keys().copied().filter(is_own).collect()
            }
        }
    }
}
