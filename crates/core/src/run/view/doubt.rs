//! Shows a call *in doubt*, such as a payment that timed out and may or may not have taken effect. Such a call stays
//! open until that is settled, by a look-up with its `reconcile` function or by a person. The doubt appears in the view
//! of its step, and once a person is asked, as a question in the list of waits.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::Value;

use super::NO_LABELS;
use super::step::without_credentials;
use crate::event::Labels;
use crate::ids::{Address, Attempt, RunId, StepIndex, ToolName};
use crate::json::Json;
use crate::run::{LateFinding, LateResult, OpenWaits, Run, rewinds};
use crate::time::Timestamp;

/// Why a call is in doubt, and the progress of the look-ups that check whether it took effect.
#[derive(Debug, Serialize)]
pub(super) struct DoubtView<'a> {
    attempt: Attempt,
    since: Timestamp,
    error: &'a str,
    looks: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    asked_at: Option<Timestamp>,
    reference: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    rewound: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    answered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    result_schema: Option<&'a Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_result: Option<&'a str>,
}

impl<'a> DoubtView<'a> {
    pub(super) fn of(run: &'a Run, step: StepIndex) -> Option<Self> {
        let doubt = run.doubt(step)?;
        Some(Self {
            attempt: doubt.attempt,
            since: doubt.since,
            error: &doubt.error.message,
            looks: doubt.looks,
            problem: doubt.problem.as_deref(),
            asked_at: doubt.asked_at,
            rewound: doubt.is_of_rewind,
            reference: run.reference(step),
            answered: doubt.is_answered(),
            result_schema: run.result_schema(step),
            refused_result: doubt.refused_result.as_deref(),
        })
    }
}

/// The question about the outcome of a call. It has the members that every wait in a list has. Those of the type `()`
/// do not apply to it, and are always `null`.
#[derive(Serialize)]
struct QuestionView<'a> {
    run_id: RunId,
    step: Address,
    kind: &'static str,
    text: String,
    schema: (),
    since: Timestamp,
    expires_at: (),
    labels: &'a Labels,
    outcome: CallView<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<&'static str>,
}

#[derive(Serialize)]
struct CallView<'a> {
    target: &'a ToolName,
    arguments: Option<Cow<'a, Json>>,
    reference: Option<String>,
    attempt: Attempt,
    error: &'a str,
    problem: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    late_result: Option<&'a LateResult>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ended: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    found: Option<&'a Json>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    rewound: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    result_schema: Option<&'a Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_result: Option<&'a str>,
}

/// The name of what the step calls: as a workflow's function wrote it, or else the name of its tool.
fn target(run: &Run, step: StepIndex) -> Option<&ToolName> {
    let recorded = run.recorded_call(step).map(|call| &call.target);
    recorded.or_else(|| run.tool(step))
}

/// What a person is asked about a call in doubt.
pub(super) fn question_text(run: &Run, step: StepIndex) -> Option<String> {
    let target = target(run, step)?;
    Some(if rewinds::may_have_been_undone(run, step) {
        format!(
            "Was {target} already called, and perhaps undone, in a run whose records may be lost?"
        )
    } else if run.doubt(step).is_some_and(|doubt| doubt.is_of_rewind) {
        format!("Was {target} already called, in a time whose records may be lost?")
    } else {
        format!("Did the call of {target} take effect?")
    })
}

/// The question about the outcome of a call, as an entry of a list of waits; `None` unless a person is asked.
pub fn outcome_question_view(run: &Run, step: StepIndex) -> Option<impl Serialize + '_> {
    run.doubt(step)?.open_since()?;
    doubt_question_view(run, step)
}

/// As [`outcome_question_view`], for any call in doubt: also one that is still being looked up, or that has ended.
#[doc(hidden)]
pub fn doubt_question_view(run: &Run, step: StepIndex) -> Option<impl Serialize + '_> {
    let (doubt, state, address) = (run.doubt(step), run.step(step)?, run.address(step)?);
    let (since, problem) = match (doubt, run.last_finding(step)) {
        (Some(doubt), _) => (
            doubt.open_since().unwrap_or(doubt.since),
            doubt.problem.as_deref(),
        ),
        (None, Some(LateFinding::Problem(problem))) => (state.completed_at?, Some(&**problem)),
        (None, Some(LateFinding::Found(_)) | None) => (state.completed_at?, None),
    };
    let error = doubt.map(|doubt| &doubt.error).or(state.error.as_ref());
    let mut late = run.late_results().iter();
    Some(QuestionView {
        run_id: run.id,
        kind: OpenWaits::name(OpenWaits::OUTCOME),
        text: question_text(run, step)?,
        schema: (),
        since,
        expires_at: (),
        labels: (run.accepted.as_deref()).map_or(&NO_LABELS, |accepted| &accepted.labels),
        outcome: CallView {
            target: target(run, step)?,
            arguments: state.input.as_ref().map(without_credentials),
            reference: run.reference(step),
            attempt: state.attempt,
            error: error.map_or("it was cancelled before it had answered", |it| &it.message),
            problem,
            ended: doubt.is_none(),
            found: run.found_output(step),
            late_result: late.rfind(|late| late.step == address),
            rewound: doubt.is_some_and(|doubt| doubt.is_of_rewind),
            result_schema: run.result_schema(step),
            refused_result: doubt.and_then(|doubt| doubt.refused_result.as_deref()),
        },
        step: address,
        warning: run.question_warning(step),
    })
}
