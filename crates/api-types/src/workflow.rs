//! The settings with which a worker declares a workflow, and the details of a run that is *held* because its code
//! diverged from its record.

use std::collections::BTreeMap;

use crane_core::Json;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// What makes a declared tool a workflow. The members mean what they mean in a stored plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WorkflowSettings {
    /// Whether every new call is held while a recorded one is unreached; false by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict: Option<bool>,
    /// When its runs start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub schedule: Option<Value>,
    /// How many of its runs may be active for one key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub concurrency: Option<Value>,
    /// What a run of it may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub budget: Option<Value>,
    /// The longest time of the whole workflow, such as `3d`; no limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Which webhooks start it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub hook: Option<Value>,
    /// The kinds of warnings that its runs do not get, such as `unrecorded_io`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quiet: Vec<String>,
    /// Makes its runs the turns of threads: `key`, and optionally `name`, `keep`, `overflow` and `confirm`. It excludes
    /// `concurrency`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub thread: Option<Value>,
}

/// What the task of a workflow's function has in addition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkflowTask {
    /// Whether the function has a record, which must be read before it runs.
    pub recorded: bool,
    /// The labels of the run.
    pub labels: BTreeMap<String, String>,
    /// In a replay, the id of its source. The function is to see that as the id of its run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub replay_of: Option<crane_core::RunId>,
    /// 2 if entries may have `warnings`, `missed` and the `changes` of results. Earlier releases send none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<u32>,
    /// The name of the label that has the run's tenant, if the run has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_label: Option<String>,
    /// The thread of the run, if this is the function of a turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thread: Option<Box<crate::TaskThread>>,
}

/// Why a workflow is held: it may repeat an effect or skip a recorded call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Divergence {
    /// What differs, for people.
    pub reason: String,
    /// The new call, which was not made; null if the function has ended instead.
    pub call: Option<DivergentCall>,
    /// What the function has raised, if it has.
    pub error: Option<String>,
    /// The recorded calls that the function has not made.
    pub recorded: Vec<DivergentCall>,
    /// Whether `keep` is a possible answer.
    #[serde(default)]
    pub may_keep: bool,
}

/// One side of a divergence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DivergentCall {
    /// The address of a recorded call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// What it calls.
    pub target: String,
    /// Its label.
    #[serde(default)]
    pub name: Option<String>,
    /// Its input; a long one is shortened.
    #[serde(default)]
    #[schema(value_type = Value)]
    pub input: Option<Json>,
}
