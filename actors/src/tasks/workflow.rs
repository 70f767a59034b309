//! The additional settings in a workflow's declaration, and the plan that is generated to run the workflow.
//!
//! That plan has one step. So schedules, concurrency keys, budgets, forks and lists treat a workflow as they treat a
//! stored plan, and know nothing of declarations.

use crane_core::concurrency::constant::ConstantKey;
use crane_core::plan::Finding;
use crane_core::{ToolName, limits};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The settings of a workflow, written as in a plan. Stored and sent to other nodes as it stands here.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Workflow {
    /// Whether a new call holds the run while the replayed function has not yet reached some recorded call.
    pub strict: bool,
    /// When its runs start.
    pub schedule: Option<Value>,
    /// How many of its runs may be active for one key.
    pub concurrency: Option<Value>,
    /// What a run of it may use.
    pub budget: Option<Value>,
    /// The longest time of the whole workflow.
    pub timeout: Option<Value>,
    /// Which webhooks start it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hook: Option<Value>,
    /// The kinds of warnings that its runs do not get.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quiet: Vec<String>,
    /// The thread that its runs are messages for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thread: Option<Value>,
}

impl Workflow {
    /// Detects a likely mistake: a thread or concurrency key that is a constant, but spells the name of a parameter in
    /// the input `schema`.
    pub(crate) fn constant_key(&self, schema: &Value) -> Option<ConstantKey> {
        let key = self.thread.as_ref().or(self.concurrency.as_ref())?["key"].as_str()?;
        ConstantKey::find(key, |name| schema["properties"].get(name).is_some())
    }

    /// The plan of a run of the workflow `name`.
    pub(crate) fn plan(&self, name: &ToolName) -> Value {
        let mut id = name.as_str().replace('.', "__");
        id.truncate(limits::STEP_ID_BYTES);
        let mut step = json!({ "id": id, "workflow": name, "input": "${input}" });
        if let Some(timeout) = &self.timeout {
            step["timeout"] = timeout.clone();
        }
        let mut plan = json!({ "name": name, "steps": [step] });
        for (field, value) in [
            ("schedule", &self.schedule),
            ("concurrency", &self.concurrency),
            ("budget", &self.budget),
            ("hook", &self.hook),
        ] {
            if let Some(value) = value {
                plan[field] = value.clone();
            }
        }
        plan
    }
}

/// Rewrites a validation error in the generated plan so that it names the workflow setting that caused it.
pub(crate) fn as_setting(found: Finding) -> Finding {
    let path = found.path.strip_prefix("plan.").unwrap_or(&found.path);
    Finding {
        path: path.strip_prefix("steps[0].").unwrap_or(path).to_owned(),
        message: found.message,
    }
}
