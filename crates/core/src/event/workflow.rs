//! What events record about a workflow's function: its calls, its errors, and *divergences*, where a replayed function
//! no longer makes the recorded calls.
//!
//! The *guard* is the check that holds such a function for a person, instead of letting it repeat an effect. A *local
//! call* is a step that runs in the function's own process, and a call's *form* is its action and options without its
//! input.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::RequestTerms;
use crate::ids::{Address, Seq, StepIndex, ToolName};
use crate::json::Json;
use crate::limits::{ERROR_DATA_BYTES, TARGET_BYTES};

/// A call that a function has made. The event of a fork has it inside, so it cannot get new fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedCall {
    /// What the function recognizes it by.
    pub id: Arc<str>,
    /// The id of the local call in which it was made.
    pub parent: Option<Arc<str>>,
    /// What kind of thing it calls.
    pub kind: CallKind,
    /// The name of that thing; of a wait `sleep`, `signal:NAME`, `approval`, `ask` or `inbox`.
    pub target: ToolName,
    /// Its label.
    pub name: Option<Arc<str>>,
    /// Its address behind that of the workflow, such as `charge.1`.
    pub step: Arc<str>,
    /// The number of its form in the run, from 0.
    pub form: u32,
    /// What the guard makes of it.
    pub guard: Guard,
    /// Its input; of a wait, what it waits for.
    pub input: Json,
    /// Its undo as the function has written it.
    pub undo: Option<Json>,
    /// The id of the unreached call that it stands for: with `if_changed: repeat`, or as a new approval or question. In a
    /// fork it is its own id if it is an approval or a question that counted no more in the source.
    pub replaces: Option<Arc<str>>,
    /// The function had read its record up to this event.
    pub after: Seq,
}

/// What kind of thing a function calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallKind {
    /// A function in its own process.
    Step,
    /// A tool, a model or an agent.
    Tool,
    /// Another workflow.
    Workflow,
    /// A stored plan.
    Plan,
    /// A wait.
    Wait,
    /// Nothing: the call is invalid, and fails without an attempt.
    Invalid,
    /// A model, through the proxy. The function has no id for it.
    Model,
}

/// What the guard makes of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Guard {
    /// It ignores it.
    Ignored,
    /// It has an effect, and may be repeated with its own key.
    Repeatable,
    /// It must not be repeated.
    AtMostOnce,
}

/// The target and the label of a call, which stay the same when its input changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CallSite {
    /// What it calls.
    pub target: ToolName,
    /// Its label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Arc<str>>,
}

/// What a function needs to raise the error of a call as the exception that it was. It is stored as it stands here, and
/// cannot get new fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorDetail {
    /// The class of the exception.
    pub r#type: Option<Arc<str>>,
    /// Its arguments and attributes.
    pub data: Option<Json>,
}

impl ErrorDetail {
    /// Builds the detail from the type and the data, and leaves out either if it is over its limit. Returns `None` if
    /// neither is left.
    pub fn new(r#type: Option<Arc<str>>, data: Option<Json>) -> Option<Self> {
        let detail = Self {
            r#type: r#type.filter(|name| name.len() <= TARGET_BYTES),
            data: data.filter(|data| data.size() <= ERROR_DATA_BYTES),
        };
        (detail.r#type.is_some() || detail.data.is_some()).then_some(detail)
    }

    pub(super) fn content_bytes(&self) -> usize {
        self.r#type.as_deref().map_or(0, str::len) + self.data.as_ref().map_or(0, Json::size)
    }
}

/// Where a function has left its record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// What has happened, for people.
    pub reason: Arc<str>,
    /// The new call that is held; `None` if the function has ended.
    pub call: Option<ShownCall>,
    /// What the function has raised.
    pub error: Option<Arc<str>>,
    /// The first of the recorded calls that stand against it.
    pub recorded: Vec<ShownCall>,
    /// The recorded calls that the new one may stand for. A person's answer is about these.
    #[serde(default, rename = "_replaced")]
    pub replaced: Vec<StepIndex>,
    /// The others that stand against it. After `repeat` they let this call pass, and stay guarded against others.
    #[serde(default, rename = "_passed")]
    pub passed: Vec<StepIndex>,
    /// Whether `keep` is a possible answer. It is not if no recorded call is left for the new one, or after an error.
    #[serde(default)]
    pub may_keep: bool,
    /// What `repeat` lets the function go on without, if the new call stands for no recorded one.
    #[serde(default, rename = "_unmet", skip_serializing_if = "Option::is_none")]
    pub unmet: Option<Unmet>,
}

