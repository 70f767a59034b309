//! Runs: what is submitted, and what the server returns.

pub(crate) mod overview;
pub(crate) mod pass;
mod plan;
pub(crate) mod thread;

use std::collections::BTreeMap;

use crane_core::plan::StepKind;
use crane_core::{Attempt, Json, RunId, RunStatus, Seq, StepStatus, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::agent::{BudgetLimits, Spent, StepUsage};
use crate::names::{RunStatusName, StepKindName, StepStatusName};
use crate::waiting::Waiting;
pub use plan::{PlannedStep, RunPlan};

/// A request to run something: exactly one of `prompt`, `plan`, `plan_name` and `workflow`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NewRun {
    /// The goal in words; the planner makes the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prompt: Option<String>,
    /// The plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Value>,
    /// The name of a stored plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_name: Option<String>,
    /// Values for the run's input; they replace the plan's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<Value>,
    /// Labels to find the run by.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The name of a declared workflow; `input` has its parameters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workflow: Option<String>,
    /// What a run of `workflow` may use, in place of the declared budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Value>,
    /// The longest time of a run of `workflow`, in place of the declared one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Only workers of this group get the tasks of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_group: Option<String>,
    /// The priority of the run, in place of that of its plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<crane_core::tenant::Priority>,
    /// The run starts this much later, such as `3d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<String>,
    /// The run starts at this time, or at once if that is over. It excludes `delay`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

impl NewRun {
    /// A run for a goal in words.
    pub fn prompt(prompt: impl Into<String>) -> Self {
        Self {
            prompt: Some(prompt.into()),
            ..Self::default()
        }
    }

    /// A run of a plan.
    pub fn plan(plan: Value) -> Self {
        Self {
            plan: Some(plan),
            ..Self::default()
        }
    }

    /// A run of the declared workflow with this name.
    pub fn workflow(name: impl Into<String>) -> Self {
        Self {
            workflow: Some(name.into()),
            ..Self::default()
        }
    }

    /// A run of the stored plan with this name.
    pub fn stored_plan(name: impl Into<String>) -> Self {
        Self {
            plan_name: Some(name.into()),
            ..Self::default()
        }
    }
}

/// A run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Run {
    /// UUIDv7, or UUIDv5 where an Idempotency-Key was given.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The run that it is a fork of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub forked_from: Option<RunId>,
    /// Present if it is a replay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<Box<crate::RunReplay>>,
    /// The goal in words; null for a plan.
    pub prompt: Option<String>,
    /// Its status.
    #[schema(value_type = RunStatusName)]
    pub status: RunStatus,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Null until the planner has made one.
    pub plan: Option<RunPlan>,
    /// The plan's own input, with that of the request over it.
    #[schema(value_type = BTreeMap<String, Value>)]
    pub input: Option<Json>,
    /// The plan's own steps that started, in the order of the plan.
    pub execution_log: Vec<ExecutedStep>,
    /// What it waits for, while it waits; of several things the one that matters first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<Waiting>,
    /// The number of signals that no wait has taken, by name, if there are any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unused_signals: BTreeMap<String, u32>,
    /// The addresses of the calls whose outcome is unknown, if there are any. A completed run can have some.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_outcomes: Vec<String>,
    /// The addresses of guarded calls that a workflow has recorded and its last attempt has not made, if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmatched_calls: Vec<String>,
    /// The tools whose results a model has read although no step has recorded them, and the addresses of model calls
    /// that have missed the proxy, if there are any. They run again in each attempt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrecorded_tools: Vec<String>,
    /// The record that a person has checked these calls, if there is one and it was not withdrawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcomes_checked: Option<crate::OutcomeCheck>,
    /// All marks of this round, with corrections and withdrawals, oldest first, if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outcome_checks: Vec<crate::OutcomeCheck>,
    /// Any JSON, once the run has completed.
    #[schema(value_type = Value)]
    pub result: Option<Json>,
    /// The code version of the last attempt of its workflow that was not held, if that worker had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code_version: Option<String>,
    /// Where a replay may differ from the first attempt: at most 32 warnings, oldest first, if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<crate::RunWarning>,
    /// Why it failed.
    pub error: Option<String>,
    /// The kind of its failure, such as `step_failed` or `budget_exhausted`.
    pub reason: Option<String>,
    /// The run that has started it, if it is a child run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub parent: Option<RunId>,
    /// How far it has taken its steps back, after a failure or a cancel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<crate::UndoCounts>,
    /// What it may use; null without limits.
    pub budget: Option<BudgetLimits>,
    /// What it has used.
    #[serde(default)]
    #[schema(required = true)]
    pub spent: Spent,
    /// The number of its last event.
    #[schema(value_type = u64, minimum = 1)]
    pub seq: Seq,
    /// The node that owns it.
    pub node: String,
    /// Its tick in the zone of the schedule, or its start if it was started by hand; only if its plan has a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<String>,
    /// Its priority, unless that is `normal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<crate::names::PriorityName>)]
    pub priority: Option<crane_core::tenant::Priority>,
    /// The thread that it is a message for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thread: Option<Box<crate::RunThread>>,
    /// The turn of that thread which has taken its message. It ends as that run does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub joined: Option<RunId>,
    /// When it is or was due, if it was delayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub delayed_until: Option<Timestamp>,
    /// When it was accepted.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// When its first steps could start.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub started_at: Option<Timestamp>,
    /// When it ended.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub completed_at: Option<Timestamp>,
    /// Its scores by name, if it has any. Responses to requests that change a run leave them out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scores: BTreeMap<String, crate::Score>,
}

