//! The tasks that are assigned to a polling worker. They travel from the queues of the run's owner to the *frontend*
//! (the node that the worker polls), and from there to the worker. A task is a call of a tool, or a *function*, which
//! executes a workflow's code.
//!
//! Nodes send these types as JSON. A new member needs a default, and an earlier release ignores it.

use std::sync::Arc;
use std::time::Duration;

use crane_core::event::Labels;
use crane_core::{Address, Attempt, Json, RunId, ToolName};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::messages::{GivenFunction, StopReason, Taken, TaskToken};

/// What a poll gets from one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClaimReply {
    /// Its new tasks.
    pub tasks: Vec<AssignedTask>,
    /// Tasks that the worker must stop, and that no earlier poll was told about.
    pub stop: Vec<(TaskToken, StopReason)>,
    /// Functions that have *news* (changes in their run to fetch), and that no earlier poll was told about.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub news: Vec<TaskToken>,
}

impl ClaimReply {
    /// How many tasks it has of each kind.
    pub fn taken(&self) -> Taken {
        Taken::count(self.tasks.iter().map(|task| task.function.is_some()))
    }
}

/// A task on its way to a worker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AssignedTask {
    /// The token that identifies the task.
    pub task: TaskToken,
    /// The tool to call.
    pub tool: ToolName,
    /// The input; `None` if it is too large to be sent along.
    pub input: Option<Json>,
    /// The length of the input.
    pub input_bytes: usize,
    /// The run.
    pub run: RunId,
    /// The step.
    pub step: Address,
    /// The attempt.
    pub attempt: Attempt,
    /// The idempotency key.
    pub key: String,
    /// How long it may take from now.
    pub timeout: Duration,
    /// The W3C trace id of the run.
    pub trace_id: Option<Arc<str>>,
    /// The span of the attempt, as W3C Trace Context, if the run has a trace.
    #[serde(default)]
    pub traceparent: Option<String>,
    /// Set if it is the function of a workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<GivenFunction>,
    /// The workflow that has called the tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub called_by: Option<Address>,
    /// The labels of the run.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The call's idempotency reference and its approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<CallTerms>,
    /// The tenant of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Whether all nodes [take details](super::messages::UpdateReply::takes_details), which are tracebacks and streamed
    /// text. All of them must, since any node may take over the run or be polled by the worker.
    #[serde(default)]
    pub takes_details: bool,
    /// Whether it is a function, and all nodes [take `overdue`](super::messages::UpdateReply::takes_overdue).
    #[serde(default)]
    pub takes_overdue: bool,
    /// Whether the task is a function that may stay in its worker while it waits, because it holds no limited slot that
    /// others could need.
    #[serde(default)]
    pub may_stay: bool,
}

/// The reference and the approval of a call, as the JSON text that a worker gets as `call`.
///
/// The run's owner writes the text and the frontend passes it on unread, so it may have members that the frontend's
/// release does not know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CallTerms(pub(crate) String);

impl CallTerms {
    /// Builds the JSON text. The call of a tool has `when_reads` even if the list is empty, because its presence tells
    /// the worker that the node accepts validated inputs. A workflow's function has none.
    pub(crate) fn new(
        reference: &str,
        approval: Option<Value>,
        when_reads: Option<Vec<Vec<String>>>,
    ) -> Self {
        let member = |name: &str, value: Option<Value>| {
            value.map_or_else(String::new, |value| format!(r#","{name}":{value}"#))
        };
        let approval = member("approval", approval);
        let reads = member("when_reads", when_reads.map(Value::from));
        Self(format!(r#"{{"reference":"{reference}"{approval}{reads}}}"#))
    }

    /// The terms as a JSON object.
    pub fn into_json(self) -> Json {
        Json::from_string(self.0)
    }
}
