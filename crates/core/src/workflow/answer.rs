//! The node's answer to an *entry*, the message in which a workflow's function reports its calls and results. The
//! answer brings the function up to date with its *record* of calls and values, and says which local calls to run.
//!
//! A *local call* is a step that runs in the function's own process. The *guard* is the check that stops (*holds*) a
//! changed function for a person before it repeats an effect.

use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use super::{is_default, present};
use crate::cause::ErrorCause;
use crate::event::CallSite;
use crate::ids::{Address, Attempt, Seq, ToolName};
use crate::json::Json;
use crate::tool::{ErrorKind, ToolError};
use crate::warning::Warning;

/// What a function gets for an entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Answer {
    /// What has become of the entry.
    pub status: AnswerStatus,
    /// Why the attempt is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<OverReason>,
    /// The last event whose changes to the record the function knows once it has this answer.
    pub after: Seq,
    /// Whether later changes did not fit.
    #[serde(skip_serializing_if = "is_default")]
    pub more: bool,
    /// The calls and values that changed since the entry's `after`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub record: Vec<Item>,
    /// The local calls of the entry whose bodies are to run now.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub start: Vec<LocalStart>,
    /// The ids of local calls that would start if they were sent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ready: Vec<Arc<str>>,
    /// The tools and models that the run's functions use without a step.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unrecorded_tools: Vec<Arc<str>>,
    /// The warnings that the run got since the entry's `after`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    /// Whether the task is a rehearsal, which tries new code on a copy of a run. The function gets the record only
    /// after it has sent an entry with its declaration.
    #[serde(skip_serializing_if = "is_default")]
    pub rehearsal: bool,
}

impl Answer {
    /// The answer to an entry of an attempt that is over.
    pub fn over(reason: OverReason) -> Self {
        Self {
            status: AnswerStatus::Over,
            reason: Some(reason),
            ..Self::default()
        }
    }

    /// The answer to an entry that could not be brought to its run.
    pub fn later() -> Self {
        Self {
            status: AnswerStatus::Later,
            ..Self::default()
        }
    }

    /// The outputs, changes and values in this answer. The run gives [references](Json::reference) for large ones,
    /// which must be replaced by their payloads before the answer leaves the node.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut Json> {
        let items = self.record.iter_mut();
        items
            .flat_map(|item| [&mut item.output, &mut item.changes, &mut item.value])
            .flatten()
    }
}

/// What has become of an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnswerStatus {
    /// It is recorded.
    #[default]
    Ok,
    /// The guard against repeated effects would hold the entry's calls or its end. The rest is recorded.
    Diverges,
    /// The function has run ahead with an output that was not stored as sent, and must begin again.
    Replay,
    /// The run cannot be reached at the moment. The run itself never says so.
    Later,
    /// The attempt of the function has ended.
    Over,
}

/// Why an attempt of a function has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OverReason {
    /// The function has returned or raised, or the workflow has passed a limit.
    Ended,
    /// It is suspended.
    Suspended,
    /// The run is held for a person.
    Diverged,
    /// The attempt was lost or given back.
    Stale,
    /// The run was cancelled, or has given the workflow up.
    RunCancelled,
    /// The time of the workflow is over.
    Timeout,
}

/// A call or a value in the record.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Item {
    /// Its id.
    pub id: Arc<str>,
    /// The local call in which it was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<Arc<str>>,
    /// What it calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<ToolName>,
    /// Its label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Arc<str>>,
    /// Its address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<Address>,
    /// Its place in the order of ends, once it has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seq: Option<Seq>,
    /// Its output.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub output: Option<Json>,
    /// Whether its output is the one that the entry has sent.
    #[serde(skip_serializing_if = "is_default")]
    pub same: bool,
    /// Its error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ItemError>,
    /// What its latest result has changed in its arguments, also if another attempt follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Json>,
    /// Whether it is not in progress, and starts only if it is sent again.
    #[serde(skip_serializing_if = "is_default")]
    pub again: bool,
    /// Whether the SDK must report it if this attempt of the function does not make it.
    #[serde(skip_serializing_if = "is_default")]
    pub guarded: bool,
    /// The target and label of the new call that gets this call's result, after a person answered `keep`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_for: Option<CallSite>,
    /// The value, if it is not a call.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub value: Option<Json>,
}

/// Why a recorded call has failed. Its JSON also has the `cause`, if one is known.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct ItemError {
    /// The kind of failure.
    pub kind: ErrorKind,
    /// What went wrong, for people.
    pub message: Arc<str>,
    /// The class of its exception.
    #[serde(default)]
    pub r#type: Option<Arc<str>>,
    /// What the function needs to build the exception again.
    #[serde(default)]
    pub data: Option<Json>,
}

impl Serialize for ItemError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Sent<'a> {
            kind: ErrorKind,
            #[serde(skip_serializing_if = "Option::is_none")]
            cause: Option<ErrorCause>,
            message: &'a str,
            #[serde(skip_serializing_if = "Option::is_none")]
            r#type: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            data: Option<&'a Json>,
        }
        let sent = Sent {
            kind: self.kind,
            cause: ToolError::new(self.kind, self.message.clone()).known_cause(),
            message: &self.message,
            r#type: self.r#type.as_deref(),
            data: self.data.as_ref(),
        };
        sent.serialize(serializer)
    }
}

/// An attempt of a local call that has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalStart {
    /// The call.
    pub id: Arc<str>,
    /// The attempt.
    pub attempt: Attempt,
    /// Its address.
    pub step: Address,
    /// Its idempotency key.
    pub key: String,
}