/// A run without plans, inputs and outputs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RunSummary {
    /// UUIDv7, or UUIDv5 where an Idempotency-Key was given.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The run that it is a fork of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub forked_from: Option<RunId>,
    /// Its prompt, else the goal or the name of its plan, else the plan's first steps.
    pub goal: String,
    /// The name of its plan or workflow, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_name: Option<String>,
    /// The beginning of its input and result, if it has either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<RunPreview>,
    /// Its status.
    #[schema(value_type = RunStatusName)]
    pub status: RunStatus,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Steps by status.
    pub steps: StepCounts,
    /// Steps that have had a failed attempt and have not ended.
    #[serde(default)]
    pub retrying: usize,
    /// The number of calls whose outcome is unknown, unless they are marked as checked. A completed run can have some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown_outcome_count: Option<usize>,
    /// What it waits for, while it waits; of several things the one that matters first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<Waiting>,
    /// The code version of the last attempt of its workflow that was not held, if that worker had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code_version: Option<String>,
    /// Where a replay may differ from the first attempt: at most 32 warnings, oldest first, if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<crate::RunWarning>,
    /// Why it failed.
    pub error: Option<String>,
    /// The kind of its failure, such as `step_failed` or `budget_exhausted`.
    pub reason: Option<String>,
    /// The run that has started it, if it is a child run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub parent: Option<RunId>,
    /// How far it has taken its steps back, after a failure or a cancel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<crate::UndoCounts>,
    /// What it may use; null without limits.
    pub budget: Option<BudgetLimits>,
    /// What it has used.
    #[serde(default)]
    pub spent: Spent,
    /// The number of its last event.
    #[schema(value_type = u64, minimum = 1)]
    pub seq: Seq,
    /// The node that owns it.
    pub node: String,
    /// Its tick in the zone of the schedule, or its start if it was started by hand; only if its plan has a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<String>,
    /// Its priority, unless that is `normal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<crate::names::PriorityName>)]
    pub priority: Option<crane_core::tenant::Priority>,
    /// The thread that it is a message for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thread: Option<Box<crate::RunThread>>,
    /// The turn of that thread which has taken its message. It ends as that run does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub joined: Option<RunId>,
    /// When it is or was due, if it was delayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub delayed_until: Option<Timestamp>,
    /// When it was accepted.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// When its first steps could start.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub started_at: Option<Timestamp>,
    /// When it ended.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub completed_at: Option<Timestamp>,
    /// Its scores by name, if it has any. Responses to requests that change a run leave them out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scores: BTreeMap<String, crate::Score>,
    /// Any JSON, once the run has completed; only in the response to a submission or a wait. Above 32 MiB it is
    /// `{"$payload": ..}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub result: Option<Json>,
    /// What the function of its workflow has raised, if that has failed the run; only in the same responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<crate::RecordedError>>,
}

