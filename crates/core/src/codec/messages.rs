//! Encodes a [`RunMessage`] for another node. Every release can read a [`Signal`], so each message travels as one. An
//! ordinary signal is sent unchanged, and the other messages get a reserved key. A *late output* is one that a worker
//! reported after its attempt had ended. A *rewind* is a loss of stored data, which an operator later clears, and a
//! *turn* is a run of a thread.
//!
//! | message | key | receiver | data |
//! |---|---|---|---|
//! | a late output | 0 | the step | the answer `assume`, with the attempt and the output |
//! | the clearing of a rewind | 1 | the name `rewind` | `null` |
//! | the stop of a turn | 2 | the name `:stop` | `null`, or a list of `[step, attempt, event]` |
//! | a changed result | 3 | the name `:changed` | `[step, message]` |
//!
//! The key of a user's signal is a hash, so it is none of these.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::json;

use crate::ids::Attempt;
use crate::json::Json;
use crate::run::{LateOutput, RunMessage, Signal, SignalKind, SignalTo, Streamed};
use crate::workflow::present;

const LATE_KEY: u128 = 0;
const CLEAR_KEY: u128 = 1;
const CLEAR_NAME: &str = "rewind";
const STOP_KEY: u128 = 2;
const STOP_NAME: &str = ":stop";
const CHANGED_KEY: u128 = 3;
const CHANGED_NAME: &str = ":changed";

/// The data of a late output.
#[derive(Deserialize)]
struct Assumption {
    attempt: Attempt,
    #[serde(default, deserialize_with = "present")]
    output: Option<Json>,
}

impl Streamed {
    /// Encodes the texts that were streamed so far as the data of a stop signal.
    pub(crate) fn pack_all(texts: Vec<Self>) -> Json {
        let pack = |text: Self| json!([text.step, text.attempt, text.addition]);
        Json::from_value(&texts.into_iter().map(pack).collect())
    }

    fn unpack_all(data: &Json) -> Vec<Self> {
        let texts: Vec<_> = serde_json::from_str(data.as_str()).unwrap_or_default();
        let unpack = |(step, attempt, addition)| Self {
            step,
            attempt,
            addition,
        };
        texts.into_iter().map(unpack).collect()
    }
}

impl RunMessage {
    /// The signal that carries the message to another node.
    pub fn pack(self) -> Signal {
        let carrier = |key, to, data, by: Option<Arc<str>>| Signal {
            to,
            data,
            by,
            key: Some(key),
            kind: SignalKind::Any,
            sender: Default::default(),
        };
        let named = |name: &str| SignalTo::Name(name.into());
        match self {
            Self::Signal(signal) => *signal,
            Self::SettleLate(late) => {
                // As text, so that the output keeps its numbers.
                let data = format!(
                    r#"{{"outcome":"assume","attempt":{},"output":{}}}"#,
                    late.attempt,
                    late.output.as_str()
                );
                carrier(
                    LATE_KEY,
                    SignalTo::Step(late.step),
                    Json::from_string(data),
                    None,
                )
            }
            Self::ClearRewind { by } => carrier(CLEAR_KEY, named(CLEAR_NAME), Json::null(), by),
            Self::ValueChanged { step, message } => {
                let data = Json::from_value(&json!([step, message]));
                carrier(CHANGED_KEY, named(CHANGED_NAME), data, None)
            }
            Self::StopTurn { by, streamed } => {
                let data = if streamed.is_empty() {
                    Json::null()
                } else {
                    Streamed::pack_all(streamed)
                };
                carrier(STOP_KEY, named(STOP_NAME), data, by)
            }
        }
    }

    /// Decodes the message that a signal carries. Most signals are ordinary ones, and are passed on unchanged.
    pub fn unpack(signal: Box<Signal>) -> Self {
        match (signal.key, &signal.to) {
            (Some(LATE_KEY), SignalTo::Step(step))
                if let Ok(Assumption {
                    attempt,
                    output: Some(output),
                }) = serde_json::from_str(signal.data.as_str()) =>
            {
                Self::SettleLate(Box::new(LateOutput {
                    step: step.clone(),
                    attempt,
                    output,
                }))
            }
            (Some(CLEAR_KEY), SignalTo::Name(name)) if **name == *CLEAR_NAME => {
                Self::ClearRewind { by: signal.by }
            }
            (Some(STOP_KEY), SignalTo::Name(name)) if **name == *STOP_NAME => Self::StopTurn {
                streamed: Streamed::unpack_all(&signal.data),
                by: signal.by,
            },
            (Some(CHANGED_KEY), SignalTo::Name(name))
                if **name == *CHANGED_NAME
                    && let Ok((step, message)) = serde_json::from_str(signal.data.as_str()) =>
            {
                Self::ValueChanged { step, message }
            }
            _ => Self::Signal(signal),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::AddedEvent;
    use crate::ids::{Address, StepIndex};

    /// The signals are literal because nodes of earlier releases send and expect them in this form.
    #[test]
    fn messages_travel_as_the_signals_of_earlier_releases() {
        let late = LateOutput {
            step: Address::new("pay.1"),
            attempt: Attempt(2),
            output: Json::from_trusted("1.50"),
        };
        let text = Streamed {
            step: StepIndex(3),
            attempt: Attempt(1),
            addition: AddedEvent::TextStopped { text: "Hel".into() },
        };
        let by = Some(Arc::from("anna"));
        for (message, packed) in [
            (
                RunMessage::SettleLate(Box::new(late)),
                r#"{"to":{"step":"pay.1"},"data":{"outcome":"assume","attempt":2,"output":1.50},"by":null,"key":0,"kind":"any"}"#,
            ),
            (
                RunMessage::ClearRewind { by: by.clone() },
                r#"{"to":{"name":"rewind"},"data":null,"by":"anna","key":1,"kind":"any"}"#,
            ),
            (
                RunMessage::ValueChanged {
                    step: StepIndex(3),
                    message: "why".into(),
                },
                r#"{"to":{"name":":changed"},"data":[3,"why"],"by":null,"key":3,"kind":"any"}"#,
            ),
            (
                RunMessage::StopTurn {
                    by: None,
                    streamed: vec![text],
                },
                r#"{"to":{"name":":stop"},"data":[[3,1,{"text_stopped":{"text":"Hel"}}]],"by":null,"key":2,"kind":"any"}"#,
            ),
            (
                RunMessage::StopTurn {
                    by,
                    streamed: Vec::new(),
                },
                r#"{"to":{"name":":stop"},"data":null,"by":"anna","key":2,"kind":"any"}"#,
            ),
        ] {
            let signal = message.clone().pack();
            assert_eq!(serde_json::to_string(&signal).unwrap(), packed);
            assert_eq!(RunMessage::unpack(Box::new(signal)), message);
        }
    }

    #[test]
    fn a_users_signal_with_such_a_name_stays_a_signal() {
        for key in [None, Some(0xabcd)] {
            let signal = Box::new(Signal {
                key,
                ..RunMessage::ClearRewind { by: None }.pack()
            });
            assert_eq!(
                RunMessage::unpack(signal.clone()),
                RunMessage::Signal(signal)
            );
        }
    }
}
