//! The JSON that users see of workflows: a function's calls among the steps of a run, and why a function is *held*,
//! which means stopped for a person's decision because it diverged from its recorded calls.

use std::sync::Arc;

use serde::Serialize;

use crate::event::{CallKind, Divergence, ShownCall};
use crate::ids::{Address, StepIndex, ToolName};
use crate::json::Json;
use crate::run::Run;

/// The extra members of a step that is a workflow's function or one of its calls. Other steps get none.
#[derive(Debug, Serialize)]
pub(super) struct FunctionView<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    called_by: Option<Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<&'a ToolName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    local: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    changes: &'a [Arc<str>],
    #[serde(skip_serializing_if = "Option::is_none")]
    error_type: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_data: Option<&'a Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    divergence: Option<DivergenceView<'a>>,
}

impl<'a> FunctionView<'a> {
    /// `None` in a run without workflows.
    pub(super) fn of(run: &'a Run, step: StepIndex) -> Option<Self> {
        run.facts.workflows.is_used().then(|| {
            let (call, detail) = (run.recorded_call(step), run.error_detail(step));
            Self {
                called_by: run.called_by(step),
                target: call.map(|call| &call.target),
                name: call.and_then(|call| call.name.as_deref()),
                local: call.is_some_and(|call| call.kind == CallKind::Step),
                changes: run.changed_paths(step),
                error_type: detail.and_then(|detail| detail.r#type.as_deref()),
                error_data: detail.and_then(|detail| detail.data.as_ref()),
                divergence: run.divergence(step).map(DivergenceView::of),
            }
        })
    }
}

/// Why a function is held.
#[derive(Debug, Serialize)]
pub(super) struct DivergenceView<'a> {
    reason: &'a str,
    call: Option<NewCall<'a>>,
    error: Option<&'a str>,
    recorded: &'a [ShownCall],
    may_keep: bool,
}

/// The new call for which the function is held. It was not recorded, so it has no address.
#[derive(Debug, Serialize)]
struct NewCall<'a> {
    target: &'a ToolName,
    name: Option<&'a str>,
    input: &'a Json,
}

impl<'a> DivergenceView<'a> {
    pub(super) fn of(divergence: &'a Divergence) -> Self {
        Self {
            reason: &divergence.reason,
            call: divergence.call.as_ref().map(|call| NewCall {
                target: &call.target,
                name: call.name.as_deref(),
                input: &call.input,
            }),
            error: divergence.error.as_deref(),
            recorded: &divergence.recorded,
            may_keep: divergence.may_keep,
        }
    }
}

impl Run {
    /// The steps in the JSON of a run: those of its plan, each workflow followed by its function and its calls.
    pub(super) fn listed_steps(&self) -> Vec<StepIndex> {
        let own = self.plan.as_ref().map_or(0, |plan| plan.root.steps.len());
        let mut listed = Vec::with_capacity(own);
        for step in (0..own).map(StepIndex::from_position) {
            self.list(step, &mut listed);
        }
        listed
    }

    fn list(&self, step: StepIndex, listed: &mut Vec<StepIndex>) {
        listed.push(step);
        if let Some(record) = self.record(step) {
            listed.extend(record.code);
            record
                .calls
                .keys()
                .for_each(|call| self.list(*call, listed));
        }
    }
}
