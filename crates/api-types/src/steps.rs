//! All steps of a run without payloads, and one step in detail.

use std::collections::BTreeMap;

use crane_core::plan::StepKind;
use crane_core::{RunId, RunStatus, Seq, StepStatus, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::agent::{BudgetLimits, Spent, StepUsage};
use crate::names::{RunStatusName, StepKindName, StepStatusName};
use crate::run::{ExecutedStep, PartCounts};
use crate::waiting::Waiting;

/// A run with all its steps, without inputs and outputs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RunSteps {
    /// Its id.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The run that it is a fork of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub forked_from: Option<RunId>,
    /// Its prompt, else the goal or the name of its plan, else the plan's first steps.
    pub goal: String,
    /// The goal in words; null for a plan.
    pub prompt: Option<String>,
    /// Its status.
    #[schema(value_type = RunStatusName)]
    pub status: RunStatus,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Null until the planner has made one.
    pub plan: Option<PlanOutline>,
    /// All steps by number, also those inside of others and those that have not started.
    pub execution_log: Vec<StepOutline>,
    /// Steps that have had a failed attempt and have not ended.
    pub retrying: usize,
    /// As in a run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrecorded_tools: Vec<String>,
    /// What it waits for, while it waits.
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
    /// The kind of its failure.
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
    pub spent: Spent,
    /// The number of its last event.
    #[schema(value_type = u64)]
    pub seq: Seq,
    /// The node that owns it.
    pub node: String,
    /// Its tick in the zone of the schedule, or its start if it was started by hand; only if its plan has a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<String>,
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
    /// Its scores by name, if it has any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scores: BTreeMap<String, crate::Score>,
}

/// A plan without inputs and rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlanOutline {
    /// The name in the plan.
    pub name: Option<String>,
    /// The goal in the plan.
    pub final_goal: Option<String>,
    /// Its own steps.
    pub steps: Vec<PlannedStepOutline>,
}

/// A step of a plan without its input and rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlannedStepOutline {
    /// Its place in the run, from 1.
    pub step_number: u32,
    /// Its address.
    pub id: String,
    /// What kind of step it is.
    #[schema(value_type = StepKindName)]
    pub kind: StepKind,
    /// The tool that it calls; null if it calls none.
    pub tool_name: Option<String>,
    /// The steps that must end first.
    pub depends_on: Vec<String>,
}

/// A step of a run without its input and output.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StepOutline {
    /// Its place in the run, from 1.
    pub step_number: u32,
    /// Its address.
    pub id: String,
    /// What kind of step it is.
    #[schema(value_type = StepKindName)]
    pub kind: StepKind,
    /// The tool that it calls; null if it calls none.
    pub tool_name: Option<String>,
    /// Its status.
    #[schema(value_type = StepStatusName)]
    pub status: StepStatus,
    /// The number of its last attempt.
    pub attempts: u32,
    /// Whether a fork has taken it over from its source, without a call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept: bool,
    /// The addresses of the steps that must end first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<String>,
    /// The address of the step that it is inside of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// The plan that an agent calls in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_name: Option<String>,
    /// True if a person has changed the arguments of this call of an agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edited: Option<bool>,
    /// The first 500 characters of its error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The kind of that error, such as `timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_kind: Option<String>,
    /// Whether it continues a conversation whose earlier turns are gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_lost: bool,
    /// The paths of what this step of a workflow has changed in its arguments, if anything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// The duration of its last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<f64>,
    /// When its first attempt started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub started_at: Option<Timestamp>,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub completed_at: Option<Timestamp>,
    /// What it waits for, while it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<Waiting>,
    /// The items or turns of a loop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<PartCounts>,
    /// The run that does its work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub child_run: Option<RunId>,
    /// Whether its undo has taken it back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undone: bool,
    /// What an agent or a step with a budget has used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spent: Option<Spent>,
    /// The model of its last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// The tokens of all its attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<StepUsage>,
    /// Their price; null if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost_usd: Option<f64>,
    /// Why the answer of the model ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<String>,
}

/// A step with its input, output, rules and attempts.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct StepDetail {
    /// What a run shows of it.
    #[serde(flatten)]
    pub step: ExecutedStep,
    /// Its rules and attempts.
    #[serde(flatten)]
    pub more: StepHistory,
}

impl<'de> Deserialize<'de> for StepDetail {
    /// Reads each part from the whole text: serde cannot read raw JSON in flattened members.
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = crane_core::Json::deserialize(deserializer)?;
        Ok(Self {
            step: serde_json::from_str(text.as_str()).map_err(serde::de::Error::custom)?,
            more: serde_json::from_str(text.as_str()).map_err(serde::de::Error::custom)?,
        })
    }
}

/// The rules and attempts of a step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StepHistory {
    /// The addresses of the steps that must end first.
    pub depends_on: Vec<String>,
    /// Its rules as written in the plan, such as `when`, `retry` and `timeout`.
    pub options: BTreeMap<String, Value>,
    /// The duration of the ended attempts of its last round together.
    pub ran_ms: f64,
    /// The rest of the time from its start to its end or its last attempt.
    pub waited_ms: f64,
    /// Its last 100 attempts of all rounds, oldest first.
    pub history: Vec<StepAttempt>,
}

/// An attempt of a step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StepAttempt {
    /// Its number.
    pub attempt: u32,
    /// The round of the run.
    pub round: u32,
    /// `running`, `completed`, `failed`, `lost` (in a crash) or `cancelled`.
    pub status: String,
    /// When it started.
    #[schema(value_type = String, format = DateTime)]
    pub started_at: Timestamp,
    /// When its end was recorded.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub completed_at: Option<Timestamp>,
    /// How long it took; null while it runs, and if it was lost.
    pub duration_ms: Option<f64>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The kind of that error, such as `timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_kind: Option<String>,
    /// Where it has failed, as its worker reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traceback: Option<String>,
    /// The last lines that it had logged by then, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// When the next attempt was due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub retry_at: Option<Timestamp>,
    /// The worker that had it, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<String>,
    /// The code version of that worker, if the step is the function of a workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code_version: Option<String>,
    /// The model that it called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
}
