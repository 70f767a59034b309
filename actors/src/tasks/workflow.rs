//! What a declaration has in addition if it is that of a workflow, and the plan through which runs carry one out.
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
    /// Whether every new call is held while a recorded one is unreached.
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
    /// The key of its thread or its concurrency, if that spells a parameter in this schema of its input.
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

/// A finding about the plan of a workflow as one about the setting that it comes from.
pub(crate) fn as_setting(found: Finding) -> Finding {
    let path = found.path.strip_prefix("plan.").unwrap_or(&found.path);
    Finding {
        path: path.strip_prefix("steps[0].").unwrap_or(path).to_owned(),
        message: found.message,
    }
}