/// The beginning of a run's input and result, each as one line for people. Members that are named like credentials are hidden.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunPreview {
    /// At most 200 characters of its input, unless that is empty or very large.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// At most 200 characters of the run's result, unless that is empty or very large.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
}

/// Steps by status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StepCounts {
    /// Not started.
    pub pending: usize,
    /// An attempt is running.
    pub running: usize,
    /// Waiting for a time, a signal, a person or the next attempt.
    pub waiting: usize,
    /// Completed.
    pub completed: usize,
    /// Failed for good.
    pub failed: usize,
    /// Skipped because of their `when`.
    pub skipped: usize,
    /// Cancelled with their run.
    pub cancelled: usize,
}

/// The only kind of earlier versions, which do not send it.
fn tool() -> StepKind {
    StepKind::Tool
}

/// A step of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ExecutedStep {
    /// Its place in the run, from 1: the plan's own steps come first.
    #[schema(minimum = 1)]
    pub step_number: u32,
    /// Its address: its name in the plan, inside of a group or loop with those around it, such as
    /// `page.3.fetch`.
    pub id: String,
    /// What kind of step it is.
    #[serde(default = "tool")]
    #[schema(value_type = StepKindName, required = true)]
    pub kind: StepKind,
    /// The tool that it calls; null if it calls none.
    pub tool_name: Option<String>,
    /// The input with all expressions resolved.
    #[schema(value_type = Value)]
    pub tool_input: Option<Json>,
    /// Its status.
    #[schema(value_type = StepStatusName)]
    pub status: StepStatus,
    /// Whether it completed.
    pub success: bool,
    /// Its output, once completed.
    #[schema(value_type = Value)]
    pub output: Option<Json>,
    /// Why it failed.
    pub error: Option<String>,
    /// The number of its last attempt.
    #[schema(value_type = u32)]
    pub attempts: Attempt,
    /// Whether a fork has taken it over from its source, without a call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept: bool,
    /// The duration of its last attempt.
    pub duration_ms: Option<f64>,
    /// When its first attempt started.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub started_at: Option<Timestamp>,
    /// When it ended.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub completed_at: Option<Timestamp>,
    /// The kind of its error, such as `timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_kind: Option<String>,
    /// What it waits for, while it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<Waiting>,
    /// The items or turns of a loop, or the steps of a group as one part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<PartCounts>,
    /// The run that does its work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub child_run: Option<RunId>,
    /// Whether its undo has taken it back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undone: bool,
    /// What it may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<BudgetLimits>,
    /// What an agent or a step with a budget has used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spent: Option<Spent>,
    /// The model of its last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// The tokens of all its attempts; null if none were reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<StepUsage>,
    /// Their price; null if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost_usd: Option<f64>,
    /// Why the answer ends: `end`, `length` or `refusal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<String>,
    /// Whether it continues a conversation whose earlier turns are gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_lost: bool,
    /// The paths of what this step of a workflow has changed in its arguments, if anything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// Why the function of a workflow is held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergence: Option<crate::Divergence>,
}

/// The items or turns of a step by how far they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PartCounts {
    /// All; of a `for_each` also those that have not begun.
    pub total: u32,
    /// Completed.
    pub completed: u32,
    /// Failed.
    pub failed: u32,
    /// At least one of its steps is running, or could.
    pub running: u32,
    /// Everything in it that has begun waits.
    pub waiting: u32,
}
