//! A request that a node is to relay to another one, and its reply, as bytes.
//!
//! ```text
//!   request  version(1) kind(2) owner's name, 0, body     the rest of the envelope is unchanged
//!   reply    bytes code(1)                                the body of `Reply::Done`
//! ```
//!
//! A node of an earlier version replies `NotUnderstood` and does nothing. That must not look like a reply of the
//! owner, so the owner's `NotUnderstood` travels with a code. All other replies mean the same from either node.

use crane_cluster::gateway::envelope::{self, Reply, WAITS};
use crane_core::NodeName;

use super::{NotUnderstood, RELAY, VERSION, versioned};

/// The bytes are the owner's response.
const DONE: u8 = 0;
/// The bytes are the reason why the owner did not understand the request.
const NOT_UNDERSTOOD: u8 = 1;
/// The relay has no connection with the owner either.
const NOT_CONNECTED: u8 = 2;

/// Whether a request of this kind is to be relayed.
pub(crate) fn is_relay(kind: u16) -> bool {
    kind & !WAITS == RELAY
}

/// The request that asks a relay to send `message` to `owner`.
pub(crate) fn encode(owner: &NodeName, message: &envelope::Request) -> envelope::Request {
    let mut body = vec![VERSION];
    body.extend(message.kind.to_be_bytes());
    body.extend(owner.as_str().as_bytes());
    body.push(0);
    body.extend(&message.body);
    envelope::Request {
        // Keep the `WAITS` bit, so that a long poll does not use up the capacity for short requests on the relay
        // either.
        kind: RELAY | (message.kind & WAITS),
        body,
        ..*message
    }
}

/// Decodes the name of the owner, and the request to send to it.
pub(crate) fn decode(
    message: &envelope::Request,
) -> Result<(NodeName, envelope::Request), NotUnderstood> {
    let short = || NotUnderstood::new("the relayed request is incomplete");
    let bytes = versioned(&message.body)?;
    let (kind, rest) = bytes.split_first_chunk::<2>().ok_or_else(short)?;
    let kind = u16::from_be_bytes(*kind);
    if is_relay(kind) {
        return Err(NotUnderstood::new("a request is relayed only once"));
    }
    let end = rest.iter().position(|byte| *byte == 0).ok_or_else(short)?;
    let owner = std::str::from_utf8(&rest[..end]).map_err(NotUnderstood::new)?;
    let request = envelope::Request {
        kind,
        body: rest[end + 1..].to_vec(),
        ..*message
    };
    Ok((NodeName::new(owner), request))
}

/// Wraps the owner's reply as the relay's reply. `reply` is `None` if nothing was sent to the owner.
pub(crate) fn encode_reply(reply: Option<Reply>) -> Reply {
    let (mut bytes, code) = match reply {
        Some(Reply::Done(bytes)) => (bytes, DONE),
        Some(Reply::NotUnderstood(reason)) => (reason.into_bytes(), NOT_UNDERSTOOD),
        Some(other) => return other,
        None => (Vec::new(), NOT_CONNECTED),
    };
    bytes.push(code);
    Reply::Done(bytes)
}

/// Unwraps the owner's reply from the relay's reply; `None` if nothing was sent to the owner.
pub(crate) fn decode_reply(reply: Reply) -> Option<Reply> {
    let mut bytes = match reply {
        Reply::Done(bytes) => bytes,
        Reply::NotUnderstood(_) => return None,
        other => return Some(other),
    };
    match bytes.pop() {
        Some(DONE) => Some(Reply::Done(bytes)),
        Some(NOT_UNDERSTOOD) => {
            let reason = String::from_utf8_lossy(&bytes).into_owned();
            Some(Reply::NotUnderstood(reason))
        }
        Some(NOT_CONNECTED) => None,
        _ => Some(Reply::Failed("invalid reply of a relay".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crane_core::RunId;

    use super::*;
    use crate::protocol::{Request, View};
    use crate::wire;

    #[test]
    fn relays_a_request_unchanged_and_only_once() {
        let (owner, wait) = (NodeName::new("b"), Duration::from_secs(1));
        let mut message = wire::encode(
            RunId::from_bytes([7; 16]),
            &Request::End {
                wait,
                view: View::Whole,
            },
        );
        message.deadline = wait;
        let wrapped = encode(&owner, &message);
        assert_eq!((wrapped.kind, wrapped.deadline), (WAITS | RELAY, wait));
        assert!(decode(&encode(&owner, &wrapped)).is_err());
        // All that an earlier version does with it.
        assert!(wire::decode(&wrapped).is_err());
        assert_eq!(decode(&wrapped), Ok((owner, message)));
    }

    #[test]
    fn returns_the_reply_of_the_owner_unchanged() {
        for reply in [
            None,
            Some(Reply::Done(vec![NOT_CONNECTED])),
            Some(Reply::NotUnderstood("unknown request".to_owned())),
            Some(Reply::Expired),
        ] {
            assert_eq!(decode_reply(encode_reply(reply.clone())), reply);
        }
    }
}
