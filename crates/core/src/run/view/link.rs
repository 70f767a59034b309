//! The data for the web page on which a person answers a wait through a link. Anybody who has the link can read this
//! data, so it reveals no more of the run than the question.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::event::WaitKind;
use crate::ids::{Address, Attempt, StepIndex};
use crate::plan::{Action, Wait};
use crate::run::{LinkPlace, Run, RunStatus, StepStatus};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

/// What a link leads to at the moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkView {
    /// The status of the run.
    pub status: RunStatus,
    /// The name of the signal, or the id of the step that asks.
    pub name: Arc<str>,
    /// The kind of wait that the link answers.
    pub kind: WaitKind,
    /// JSON Schema of the data, if it has one.
    pub schema: Option<Value>,
    /// The open waits that the link can answer, in the order of their steps.
    pub open: Vec<OpenWait>,
    /// The last such wait that has ended.
    pub last: Option<PastWait>,
}

/// A wait that can be answered.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OpenWait {
    /// The step.
    pub step: Address,
    /// The attempt in which it asks.
    pub attempt: Attempt,
    /// What it asks for.
    pub kind: WaitKind,
    /// The question, or the name of the signal.
    pub text: Option<Arc<str>>,
    /// JSON Schema of the data, if it has one.
    pub schema: Option<Value>,
    /// When the wait expires.
    pub until: Option<Timestamp>,
}

/// A wait that has ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PastWait {
    /// The question, or the name of the signal.
    pub text: Option<Arc<str>>,
    /// When it was answered; `None` when it ended without an answer.
    pub answered_at: Option<Timestamp>,
    /// Who has answered, if the sender has a name.
    pub by: Option<Arc<str>>,
    /// The answer to an approval.
    pub approved: Option<bool>,
}

/// What a link to this place leads to; `None` when the plan asks nothing there.
pub fn link_view(run: &Run, place: &LinkPlace) -> Option<LinkView> {
    // The link from a notification names one particular question. Any other link names a *place*: the name of a wait,
    // perhaps narrowed to one item of a loop.
    if let Some((step, since)) = place.question() {
        return question_view(run, step, since);
    }
    let asks = *run.planned_at(place).first()?;
    // A link cannot decide an approval with named approvers, so it does not show one either.
    let (Action::Wait(wait), None) = (&asks.action, asks.approvers()) else {
        return None;
    };
    let open = run.waits_at(place).into_iter();
    let open = open.filter(|step| run.is_open(*step));
    let mut steps = (0..run.steps.len()).map(StepIndex::from_position);
    let last =
        steps.rfind(|step| !run.is_open(*step) && run.has_asked(*step) && run.is_at(*step, place));
    Some(LinkView {
        status: run.status(),
        name: place.name.clone(),
        kind: wait.kind(),
        schema: wait.schema.clone(),
        open: open.filter_map(|step| open_wait(run, step)).collect(),
        last: last.and_then(|step| past_wait(run, step)),
    })
}

/// What the link to the question that `step` asked at the time `since` leads to. It shows nothing of a later question
/// of the same step.
fn question_view(run: &Run, step: StepIndex, since: Timestamp) -> Option<LinkView> {
    let is_own = run.asker((step, since)).is_ok() || run.is_asked_at(step, since);
    let is_open = is_own && run.wait(step).is_some() && run.is_open(step);
    let last = past_wait(run, step).filter(|_| is_own);
    Some(LinkView {
        status: run.status(),
        name: run.address(step)?.as_str().into(),
        kind: run.wait(step).map_or(WaitKind::Approval, Wait::kind),
        schema: None,
        open: Vec::from_iter(open_wait(run, step).filter(|_| is_open)),
        last: (!is_open).then(|| last.unwrap_or_default()),
    })
}

fn open_wait(run: &Run, step: StepIndex) -> Option<OpenWait> {
    let (wait, state) = (run.wait(step)?, run.step(step)?);
    Some(OpenWait {
        step: run.address(step)?,
        attempt: state.attempt,
        kind: wait.kind(),
        text: run.warned_question(step),
        schema: wait.schema.clone(),
        until: state.until,
    })
}

fn past_wait(run: &Run, step: StepIndex) -> Option<PastWait> {
    let (wait, state) = (run.wait(step)?, run.step(step)?);
    let answer = run.facts.signals.answer(step);
    let is_refusal =
        |error: &ToolError| matches!(error.kind, ErrorKind::Rejected | ErrorKind::Budget);
    // The step is either a wait, whose status is the decision, or a call that had to be approved before it started.
    let is_call = run.definition(step)?.answers_to().is_none();
    let approved = match state.status {
        // A call that was approved may still run, or fail by itself. Only the kind of its error shows a refusal.
        _ if is_call && run.hold(step).is_none() => {
            Some(!state.error.as_ref().is_some_and(is_refusal))
        }
        StepStatus::Completed => Some(true),
        StepStatus::Failed => Some(false),
        // The step has not acted on the answer yet.
        _ => None,
    };
    let is_approval = answer.is_some() && wait.kind() == WaitKind::Approval;
    Some(PastWait {
        text: state.question.clone(),
        answered_at: answer.as_ref().map(|answer| answer.at),
        by: answer.and_then(|answer| answer.by),
        approved: approved.filter(|_| is_approval),
    })
}
