//! A wait that somebody can end, as users see it in the list of all such waits.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;

use super::NO_LABELS;
use super::workflow::DivergenceView;
use crate::approvers::Approvers;
use crate::event::{Labels, WaitKind};
use crate::ids::{Address, RunId, StepIndex};
use crate::json::Json;
use crate::run::machine::approval::{named, opening};
use crate::run::{Hold, Run};
use crate::time::Timestamp;
use crate::tool::{ApprovalTerms, CallToApprove, file_values};

/// A wait that somebody can end, as users see it.
#[derive(Debug, Serialize)]
pub struct WaitView<'a> {
    run_id: RunId,
    step: Address,
    kind: WaitKind,
    text: Option<&'a str>,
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
    let (schema, state) = (run.wait(step)?.schema.as_ref(), run.step(step)?);
    Some(WaitView {
        run_id: run.id,
        step: run.address(step)?,
        kind,
        text: state.question.as_deref(),
        schema,
        since: state.attempted_at,
        expires_at: state.until,
        labels: (run.accepted.as_deref()).map_or(&NO_LABELS, |accepted| &accepted.labels),
        divergence: run.divergence(step).map(DivergenceView::of),
        approvers: run.approvers(step),
        call: run.call_to_approve(step).map(Box::new),
        warning: run.question_warning(step),
    })
}

impl Run {
    /// The call of a step, while it waits for its approval. It needs no payloads.
    pub fn call_to_approve(&self, step: StepIndex) -> Option<CallToApprove> {
        self.hold(step).filter(|hold| *hold == Hold::Approval)?;
        let recorded = self.approval_terms(step).cloned();
        let mut terms = recorded.or_else(|| self.terms_in_question(step))?;
        terms
            .files
            .extend(terms.arguments.values().flat_map(file_values));
        let mut seen = BTreeSet::new();
        terms.files.retain(|file| seen.insert(file.to_string()));
        Some(CallToApprove {
            target: self.approval_target(step).to_owned(),
            text: terms.text,
            warning: match (terms.warning, self.question_warning(step)) {
                (Some(own), Some(more)) => Some(format!("{own} {more}").into()),
                (own, more) => own.or(more.map(Into::into)),
            },
            arguments: terms.arguments,
            files: terms.files,
            editable: self.is_input_editable(step),
        })
    }

    /// A short form records only its question, which has the input or the beginning of it.
    fn terms_in_question(&self, step: StepIndex) -> Option<ApprovalTerms> {
        let question = self.step(step)?.question.as_deref()?.strip_suffix('?')?;
        let (warning, shown) = question.split_once(&opening(self.approval_target(step)))?;
        let recorded = self.recorded_call(step).map(|call| call.input.clone());
        let input = recorded
            .filter(|input| input.reference().is_none())
            .unwrap_or_else(|| {
                Json::from_value(&serde_json::from_str(shown).unwrap_or_else(|_| shown.into()))
            });
        Some(ApprovalTerms {
            warning: (!warning.is_empty()).then(|| warning.trim_end().into()),
            arguments: named(&input),
            ..ApprovalTerms::default()
        })
    }
}
