//! The data types of threads. A thread is a series of runs that execute one at a time and share a state, such as a
//! chat. Each run is a *message* to the thread, and a *turn* once it executes. The thread's *line* is the queue in
//! which its messages wait.
//!
//! A *page* is a chat page in a browser. It authenticates with a *chat pass*, a token that is limited to one thread.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Claim, Overflow};
use crate::ids::{RunId, StepIndex};
use crate::json::Json;
use crate::limits;
use crate::time::{Timestamp, as_milliseconds};

pub use crate::plan::thread::ThreadSpec;

/// A thread's identity, with the settings of the workflow that a message is addressed to. This struct is also the
/// stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Thread {
    /// The thread's name. Workflows that declare the same name share one queue and one state.
    pub name: Arc<str>,
    /// Its key, which comes from the input of a message.
    pub key: Arc<str>,
    /// Its tenant; `None` for the default one.
    pub tenant: Option<Arc<str>>,
    /// How long it is kept after its last turn, in microseconds.
    #[serde(rename = "keep_ms", with = "as_milliseconds")]
    pub keep_us: u64,
    /// The approvals that a page may be allowed to answer.
    pub confirm: Vec<Arc<str>>,
    /// What happens to a message that arrives while a turn is running.
    pub(crate) overflow: Overflow,
}

impl Thread {
    /// The thread with the default settings.
    pub fn named(name: &str, key: &str, tenant: Option<&str>) -> Self {
        Self {
            name: name.into(),
            key: key.into(),
            tenant: tenant.filter(|tenant| !tenant.is_empty()).map(Arc::from),
            keep_us: u64::try_from(limits::THREAD_KEEP.as_micros()).unwrap_or(u64::MAX),
            confirm: Vec::new(),
            overflow: Overflow::Queue,
        }
    }

    /// Checks the name of a thread, which follows the rule for names of workflows.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn check_name(name: &str) -> Result<(), String> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
        let most = limits::STEP_ID_BYTES;
        match (1..=most).contains(&name.len())
            && !name.starts_with('.')
            && name.bytes().all(is_allowed)
        {
            true => Ok(()),
            false => Err(format!(
                "must have 1 to {most} letters, digits, \"_\", \"-\" or \".\", and not begin with a dot"
            )),
        }
    }

    /// Checks the key of a thread.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn check_key(key: &str) -> Result<(), String> {
        let (size, most) = (key.len(), limits::CONCURRENCY_KEY_BYTES);
        if key.is_empty() {
            Err(
                "the key is empty; give each thread a key of its own, such as the id of a chat"
                    .to_owned(),
            )
        } else if size > most {
            Err(format!("key too long: {size} bytes, the limit is {most}"))
        } else if key.contains(char::is_control) {
            Err("the key has a control character, such as a line break; remove it".to_owned())
        } else {
            Ok(())
        }
    }

    /// The id of the thread's queue.
    pub fn line(&self) -> RunId {
        let tenant = self.tenant.as_deref().unwrap_or_default();
        RunId::from_key(
            "crane.thread",
            &format!("{tenant}\n{}\n{}", self.name, self.key),
        )
    }

    /// The run id for the message that a page sends with this `id`, optionally to replace an earlier turn. These ids
    /// have their own namespace, so no idempotency key can produce one.
    pub fn run_of_message(&self, id: &str, replaces: Option<RunId>) -> RunId {
        Sent::run_in(self.line(), id, replaces)
    }

    /// The concurrency claim with which a message waits for its turn. Its [`Claim::line`] differs from
    /// [`Thread::line`].
    pub fn claim(&self) -> Claim {
        self.overflow.claim(self.key.clone(), 1)
    }
}

/// The metadata of a message that a page sent with a chat pass. This struct is also the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sent {
    /// The id that the page has given the message, of at most [`limits::MESSAGE_ID_BYTES`].
    pub id: Arc<str>,
    /// The id of the pass.
    pub pass: Arc<str>,
    /// The hash of the inputs that the pass fixes.
    #[serde(default, rename = "_fixed")]
    pub fixed: u128,
    /// The turn that it regenerates or edits.
    #[serde(default)]
    pub replaces: Option<RunId>,
    /// The `steps` of the pass, or an empty list if it shows unstreamed answers. No field may follow this one.
    #[serde(default, rename = "_steps", skip_serializing_if = "Option::is_none")]
    pub filtered_steps: Option<Vec<String>>,
}

impl Sent {
    /// The message with this id.
    pub fn new(id: &str, pass: &str, fixed: u128, replaces: Option<RunId>) -> Self {
        Self {
            id: id.into(),
            pass: pass.into(),
            fixed,
            replaces,
            filtered_steps: None,
        }
    }

    /// As [`Thread::run_of_message`], for the thread with this line.
    pub fn run_in(line: RunId, id: &str, replaces: Option<RunId>) -> RunId {
        let replaces = replaces.map(|run| run.to_string()).unwrap_or_default();
        RunId::from_key("crane.message", &format!("{line}\n{replaces}\n{id}"))
    }
}

/// A message from a page that answered a question asked by a turn.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SentAnswer {
    /// The step that has asked.
    pub step: StepIndex,
    /// The id of the message.
    pub id: Arc<str>,
    /// How many steps the run had then.
    pub steps_before: usize,
    /// The answer, which may be a reference. It stays when the step is cancelled, or asks again.
    pub data: Json,
}

/// The optional properties of a new run, in addition to its request.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Opening {
    /// The thread for which it is a message.
    pub thread: Option<Thread>,
    /// When it is due, if it is delayed.
    pub at: Option<Timestamp>,
    /// The new state of that thread, if the run only replaces it.
    pub state: Option<Json>,
    /// Set if a page has sent it to that thread.
    pub sent: Option<Sent>,
    /// Who has asked for it beside its submitter.
    pub people: Option<crate::approvers::People>,
    /// The rewind that it inherits.
    pub rewound: Option<crate::event::rewind::Rewound>,
    /// The hash of its request, if its first event has no room for all of it.
    #[doc(hidden)]
    pub request_hash: Option<crate::event::RequestHash>,
    /// The warning of a sender whose input arrives changed.
    #[doc(hidden)]
    pub changed_value: Option<std::sync::Arc<str>>,
}

/// What a thread hands to a turn when the turn is admitted. The values are complete, never references to payloads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Handover {
    /// The state of the thread, if it has one.
    pub state: Option<Json>,
    /// The list of messages that no completed turn has got; `None` if it is empty.
    pub interrupted: Option<Json>,
    /// The runs of these messages.
    pub seen: Vec<RunId>,
    /// The earlier turns that have left calls in doubt, or were cut off after a call that must not be repeated unnoticed.
    #[doc(hidden)]
    pub earlier_turns: Vec<RunId>,
}

/// What happens to a joined run, a message that a running turn took over, when that turn ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JoinEnd {
    /// The turn has not taken it after all, so it waits in the line again.
    Released,
    /// It completes with this result, which is not a reference.
    Completed(Json),
    /// It fails with this error.
    Failed(Arc<str>),
    /// It is cancelled.
    Cancelled,
}
