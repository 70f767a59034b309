//! The messages that a chat page shows, independent of any wire protocol.
//!
//! One *turn* (one run of the thread) usually gives a `UserMessage` and an `Answer`, whose parts are texts and calls.
//! If the turn asks a question and the user replies, the reply is another `UserMessage`, and a new `Answer` follows it.
//! The page's *pass* is the token that says what it may see.

use serde::Deserialize;
use serde_json::Value;

use crate::file::FileRef;
use crate::json::Json;
use crate::model::Source;
use crate::time::Timestamp;

/// A message of a chat.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Message {
    /// A message from the user.
    User(UserMessage),
    /// The turn's response.
    Answer(Answer),
}

/// A message that a page has sent.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct UserMessage {
    /// The id that the page has given it.
    pub id: String,
    /// Its text, which may be empty.
    pub text: String,
    /// Its files.
    pub files: Vec<FileRef>,
}

/// What a turn shows between two messages of the user.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Answer {
    /// The id of the run. Later answers of the same run add `.2`, `.3` and so on.
    pub id: String,
    /// The status of the answer.
    pub status: Status,
    /// Its texts and calls, in the order of their steps.
    pub parts: Vec<Part>,
}

/// The status of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The turn is running.
    Running,
    /// The turn waits for somebody or something other than the page.
    Waiting,
    /// An approval that the page may answer is open, and nothing that is shown is in progress.
    Asking,
    /// The turn has completed, or the answer ends with a question.
    Completed,
    /// The turn has failed.
    Failed,
    /// The turn was cancelled.
    Stopped,
}

/// A part of an answer.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Part {
    /// Words for the user.
    Text(Text),
    /// A call of a step or a tool, or an approval.
    Call(Call),
}

/// The text of a model call, a step, a question or the result. It is never empty.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Text {
    /// Its id, which shows no name of a step.
    pub id: String,
    /// The text so far.
    pub text: String,
    /// Whether nothing more will be added.
    pub is_done: bool,
    /// Whether the text follows a call, and all earlier calls of its answer had ended before it began. "Step" here
    /// means a new stage of the answer, and not a step of the run.
    pub begins_step: bool,
    /// A counter that changes whenever `text` was replaced and not merely extended. It can be compared only between
    /// updates of the same `TurnMessages`.
    pub version: u32,
    /// Whether it is the reasoning of a model, and not its answer.
    pub is_reasoning: bool,
    /// What it cites, once it is done.
    pub sources: Vec<Source>,
}

/// A call that the chat pass allows the page to see.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Call {
    /// Its id, which shows no name of a step.
    pub id: String,
    /// Its label or target, as the pass names it.
    pub name: String,
    /// The arguments that the page may see; never a payload reference.
    pub input: Json,
    /// The state of the call.
    pub state: CallState,
}

/// The state of a call.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum CallState {
    /// It runs, or waits for something other than the page.
    Running,
    /// It waits for an approval that the page may answer.
    Asking {
        /// The id of the approval.
        approval: String,
        /// When the approval expires.
        until: Option<Timestamp>,
    },
    /// It completed with this output, which is never a payload reference.
    Done(Json),
    /// An approval that the page was allowed to answer was refused, or expired.
    Denied,
    /// It has ended with an error, or without having begun.
    Failed,
    /// It has ended without an answer, and may have taken effect.
    Unanswered,
}

impl Answer {
    /// Creates an answer with these parts.
    pub fn new(id: String, status: Status, parts: Vec<Part>) -> Self {
        Self { id, status, parts }
    }
}

impl Text {
    /// Creates a text at version 0, with `begins_step` unset.
    pub fn new(id: String, text: String, is_done: bool) -> Self {
        Self {
            id,
            text,
            is_done,
            begins_step: false,
            version: 0,
            is_reasoning: false,
            sources: Vec::new(),
        }
    }
}

impl Call {
    /// Creates a call in this state.
    pub fn new(id: String, name: String, input: Json, state: CallState) -> Self {
        Self {
            id,
            name,
            input,
            state,
        }
    }
}

impl Message {
    /// Its id.
    pub fn id(&self) -> &str {
        match self {
            Self::User(message) => &message.id,
            Self::Answer(answer) => &answer.id,
        }
    }
}

impl UserMessage {
    /// The message in the JSON text of a turn's input. No other member of the input is read.
    pub fn of_input(id: &str, input: &str) -> Self {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Sent {
            text: Value,
            files: Value,
        }
        let Sent { text, files } = serde_json::from_str(input).unwrap_or_default();
        let files = files.as_array().into_iter().flatten();
        Self {
            id: id.to_owned(),
            text: text.as_str().unwrap_or_default().to_owned(),
            files: Vec::from_iter(files.filter_map(|file| FileRef::of_value(file)?.ok())),
        }
    }

    pub(super) fn of_text(id: &str, text: String) -> Self {
        Self {
            id: id.to_owned(),
            text,
            files: Vec::new(),
        }
    }
}

impl Status {
    /// The status as pages read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Asking => "asking",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
        }
    }

    /// Whether nothing more will happen until the user acts, so that a streamed response ends here.
    pub fn is_at_rest(self) -> bool {
        !matches!(self, Self::Running | Self::Waiting)
    }
}

impl Part {
    /// Its id.
    pub fn id(&self) -> &str {
        match self {
            Self::Text(text) => &text.id,
            Self::Call(call) => &call.id,
        }
    }
}

impl CallState {
    /// Whether the call has ended.
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            Self::Done(_) | Self::Denied | Self::Failed | Self::Unanswered
        )
    }
}
