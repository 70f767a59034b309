//! What a chat page asks for with a POST, in a form that both protocols, AG-UI and the AI SDK's, are parsed into.

use crane_core::{RunId, limits};

/// The parts of a request body that the server uses.
#[derive(Debug, Default)]
pub(super) struct Posted {
    /// The last message of the user.
    pub(super) message: Option<PostedMessage>,
    /// Answers to approvals. If one of them approves or rejects, the message is ignored.
    pub(super) decisions: Vec<Decision>,
    /// Whether the message is to be answered anew.
    pub(super) regenerate: bool,
    /// Whether the request shows that this message was delivered before. If the thread no longer has it, it is not
    /// submitted again.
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
    /// Whether the client says that it may have edited the message. Otherwise, different content under a known id is an
    /// outdated copy or a mistake.
    pub(super) is_edit: bool,
}

impl PostedMessage {
    /// Creates a message that is not marked as an edit.
    pub(super) fn new(id: String, text: String, files: Vec<PostedFile>) -> Self {
        Self {
            id,
            text,
            files,
            is_edit: false,
        }
    }
}

/// A file that is attached to a posted message.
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
    /// `None` if the page cancelled the approval without deciding. That rejects it if it is open, and is ignored
    /// otherwise.
    pub(super) approved: Option<bool>,
    pub(super) reason: Option<String>,
}

/// The run of the thread (the *turn*) whose answer the response to a POST streams.
#[derive(Debug)]
pub(super) struct Target {
    /// The turn's run. It may be queued, may have handed its message to another turn, or may have been removed by
    /// retention.
    pub(super) run: RunId,
    /// The user's message whose answer is sent from its start; `None` after answers to approvals.
    pub(super) message: Option<String>,
    /// Whether sending the message rejected open approvals, so that an earlier answer continues.
    pub(super) has_passed_over: bool,
    /// Whether the message was edited since, so that its turn has other content than the page posted.
    pub(super) is_outdated: bool,
}
