//! Threads: lines of runs that hand on a state. Here are a thread's name and settings, and what its line tells a run.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Claim, Overflow};
use crate::ids::{RunId, StepIndex};
use crate::json::Json;
use crate::limits;
use crate::time::{Timestamp, as_milliseconds};

pub use crate::plan::thread::ThreadSpec;

/// A thread, with the settings of the workflow that a message is for. It is stored as it stands here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Thread {
    /// Workflows with the same name of their thread share its line and its state.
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
    /// What a message does while a turn runs.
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

    /// Identifies its line.
    pub fn line(&self) -> RunId {
        let tenant = self.tenant.as_deref().unwrap_or_default();
        RunId::from_key(
            "crane.thread",
            &format!("{tenant}\n{}\n{}", self.name, self.key),
        )
    }

    /// The run of the message that a page sends with this id, or of the one that `replaces` an earlier turn with it. No
    /// idempotency key leads to it, since it has a namespace of its own.
    pub fn run_of_message(&self, id: &str, replaces: Option<RunId>) -> RunId {
        Sent::run_in(self.line(), id, replaces)
    }

    /// The terms on which a message gets its place. [`Claim::line`] of these is not [`Thread::line`].
    pub fn claim(&self) -> Claim {
        self.overflow.claim(self.key.clone(), 1)
    }
}

/// What is known of a message that a page has sent with a chat pass. It is stored as it stands here.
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

/// A message of a page that has answered a question of a turn.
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

/// What a new run has beside its request.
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
}

/// What a line gives the turn that it admits. The values are whole, and never references.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Handover {
    /// The state of the thread, if it has one.
    pub state: Option<Json>,
    /// The list of messages that no completed turn has got; `None` if it is empty.
    pub interrupted: Option<Json>,
    /// The runs of these messages.
    pub seen: Vec<RunId>,
}

/// What becomes of a joined run when its turn has ended.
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
