//! Works out the status that a chat page shows for a *turn* (one run of a thread).
//!
//! The run's own status is not enough. A streamed response ends as soon as the status says that the user must act. So a
//! turn that asks for an approval while a visible answer is still streaming must count as running, and as asking only
//! afterward. The page's `Sight` says which steps it may see, and which approvals it may answer.

use std::collections::BTreeSet;

use super::message::Status;
use super::sight::{Sight, open_question};
use crate::ids::StepIndex;
use crate::run::state::workflows::Stage;
use crate::run::{Hold, Run, RunStatus, StepStatus};

/// Whether the step, or a call around it, does nothing unless its function asks for it again.
pub(super) fn is_dormant(run: &Run, step: StepIndex) -> bool {
    let mut calls = run
        .outward_steps(step)
        .filter_map(|step| run.call_state(step));
    calls.any(|call| call.stage == Stage::Dormant)
}

/// Whether the step, or a call around it, was replaced by another step in its workflow's record.
pub(super) fn is_replaced(run: &Run, step: StepIndex) -> bool {
    let is_gone = |step| run.recorded_call(step).is_some() && run.call_state(step).is_none();
    run.outward_steps(step).any(is_gone)
}

/// Whether the step runs or is about to, so that a page may expect more of it soon.
pub(super) fn is_at_work(run: &Run, step: StepIndex) -> bool {
    let Some(state) = run.step(step).filter(|_| !run.status().is_ended()) else {
        return false;
    };
    match state.status {
        StepStatus::Running => state.wait_reason().is_none() && !is_dormant(run, step),
        // This call starts only when its function sends it. That is not to be expected soon if the function is
        // suspended or held. Nor is it after a crash, since the function need not ask for a lost call again.
        StepStatus::Pending if run.executor(step).starts_on_request() => {
            let code = run.record_around(step).and_then(|record| record.code);
            !state.was_lost
                && !is_dormant(run, step)
                && !code.is_some_and(|code| run.is_resting_code(code))
        }
        StepStatus::Pending => run.added_by(step).is_some() && !is_dormant(run, step),
        StepStatus::Waiting
        | StepStatus::Completed
        | StepStatus::Failed
        | StepStatus::Skipped
        | StepStatus::Cancelled => false,
    }
}

/// Whether the step asks the page for an approval, or has done so.
pub(super) fn has_asked(sight: &Sight, run: &Run, step: StepIndex) -> bool {
    // A wait has asked once it has a question. A call that has begun but has no input was held before its first
    // attempt, which may also have been for a budget.
    let has_waited = run.step(step).is_some_and(|state| match run.is_wait(step) {
        true => state.question.is_some(),
        false => state.started_at.is_some() && state.input.is_none(),
    });
    let is_for_approval = run.hold(step).is_none_or(|hold| hold == Hold::Approval);
    sight.asks(run, step)
        || (has_waited && is_for_approval || run.is_call_approved(step))
            && sight.may_confirm(run, step)
}

/// Whether the call `step` already had its output when the function made the call that is or contains `later`.
pub(super) fn precedes(run: &Run, step: StepIndex, later: StepIndex) -> bool {
    let later = run.outward_steps(later).find_map(|it| run.call_state(it));
    let calls = run.call_state(step).zip(later);
    run.output(step).is_some() && calls.is_some_and(|(call, later)| call.ended < later.added)
}

/// The status of the last answer of a turn. `at_work` has the steps that are shown and [at work](is_at_work).
pub(super) fn status(sight: &Sight, run: &Run, at_work: &[StepIndex]) -> Status {
    let status = Status::of(run.status());
    if status.is_at_rest() {
        return status;
    }
    let open = || run.open_waits().map(|(step, _)| step);
    // A call that waits for an answer inside of it is not in progress, though its step runs.
    let around = |step| run.outward_steps(step).chain(run.awaited_by(step));
    let blocked = BTreeSet::from_iter(open().flat_map(around));
    let is_busy = !run.is_paused() && at_work.iter().any(|step| !blocked.contains(step));
    if is_busy {
        Status::Running
    } else if open().any(|step| sight.asks(run, step)) {
        Status::Asking
    } else if open_question(run).is_some() {
        // The user replies to a question with an ordinary message, so for the page this answer is complete.
        Status::Completed
    } else if !blocked.is_empty() {
        Status::Waiting
    } else {
        status
    }
}

impl Status {
    /// The status of a turn of which only the run's status is known.
    pub(super) fn of(status: RunStatus) -> Self {
        match status {
            RunStatus::Pending | RunStatus::Running => Self::Running,
            RunStatus::Waiting => Self::Waiting,
            RunStatus::Completed => Self::Completed,
            RunStatus::Failed => Self::Failed,
            RunStatus::Cancelled => Self::Stopped,
        }
    }
}
