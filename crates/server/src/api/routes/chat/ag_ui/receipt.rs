//! A client sends and reconnects with the same request, and an erased thread remembers nothing. So the client keeps a
//! receipt for the user's last message in its `state`, which it returns with every request.

use serde_json::json;

use crate::api::routes::chat::encoder::write;
use crate::api::routes::chat::member::Object;
use crate::api::routes::chat::posted::is_message_id;

const MEMBER: &str = "craneReceived";

/// What a client's state says about the messages that the thread has had.
#[derive(Debug, Default)]
pub(super) struct Receipt {
    /// Whether the state is an object. The protocol allows any value, and the others cannot take a member.
    has_place: bool,
    message: Option<String>,
}

impl Receipt {
    pub(super) fn read(body: &Object<'_>) -> Self {
        let Some(state) = body.get("state").and_then(|it| it.object().ok()) else {
            return Self::default();
        };
        let message = state.string(MEMBER).ok();
        Self {
            has_place: true,
            message: message.filter(|id| is_message_id(id)),
        }
    }

    /// The id of the latest such message.
    pub(super) fn message(&self) -> Option<&str> {
        self.message.as_deref()
    }

    /// Gives the client the receipt for this message, and leaves the rest of its state alone.
    pub(super) fn give(&mut self, message: Option<String>, out: &mut String) {
        let message = message.filter(|id| is_message_id(id));
        if self.has_place && self.message != message {
            let add = json!({ "op": "add", "path": format!("/{MEMBER}"), "value": message });
            write(&json!({ "type": "STATE_DELTA", "delta": [add] }), out);
            self.message = message;
        }
    }
}
