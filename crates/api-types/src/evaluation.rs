//! Evaluations: the request, its progress, the comparison of a case, and an exported case.

use std::collections::BTreeMap;

use crane_core::evaluation::Outcome;
use crane_core::money::Usd;
use crane_core::replay::{Call, CallKind, Miss, MissedCall, OnMiss, Record};
use crane_core::{Json, RunId, RunStatus};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::ToolDeclaration;

/// Which recorded runs to replay, with which change, and how to judge the outcome.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EvaluationRequest {
    /// The filters of `GET /runs`, such as `{"label": ["kind=support"]}`. Without a status, completed runs match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub filter: Option<Value>,
    /// Only so many of the newest runs that match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<usize>,
    /// These runs, in place of `filter` and `last`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub runs: Vec<RunId>,
    /// The plan that the replays have in place of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub plan: Option<Value>,
    /// Names of models, each with the model that is asked in its place.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub models: BTreeMap<String, String>,
    /// Each is a plan, or the name of a stored plan or a workflow. It gets `{input, result, calls}` and returns numbers
    /// by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scorers: Vec<Value>,
    /// The dollars that replays and scorers may spend together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<f64>, minimum = 0)]
    pub usd: Option<Usd>,
    /// The lowest means of scores that pass.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub min: BTreeMap<String, f64>,
    /// The highest ratio of the new cost to the old one that passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_cost_ratio: Option<f64>,
    /// The highest share of cases, from 0 to 1, that may diverge or fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_diverged: Option<f64>,
    /// At a call that the source has not made, `diverge` (the default) or take the `next` result of that tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, pattern = "^(diverge|next)$")]
    pub on_miss: Option<OnMiss>,
    /// Also asks the models of the unchanged plan anew, to show how much scores vary by chance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub baseline: bool,
    /// The group of the replay worker that runs workflows; it begins with `replay:`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_group: Option<String>,
    /// Rehearses a deployment: replays the open runs among the selected ones, or all, up to the ends of their records.
    /// It needs `worker_group`, and takes no other change, scorer or threshold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub open: bool,
}

/// The runs that an evaluation would replay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EvaluationPreview {
    /// How many they are.
    pub count: usize,
    /// Their ids.
    #[schema(value_type = Vec<String>)]
    pub runs: Vec<RunId>,
}

/// How far an evaluation is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Evaluation {
    /// Its run, whose result is the report.
    #[schema(value_type = String)]
    pub run_id: RunId,
    /// The status of that run.
    #[schema(value_type = String)]
    pub status: RunStatus,
    /// The cases that are judged.
    pub done: usize,
    /// All its cases.
    pub total: usize,
    /// What was asked for. Of each plan in it, only the name is left.
    #[schema(value_type = Value)]
    pub request: Value,
    /// Once it has completed, its result without `cases`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub summary: Option<Value>,
}

/// A replay beside its source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Comparison {
    /// The recorded run.
    pub source: ComparedRun,
    /// Its replay.
    pub replay: ComparedRun,
    /// `same`, `changed`, `approximate`, `diverged` or `failed`.
    #[schema(value_type = String)]
    pub outcome: Outcome,
    /// The place in `calls` of the first call that differs; one side may have no call there.
    pub first_difference: Option<usize>,
    /// Where the replay has diverged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub miss: Option<ReplayMiss>,
}

/// What one run of a comparison has done, with its children.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ComparedRun {
    /// The run.
    #[schema(value_type = String)]
    pub run_id: RunId,
    /// How it has ended.
    #[schema(value_type = String)]
    pub status: RunStatus,
    /// Its input.
    #[schema(value_type = Value)]
    pub input: Json,
    /// Its result, if it has completed.
    #[schema(value_type = Value)]
    pub result: Option<Json>,
    /// Why it has failed.
    pub error: Option<String>,
    /// How many answers of models it has used, also kept ones.
    pub turns: u32,
    /// Their price, kept ones at their recorded cost; null if a model has no price.
    #[schema(value_type = Option<f64>)]
    pub cost_usd: Option<Usd>,
    /// Its calls.
    pub calls: Vec<ComparedCall>,
}

/// A call of a compared run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ComparedCall {
    /// Its address.
    pub step: String,
    /// What it calls.
    pub tool: String,
    /// `model`, `tool` or `wait`.
    #[schema(value_type = String)]
    pub kind: CallKind,
    /// The model that has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// Its input, without credentials.
    #[schema(value_type = Value)]
    pub input: Json,
    /// Its output; null if it has failed.
    #[schema(value_type = Value)]
    pub output: Json,
    /// Its error.
    pub error: Option<String>,
    /// Whether the outcome is that of the source.
    pub kept: bool,
    /// Whether that was the outcome for another input.
    pub approximate: bool,
}

/// Where and why a replay could not go on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ReplayMiss {
    /// The address of the step; empty if the source cannot be replayed at all.
    pub step: String,
    /// Why, in words.
    pub text: String,
    /// The call that found no result.
    pub call: Option<MissCall>,
    /// The call of the source that is most like it.
    pub nearest: Option<MissCall>,
}

/// One of the two calls of a miss.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MissCall {
    /// Its address.
    pub step: String,
    /// What it calls.
    pub tool: String,
    /// Its input, without credentials; of a long one the beginning, as a string.
    #[schema(value_type = Value)]
    pub input: Json,
}

/// A recorded run with all that is needed to replay it on another node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ExportedCase {
    /// The run.
    #[schema(value_type = String)]
    pub run_id: RunId,
    /// Its labels, for people to read.
    pub labels: BTreeMap<String, String>,
    /// Its input, for people to read.
    #[schema(value_type = Value)]
    pub input: Json,
    /// Its result, for people to read.
    #[schema(value_type = Value)]
    pub result: Option<Json>,
    /// The tools of workers and MCP servers that it names.
    pub tools: BTreeMap<String, ToolDeclaration>,
    /// The stored events and payloads of the run and its children, in an opaque form.
    pub journal: String,
}

impl From<Record> for ComparedRun {
    fn from(record: Record) -> Self {
        Self {
            run_id: record.run_id,
            status: record.status,
            input: record.input,
            result: record.result,
            error: record.error.as_deref().map(str::to_owned),
            turns: record.turns,
            cost_usd: record.cost_usd,
            calls: record.calls.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<Call> for ComparedCall {
    fn from(call: Call) -> Self {
        Self {
            step: call.step,
            tool: call.tool.to_string(),
            kind: call.kind,
            model: call.model.as_deref().map(str::to_owned),
            input: call.input,
            output: call.output,
            error: call.error.as_deref().map(str::to_owned),
            kept: call.kept,
            approximate: call.approximate,
        }
    }
}

impl From<Miss> for ReplayMiss {
    fn from(miss: Miss) -> Self {
        let shown = |call: MissedCall| MissCall {
            step: call.step,
            tool: call.tool.to_string(),
            input: call.input,
        };
        Self {
            step: miss.step,
            text: miss.text,
            call: miss.call.map(shown),
            nearest: miss.nearest.map(shown),
        }
    }
}
