//! What a page asks for with a POST, in a form that both protocols share.

use crane_core::{RunId, limits};

/// All that counts in the body of a request.
#[derive(Debug, Default)]
pub(super) struct Posted {
    /// The last message of the user.
    pub(super) message: Option<PostedMessage>,
    /// Answers to approvals. If one of them approves or rejects, the message does not count.
    pub(super) decisions: Vec<Decision>,
    /// Whether the message is to be answered anew.
    pub(super) regenerate: bool,
    /// Whether the page shows that the thread has had the message. If it is gone, it then stays gone.
    pub(super) was_received: bool,
}

/// Whether a message of the user can have this id.
pub(super) fn is_message_id(id: &str) -> bool {
    (1..=limits::MESSAGE_ID_BYTES).contains(&id.len()) && !id.contains(char::is_control)
}

/// A message of the user, before any check.
#[derive(Debug, Default)]
pub(super) struct PostedMessage {
    /// The id that the client has given it.
    pub(super) id: String,
    pub(super) text: String,
    pub(super) files: Vec<PostedFile>,
    /// Whether the client says that it may have edited the message. Other content is otherwise an old copy, or a slip.
    pub(super) is_edit: bool,
}

impl PostedMessage {
    /// One that is not called an edit.
    pub(super) fn new(id: String, text: String, files: Vec<PostedFile>) -> Self {
        Self {
            id,
            text,
            files,
            is_edit: false,
        }
    }
}

/// A file in such a message.
#[derive(Debug)]
pub(super) struct PostedFile {
    pub(super) content: Content,
    pub(super) media_type: Option<String>,
    pub(super) name: Option<String>,
}

/// The content of a file as the client has written it.
#[derive(Debug)]
pub(super) enum Content {
    /// Any URL. Only `data:` is accepted, and the URL of a file that the message had when it was sent before.
    Url(String),
    /// The bytes in base64.
    Base64(String),
}

/// An answer to an approval.
#[derive(Debug)]
pub(super) struct Decision {
    /// The id under which the page has seen the approval.
    pub(super) approval: String,
    /// `None` if the page has given the approval up: that rejects it if it is open, and is ignored otherwise.
    pub(super) approved: Option<bool>,
    pub(super) reason: Option<String>,
}

/// What the response to a POST follows.
#[derive(Debug)]
pub(super) struct Target {
    /// The turn. It may wait, be joined, or have been removed by retention.
    pub(super) run: RunId,
    /// The user's message whose answer is sent from its start; `None` after answers to approvals.
    pub(super) message: Option<String>,
    /// Whether the message has rejected approvals, so that an earlier answer goes on.
    pub(super) has_passed_over: bool,
    /// Whether the turn has replaced another, and has other content than the page has posted.
    pub(super) is_outdated: bool,
}
