//! Placeholders in the OpenAPI document for the shapes that no type can describe; `openapi/shapes.rs`
//! has them.

#![allow(dead_code, reason = "read by the derive alone")]

use std::collections::BTreeMap;

use serde_json::Value;
use utoipa::ToSchema;

/// A run in a list, whole or as a summary. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct ListedRun(BTreeMap<String, Value>);

/// A run, or only its plan. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct RunOrPlan(BTreeMap<String, Value>);

/// A run in one of its views. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct ViewedRun(BTreeMap<String, Value>);

/// How much is shown of one run.
#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
pub(super) enum RunView {
    Steps,
    Summary,
}

/// How much a list shows of each run, or a submission of its run.
#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
pub(super) enum View {
    Summary,
}

/// What you know about steps that may have had their effect.
#[derive(ToSchema)]
pub(super) struct RetryOptions {
    /// Steps that are done, with their outputs; they do not run again.
    #[schema(required = false)]
    assume: BTreeMap<String, Value>,
    /// Steps that run again.
    #[schema(required = false)]
    repeat: Vec<String>,
    /// What is added to the budget of the run, and to those of steps that are used up.
    budget: Option<crane_api_types::BudgetLimits>,
}

/// A request to run something; its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct NewRun(BTreeMap<String, Value>);

/// A plan; its shape is the published schema.
#[derive(ToSchema)]
pub(super) struct PlanDocument(BTreeMap<String, Value>);

/// A status to look for; empty means any. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct StatusFilter(String);

/// What runs wait for; empty means anything that somebody can send. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct WaitFilter(String);

/// A kind of wait to look for in runs; empty means any run. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct WaitingForFilter(String);

/// A status of steps to look for; empty means any. Its shape is in [`super::openapi`].
#[derive(ToSchema)]
pub(super) struct StepStatusFilter(String);

/// A label to look for.
#[derive(ToSchema)]
#[schema(pattern = "^[^=]+=")]
pub(super) struct LabelFilter(String);

/// A condition on a score.
#[derive(ToSchema)]
#[schema(pattern = r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}(<|<=|>|>=|=).+$")]
pub(super) struct ScoreFilter(String);