/// What a function should have met before a new call. It is stored as it stands here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Unmet {
    /// These approvals and questions.
    Questions(Vec<StepIndex>),
    /// What its SDK has reported under this id.
    Missed(Arc<str>),
}

impl Divergence {
    pub(super) fn content_bytes(&self) -> usize {
        let calls = self.call.iter().chain(&self.recorded);
        let inputs: usize = calls.map(|call| call.input.size()).sum();
        self.reason.len() + self.error.as_deref().map_or(0, str::len) + inputs
    }
}

/// A call as a person sees it in a [`Divergence`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownCall {
    /// Its address, if it is recorded.
    pub step: Option<Address>,
    /// What it calls.
    pub target: ToolName,
    /// Its label.
    pub name: Option<Arc<str>>,
    /// Its input without credentials; of a long one, a string with its beginning.
    pub input: Json,
}

impl ShownCall {
    /// Its target and label.
    pub fn site(&self) -> CallSite {
        CallSite {
            target: self.target.clone(),
            name: self.name.clone(),
        }
    }
}

/// What a person decides about a [`Divergence`]. The third answer, `fail`, is recorded as the failure that it causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resolution {
    /// The new call gets the recorded result.
    Keep,
    /// The new call is made.
    Repeat,
}

/// A call or a value in the record of a fork's source. The `run_remembered` event behind a call has its outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberedCall {
    /// On the first of a record: the hash by which a workflow recognizes that record.
    #[serde(default, rename = "_key")]
    pub key: Option<u128>,
    /// The call. Of a value only the id, the parent and the input count.
    pub call: RecordedCall,
    /// Whether it is a value.
    pub is_value: bool,
    /// The class and data of its error.
    pub detail: Option<ErrorDetail>,
    /// Of a proxied call: what requests are matched with. Other calls store no field from here on.
    #[serde(default, rename = "_terms", skip_serializing_if = "Option::is_none")]
    pub terms: Option<Arc<RequestTerms>>,
    /// The requests with other prompts that have taken its answer. No field may follow this one.
    #[serde(default, rename = "_matches", skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<Arc<super::RequestMatch>>,
}

/// The target of a wait for a time.
pub(crate) const SLEEP: &str = "sleep";
/// The target of a wait for a person's yes or no.
pub(crate) const APPROVAL: &str = "approval";
/// The target of a wait for a person's answer.
pub(crate) const ASK: &str = "ask";
/// The target of a wait for the messages of a thread.
pub(crate) const INBOX: &str = "inbox";

impl CallKind {
    /// Whether such a call may do something that a person could have forbidden: it is not pure, a wait or a call of a model.
    pub(crate) fn has_effect(self, target: &ToolName, guard: Guard) -> bool {
        let is_model = self == Self::Tool && target.as_str() == crate::model::LLM;
        guard != Guard::Ignored && self != Self::Wait && !is_model
    }

    /// Whether a call of this kind and target is a wait for a person.
    pub(crate) fn asks(self, target: &ToolName) -> bool {
        self == Self::Wait && matches!(target.as_str(), APPROVAL | ASK)
    }
}

impl RecordedCall {
    /// As [`CallKind::has_effect`].
    pub(crate) fn has_effect(&self) -> bool {
        self.kind.has_effect(&self.target, self.guard)
    }

    /// Bytes of its strings, without its input.
    pub(super) fn content_bytes(&self) -> usize {
        let optional = [&self.parent, &self.name, &self.replaces];
        let optional: usize = optional.into_iter().flatten().map(|text| text.len()).sum();
        let undo = self.undo.as_ref().map_or(0, Json::size);
        self.id.len() + self.target.as_str().len() + self.step.len() + optional + undo
    }
}
