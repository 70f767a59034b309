//! Keeps a reconnecting AG-UI client from sending an erased message again. The client sends and reconnects with the
//! same request, and an erased thread remembers nothing. So the server puts a *receipt*, the id of the user's last
//! message, into the client's `state`, which the client returns with every request.

use serde_json::json;

use crate::api::routes::chat::encoder::write;
use crate::api::routes::chat::member::Object;
use crate::api::routes::chat::posted::is_message_id;

const MEMBER: &str = "craneReceived";

/// The receipt in a client's `state`, which says which message the thread received last.
#[derive(Debug, Default)]
pub(super) struct Receipt {
    /// Whether the state is an object. The protocol allows any value, but only an object can hold the receipt.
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

    /// The id of the last message that the thread received, according to the client.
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
