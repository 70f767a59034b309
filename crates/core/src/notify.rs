//! Notifications: the topics that can be subscribed to, the message that a receiver gets, and the *delivery*, which is
//! the run that sends one message.
//!
//! A delivery is recognized by marker bits in its run id. This needs no field in any event, users cannot forge it, and
//! it works in code that has only the id.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

use crate::event::{Labels, WaitKind};
use crate::foreign;
use crate::ids::{Address, Round, RunId, Seq, ToolName};
use crate::limits;
use crate::names::named;
use crate::time::Timestamp;

/// The tool that delivers a message. It is in no catalog, so plans of users cannot call it.
pub const TOOL: &str = "crane:deliver";
/// The label of a delivery with the name of its subscription.
pub const SUBSCRIPTION_LABEL: &str = "subscription";
/// The label with the type of its message.
pub const EVENT_LABEL: &str = "subscription_event";
/// The label with the id of the run that it reports.
pub const RUN_LABEL: &str = "subscription_run";
/// Stores keep deliveries under this label, with an empty value.
pub const STORED_LABEL: &str = "=delivery";

/// Whether a filter by this label also finds deliveries, which lists otherwise leave out.
pub fn finds_deliveries(label: &str) -> bool {
    matches!(label, SUBSCRIPTION_LABEL | EVENT_LABEL | RUN_LABEL)
}

/// Bytes 6 and 7 of the id of a delivery: the UUID version for custom formats (RFC 9562), and twelve fixed bits.
const ID_MARK: [u8; 2] = [0x8d, 0xe1];

impl RunId {
    /// This derived id, marked as that of a delivery.
    #[must_use]
    pub fn as_delivery(self) -> Self {
        let mut bytes = self.to_bytes();
        [bytes[6], bytes[7]] = ID_MARK;
        Self::from_bytes(bytes)
    }

    /// Whether the run is a delivery, or was started by one. Such runs notify nobody.
    pub fn is_delivery(self) -> bool {
        let bytes = self.to_bytes();
        [bytes[6], bytes[7]] == ID_MARK
    }
}

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A run without a parent has completed.
    RunCompleted,
    /// It has failed.
    RunFailed,
    /// It was cancelled.
    RunCancelled,
    /// A call has ended with an unknown outcome.
    OutcomeUnknown,
    /// A step asks a person.
    WaitOpened,
    /// It does not any more.
    WaitClosed,
    /// Somebody tries a subscription out.
    Test,
}

impl Topic {
    /// All types.
    pub const ALL: [Self; 7] = [
        Self::RunCompleted,
        Self::RunFailed,
        Self::RunCancelled,
        Self::OutcomeUnknown,
        Self::WaitOpened,
        Self::WaitClosed,
        Self::Test,
    ];

    /// The topics that a subscription may name, which are all but `Test`.
    pub fn subscribable() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|topic| *topic != Self::Test)
    }

    /// The type as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::RunCompleted => "run.completed",
            Self::RunFailed => "run.failed",
            Self::RunCancelled => "run.cancelled",
            Self::OutcomeUnknown => "run.outcome_unknown",
            Self::WaitOpened => "wait.opened",
            Self::WaitClosed => "wait.closed",
            Self::Test => "subscription.test",
        }
    }
}

named!(Topic);

/// What a receiver gets. It is stored as the input of its delivery, so new fields are optional.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// What has happened.
    #[serde(rename = "type")]
    pub topic: Topic,
    /// When.
    pub timestamp: Timestamp,
    /// The details.
    pub data: MessageData,
}

/// The message types for questions about a call's unknown outcome, each with the topic that represents it in a
/// [`Message`] of the kind [`OUTCOME_KIND`]. A subscription gets these messages only if it names their types.
pub const OUTCOME_TYPES: [(&str, Topic); 2] = [
    ("outcome.asked", Topic::WaitOpened),
    ("outcome.settled", Topic::WaitClosed),
];
/// The kind of those messages, which receivers read as `outcome`. No other message has it.
pub const OUTCOME_KIND: WaitKind = WaitKind::IN_DOUBT;

/// The type of a message with this topic and kind, as users read it.
pub(crate) fn type_name(topic: Topic, kind: Option<WaitKind>) -> &'static str {
    let own = OUTCOME_TYPES
        .iter()
        .find(|(_, own)| *own == topic && kind == Some(OUTCOME_KIND));
    own.map_or(topic.as_str(), |(name, _)| name)
}

impl Message {
    /// Its type as users read it.
    pub fn type_name(&self) -> &'static str {
        type_name(self.topic, self.data.kind)
    }

    /// The message as its receiver gets it. Receivers show it to people, so characters that control a display are
    /// written as text.
    pub fn to_json(&self) -> Value {
        let mut written = json!(self);
        foreign::rewrite_texts(&mut written, &foreign::visible);
        if self.data.kind == Some(OUTCOME_KIND) {
            written["type"] = self.type_name().into();
            written["data"]["kind"] = "outcome".into();
        }
        written
    }

    /// Reads what [`Self::to_json`] has written.
    ///
    /// # Errors
    /// When that is not a message.
    pub fn from_json<'de, D: Deserializer<'de>>(written: D) -> Result<Self, D::Error> {
        let mut written = Value::deserialize(written)?;
        if let Some((_, topic)) = OUTCOME_TYPES
            .iter()
            .find(|(name, _)| written["type"] == *name)
            && let Some(kind) = written.pointer_mut("/data/kind")
        {
            *kind = json!(OUTCOME_KIND);
            written["type"] = json!(topic);
        }
        serde_json::from_value(written).map_err(serde::de::Error::custom)
    }
}

/// The details of a message. Those that do not apply are written as `null`, so that a plan can read all of them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MessageData {
    /// The run; only a test has none.
    pub run_id: Option<RunId>,
    /// Its parent.
    pub parent_id: Option<RunId>,
    /// The name of its plan or workflow.
    pub plan: Option<String>,
    /// The round of the event.
    pub round: Option<Round>,
    /// The number of the event in its run.
    pub seq: Option<Seq>,
    /// The status of the run after the event.
    pub status: Option<String>,
    /// The labels of the run.
    pub labels: Labels,
    /// The kind of a failure, or how a wait has ended.
    pub reason: Option<String>,
    /// The step that asks, has failed or has an unknown outcome.
    pub step: Option<Address>,
    /// The question, or the error.
    pub text: Option<String>,
    /// What a wait asks for.
    pub kind: Option<WaitKind>,
    /// Who has answered or cancelled, if they have a name.
    pub by: Option<Arc<str>>,
    /// When an open wait ends without an answer.
    pub expires_at: Option<Timestamp>,
    /// The link that answers it. Until the call of a tool this is a placeholder.
    pub link: Option<String>,
}

/// The pause after so many failed attempts, if `tool` is the one that delivers.
pub(crate) fn pause(tool: &ToolName, failed: u32) -> Option<Duration> {
    let place = (failed as usize).checked_sub(1)?;
    let seconds = limits::DELIVERY_PAUSES.get(place)?;
    (tool.as_str() == TOOL).then(|| Duration::from_secs(*seconds))
}

/// The plan of a delivery that calls [`TOOL`], whose input has `subscription` and `message`.
pub fn plan() -> Value {
    json!({
        "name": "delivery",
        "steps": [{
            "id": "deliver",
            "tool": TOOL,
            "retry": { "max_attempts": limits::DELIVERY_PAUSES.len() + 1 },
            "input": { "subscription": "${input.subscription}", "message": "${input.message}" },
        }],
    })
}
