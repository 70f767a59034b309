//! A wait that somebody can end, as users see it in the list of all such waits.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::Value;

use super::NO_LABELS;
use super::workflow::DivergenceView;
use crate::approvers::Approvers;
use crate::event::{Labels, WaitKind};
use crate::ids::{Address, RunId, StepIndex};
use crate::run::Run;
use crate::time::Timestamp;
use crate::tool::CallToApprove;

/// A wait that somebody can end, as users see it.
#[derive(Debug, Serialize)]
pub struct WaitView<'a> {
    run_id: RunId,
    step: Address,
    kind: WaitKind,
    text: Option<Cow<'a, str>>,
    schema: Option<&'a Value>,
    since: Timestamp,
    expires_at: Option<Timestamp>,
    labels: &'a Labels,
    #[serde(skip_serializing_if = "Option::is_none")]
    divergence: Option<DivergenceView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    approvers: Option<&'a Approvers>,
    #[serde(skip_serializing_if = "Option::is_none")]
    call: Option<Box<CallToApprove>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<&'static str>,
}

/// The wait of a step, whose kind [`Run::open_waits`] gives; `None` for a step that does not wait.
pub fn wait_view(run: &Run, step: StepIndex, kind: WaitKind) -> Option<WaitView<'_>> {
    let (wait, state) = (run.wait(step)?, run.step(step)?);
    let schema = run.answers_to_hold(step).or(wait.schema.as_ref());
    let call = run.call_for_lists(step).map(Box::new);
    Some(WaitView {
        run_id: run.id,
        step: run.address(step)?,
        kind,
        text: run.listed_question(step, call.as_deref()),
        schema,
        since: state.attempted_at,
        expires_at: state.until,
        labels: (run.accepted.as_deref()).map_or(&NO_LABELS, |accepted| &accepted.labels),
        divergence: run.divergence(step).map(DivergenceView::of),
        approvers: run.approvers(step),
        call,
        warning: run.question_warning(step),
    })
}
