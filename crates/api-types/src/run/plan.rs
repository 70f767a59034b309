//! The plan of a run, as the server returns it.

use crane_core::plan::StepKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::tool;
use crate::agent::BudgetLimits;
use crate::names::StepKindName;

/// The plan of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RunPlan {
    /// The name in the plan.
    pub name: Option<String>,
    /// The goal in the plan.
    pub final_goal: Option<String>,
    /// Defaults of the run's input, where the plan has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    pub input: Option<Value>,
    /// The plans that its steps may carry out, by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    pub plans: Option<Value>,
    /// When it starts, once it is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    pub schedule: Option<Value>,
    /// How many of its runs may be active for one key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    pub concurrency: Option<Value>,
    /// Which webhooks start it, once it is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    pub hook: Option<Value>,
    /// The priority of its runs, unless a request or a parent gives them one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<crate::names::PriorityName>)]
    pub priority: Option<crane_core::tenant::Priority>,
    /// What a run of it may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<BudgetLimits>,
    /// Which items of a loop it carries out, in the plan of a child run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slice: Option<Value>,
    /// Its steps.
    pub steps: Vec<PlannedStep>,
    /// What makes the result, where it is not the output of the last step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Value>,
}

/// A step as the plan defines it; what the plan leaves out is left out.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlannedStep {
    /// Its place in the plan, from 1.
    #[schema(minimum = 1)]
    pub step_number: u32,
    /// Its name in the plan.
    pub id: String,
    /// What kind of step it is.
    #[serde(default = "tool")]
    #[schema(value_type = StepKindName, required = true)]
    pub kind: StepKind,
    /// The tool that it calls; null if it calls none.
    pub tool_name: Option<String>,
    /// The input of its tool or plan as written, with `${...}`.
    pub tool_input: Value,
    /// The steps that must end first.
    pub depends_on: Vec<String>,
    /// What it waits for: a duration, or an object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Value>,
    /// The steps of a group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<BTreeMap<String, Value>>)]
    pub steps: Option<Value>,
    /// The name of the plan that it carries out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub plan: Option<Value>,
    /// The name of the workflow that it carries out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub workflow: Option<Value>,
    /// An expression, or true or false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<Value>,
    /// The list, or the expression that gives it: the step is carried out once for each item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_each: Option<Value>,
    /// The most items at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = u32)]
    pub max_parallel: Option<Value>,
    /// How many items may fail: a number, a share such as `10%`, or `all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerate: Option<Value>,
    /// The condition that ends a loop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Value>,
    /// The pause between two turns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub every: Option<Value>,
    /// The most turns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = u32)]
    pub max_turns: Option<Value>,
    /// The longest time of an attempt, a wait or a group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub timeout: Option<Value>,
    /// The longest wait until its tool is called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub start_within: Option<Value>,
    /// How attempts are repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    pub retry: Option<Value>,
    /// `at_least_once` or `at_most_once`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub delivery: Option<Value>,
    /// Whether a repeat changes nothing and costs nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pure: Option<bool>,
    /// What a failure of the step means for the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub on_error: Option<Value>,
    /// What it may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<BudgetLimits>,
    /// `true`, or the number of items for each child run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub child_runs: Option<Value>,
    /// The call that takes it back, as written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Value>,
    /// Why the planner added it.
    pub reasoning: Option<String>,
}
