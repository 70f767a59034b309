//! The checks by which the fake provider refuses a malformed conversation history, as real providers do.

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use crane_core::model::{Message, Reply};

use super::script::{Asked, Scripted};
use crate::Wire;
use crate::parts::Extra;
use crate::wire::draft::{list, string};
use crate::wire::gemini::FOREIGN_CALL;

/// The prefix of the signatures that the requested model puts on its reasoning.
pub(super) fn signer(asked: &Asked) -> String {
    format!("signed:{}:{}:", asked.wire.as_str(), asked.model)
}

/// Maps the hash of a conversation to the model that signed every answer to it, if there is one.
#[derive(Default)]
pub(super) struct Signed(HashMap<u64, Option<String>>);

impl Signed {
    /// Notes an answer with calls to the conversation with this hash.
    pub(super) fn note(&mut self, conversation: u64, asked: &Asked, answer: &Scripted) {
        if answer.calls.is_empty() {
            return;
        }
        let signer = (answer.reasoning.is_some() && answer.fault.is_none()).then(|| signer(asked));
        let known = self.0.entry(conversation).or_insert_with(|| signer.clone());
        if *known != signer {
            *known = None;
        }
    }

    /// Lets the answers in a conversation come back without their signatures, since these were refused.
    pub(super) fn release(&mut self, asked: &Asked) {
        let mut hash = DefaultHasher::new();
        for message in &asked.request.messages {
            if matches!(message, Message::Assistant(_)) {
                self.0.insert(hash.finish(), None);
            }
            add(message, &mut hash);
        }
    }

    /// The hash of the conversation, or why it is refused.
    pub(super) fn check(&self, asked: &Asked) -> Result<u64, String> {
        let request = &asked.request;
        require(!request.messages.is_empty(), "missing messages")?;
        require(request.max_output > 0, "missing limit of the output")?;
        let mut names = HashSet::new();
        for tool in &request.tools {
            require(
                is_name(&tool.name) && names.insert(&tool.name),
                "invalid or repeated name of a tool",
            )?;
        }
        let (mut open, mut ids, mut hash) = (VecDeque::new(), HashSet::new(), DefaultHasher::new());
        for message in &request.messages {
            require(
                open.is_empty() || matches!(message, Message::Tool(_)),
                "a call has no result",
            )?;
            match message {
                Message::User(text) => require(!text.trim().is_empty(), "empty message")?,
                Message::Parts(_) => {}
                Message::Assistant(reply) => {
                    self.check_reply(asked, reply, hash.finish())?;
                    for call in &reply.calls {
                        require(
                            is_name(&call.id) && ids.insert(&call.id),
                            "invalid or repeated id of a call",
                        )?;
                        open.push_back(&call.id);
                    }
                }
                Message::Tool(result) => {
                    require(open.pop_front() == Some(&result.id), "a result has no call")?;
                }
            }
            add(message, &mut hash);
        }
        require(open.is_empty(), "a call has no result")?;
        Ok(hash.finish())
    }

    fn check_reply(&self, asked: &Asked, reply: &Reply, conversation: u64) -> Result<(), String> {
        let signer = signer(asked);
        let signatures = reply
            .opaque
            .as_ref()
            .map_or(&[][..], |opaque| list(&opaque.parts));
        let mut is_signed = false;
        for signature in signatures
            .iter()
            .map(string)
            .filter(|signature| *signature != FOREIGN_CALL)
        {
            require(
                signature.starts_with(&signer),
                &format!("invalid signature: {signature}"),
            )?;
            is_signed = true;
        }
        if reply.calls.is_empty() {
            return require(!reply.text.trim().is_empty(), "empty answer");
        }
        let was_signed = self.0.get(&conversation) == Some(&Some(signer));
        require(is_signed || !was_signed, "lost signature")?;
        require(
            asked.wire != Wire::Gemini || !signatures.is_empty(),
            "missing signature",
        )?;
        let are_objects = reply
            .calls
            .iter()
            .all(|call| serde_json::from_str::<Extra>(&call.arguments).is_ok());
        require(are_objects, "arguments must be an object")
    }
}

/// Adds a message to the hash of its conversation.
fn add(message: &Message, hash: &mut DefaultHasher) {
    match message {
        Message::User(text) => text.hash(hash),
        Message::Parts(parts) => parts.len().hash(hash),
        Message::Assistant(_) => {}
        Message::Tool(result) => result.id.hash(hash),
    }
}

fn require(holds: bool, problem: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| problem.to_owned())
}

fn is_name(name: &str) -> bool {
    (1..=64).contains(&name.len())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}
