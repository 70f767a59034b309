//! The trait `Encoder`, through which a chat stream writes its events in one of the protocols, AG-UI or the AI SDK's.
//! Here an *answer* is the assistant's message, and a *turn* is one run of the chat's thread.

use std::fmt::Write as _;

use crane_core::model::Source;
use crane_core::run::view::chat::{Answer, CallState};
use serde_json::Value;

use super::difference::Change;

/// The generic text for a failed call. A page never gets the real error.
pub(super) fn error_text(state: &CallState) -> &'static str {
    match state {
        CallState::Unanswered => "The call has ended without a result, and may have taken effect.",
        _ => "The call has failed.",
    }
}

/// A source that a text cites, as JSON. It has the members `url` and `title` as far as they are known.
pub(super) fn source(source: &Source) -> Value {
    let members = [("url", &source.url), ("title", &source.title)].into_iter();
    Value::from_iter(members.filter_map(|(name, text)| Some((name, text.clone()?))))
}

/// How much one response can carry in a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    /// One answer.
    Answer,
    /// Any number of answers, each from its start.
    Answers,
    /// Any number of answers, and also snapshots of this many turns, which replace all messages that the client has.
    Snapshots(usize),
}

/// Why a response ends early. The client is to connect again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    Retracted,
    /// The page lacks an answer that this response cannot carry.
    More,
    Stopping,
    Expired,
    /// The run is gone, or cannot be read now.
    Lost,
}

impl Cut {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Retracted => "the answer has changed",
            Self::More => "another answer follows",
            Self::Stopping => "the node is stopping",
            Self::Expired => "the pass has expired",
            Self::Lost => "the turn cannot be read now",
        }
    }
}

/// Writes the events of one response.
pub(super) trait Encoder: Send + Sync {
    fn reach(&self) -> Reach;

    /// Writes the start of the response.
    fn open(&mut self, _out: &mut String) {}

    /// The changes that follow are those of this answer.
    fn begin(&mut self, _answer: &Answer, _out: &mut String) {}

    fn change(&mut self, change: Change<'_>, out: &mut String);

    /// Called when this response has no more changes for the answer.
    fn rest(&mut self, answer: &Answer, out: &mut String);

    /// Replaces the client's messages; called only with [`Reach::Snapshots`].
    fn snapshot(&mut self, _messages: Vec<Value>, _out: &mut String) {}

    /// Writes the end of the response.
    fn close(&mut self, cut: Option<Cut>, out: &mut String);
}

/// Adds a server-sent event.
pub(super) fn write(event: &Value, out: &mut String) {
    // Writing to a string cannot fail.
    let _ = write!(out, "data: {event}\n\n");
}
