//! The types for scripting the fake provider in tests: the request that a script gets (`Asked`), and the answer or
//! fault that it returns (`Scripted`).

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use crane_core::model::{CallResult, ContentPart, Message, ModelRequest, StopReason, TokenUsage};
use serde_json::Value;
use tokio::sync::watch;

use crate::Wire;

/// A request that has arrived.
#[derive(Clone, Debug)]
pub struct Asked {
    /// How many requests came before it.
    pub number: usize,
    /// Its wire.
    pub wire: Wire,
    /// The provider's name for the model.
    pub model: String,
    /// The request in the neutral form. The opaque parts of an answer are the list of its signatures. The
    /// wires of OpenAI have no place for [`CallResult::is_error`].
    pub request: ModelRequest,
    /// The body as it was sent.
    pub body: String,
    /// The headers, with names in lower case.
    pub headers: BTreeMap<String, String>,
}

impl Asked {
    /// The number of answers in the conversation.
    pub fn turn(&self) -> usize {
        self.request
            .messages
            .iter()
            .filter(|message| matches!(message, Message::Assistant(_)))
            .count()
    }

    /// The last message of the user; of one with files its first text.
    pub fn prompt(&self) -> &str {
        let last = self
            .request
            .messages
            .iter()
            .rev()
            .find_map(|message| match message {
                Message::User(text) => Some(text.as_str()),
                Message::Parts(parts) => parts.iter().find_map(|part| match part {
                    ContentPart::Text(text) => Some(text.as_str()),
                    ContentPart::File(_) => None,
                }),
                Message::Assistant(_) | Message::Tool(_) => None,
            });
        last.unwrap_or_default()
    }

    /// The results of all calls in the conversation.
    pub fn results(&self) -> Vec<&CallResult> {
        let results = self
            .request
            .messages
            .iter()
            .filter_map(|message| match message {
                Message::Tool(result) => Some(result),
                Message::User(_) | Message::Parts(_) | Message::Assistant(_) => None,
            });
        results.collect()
    }

    /// The key, from the header that its wire uses.
    pub fn key(&self) -> Option<&str> {
        let header = |name: &str| self.headers.get(name).map(String::as_str);
        match self.wire {
            Wire::OpenAi | Wire::OpenAiResponses => {
                header("authorization")?.strip_prefix("Bearer ")
            }
            Wire::Anthropic => header("x-api-key"),
            Wire::Gemini => header("x-goog-api-key"),
        }
    }

    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// The tokens of the input: one for four bytes of the body.
    pub fn tokens(&self) -> u64 {
        self.body.len().div_ceil(4) as u64
    }
}

/// A way in which a provider fails or deviates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProviderFault {
    /// 429, with a pause of so many seconds.
    Limited(u64),
    /// 503 or 529.
    Overloaded,
    /// 429 or 400 for an empty account.
    OutOfMoney,
    /// 400 for a conversation that is too long.
    ContextFull,
    /// This status, with an error that has this message.
    Status(u16, String),
    /// 307 to this URL.
    Redirect(String),
    /// The connection closes without a response.
    HangUp,
    /// The response ends properly after the text and the calls, without the end of the answer.
    Cut,
    /// The connection closes after the text and the calls.
    Reset,
    /// An event after the text and the calls reports overload.
    OverloadedInStream,
    /// An event after the text and the calls is not JSON.
    Garbage,
    /// A whole answer, as one JSON document.
    NotStreamed,
    /// A whole answer without its usage.
    NoUsage,
    /// A whole answer whose calls all have the index 0 (`openai`).
    SameIndex,
    /// A whole answer whose calls have neither id nor index (`openai`).
    NoIds,
    /// A whole answer whose arguments are objects in place of strings (`openai`).
    ObjectArguments,
    /// A whole answer with calls and the finish reason `stop` (`openai`).
    StopWithCalls,
    /// A whole answer with `[DONE]` and without a finish reason (`openai`).
    NoFinishReason,
    /// A whole answer with a finish reason and without `[DONE]` (`openai`).
    NoDone,
}

/// Holds answers back until it is released, once and for all.
#[derive(Clone, Debug, Default)]
pub struct Hold(watch::Sender<bool>);

impl Hold {
    /// Lets the answers continue.
    pub fn release(&self) {
        self.0.send_replace(true);
    }

    pub(super) async fn released(&self) {
        drop(self.0.subscribe().wait_for(|released| *released).await);
    }
}

/// What the fake provider responds.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Scripted {
    pub(super) pieces: Vec<String>,
    pub(super) calls: Vec<(String, String)>,
    pub(super) reasoning: Option<String>,
    /// What the provider binds that reasoning to.
    pub(super) binding: String,
    pub(super) usage: Option<TokenUsage>,
    pub(super) cache_write: u64,
    pub(super) stop: StopReason,
    pub(super) fault: Option<ProviderFault>,
    pub(super) delay: Duration,
    pub(super) holds: Vec<(usize, Hold)>,
}

impl Scripted {
    /// An answer with this text.
    pub fn text(text: impl Display) -> Self {
        Self::pieces([text])
    }

    /// An answer whose text arrives in these pieces.
    pub fn pieces(pieces: impl IntoIterator<Item = impl Display>) -> Self {
        Self {
            pieces: pieces.into_iter().map(|piece| piece.to_string()).collect(),
            ..Self::default()
        }
    }

    /// An answer with one call. The arguments are JSON, or any string for malformed ones.
    pub fn call(name: &str, arguments: impl Display) -> Self {
        Self::default().and_call(name, arguments)
    }

    /// A failure without any text.
    pub fn fault(fault: ProviderFault) -> Self {
        Self::default().with_fault(fault)
    }

    /// Adds a call.
    pub fn and_call(mut self, name: &str, arguments: impl Display) -> Self {
        self.calls.push((name.to_owned(), arguments.to_string()));
        self
    }

    /// Adds signed reasoning, which must come back if the answer has calls.
    pub fn reasoning(mut self, text: &str) -> Self {
        self.reasoning = Some(text.to_owned());
        self
    }

    /// Sets the usage; by default four bytes are a token, and the output stays within its limit.
    pub fn usage(mut self, usage: TokenUsage) -> Self {
        self.usage = Some(usage);
        self
    }

    /// Sets the usage, without cache and reasoning.
    pub fn tokens(self, input: u64, output: u64) -> Self {
        self.usage(TokenUsage {
            input,
            output,
            ..TokenUsage::default()
        })
    }

    /// Sets how many tokens of the input are written to the cache. The wire `gemini` has no place for that.
    pub fn cache_write(mut self, tokens: u64) -> Self {
        self.cache_write = tokens;
        self
    }

    /// Sets why the answer ends.
    pub fn stop(mut self, stop: StopReason) -> Self {
        self.stop = stop;
        self
    }

    /// Makes the answer fail or deviate.
    pub fn with_fault(mut self, fault: ProviderFault) -> Self {
        self.fault = Some(fault);
        self
    }

    /// Waits before the response.
    pub fn delayed(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Sends nothing until the hold is released.
    pub fn held(self, hold: &Hold) -> Self {
        self.held_after(0, hold)
    }

    /// Stalls after so many pieces of text until the hold is released.
    pub fn held_after(mut self, pieces: usize, hold: &Hold) -> Self {
        self.holds.push((pieces, hold.clone()));
        self
    }

    pub(super) fn has(&self, fault: &ProviderFault) -> bool {
        self.fault.as_ref() == Some(fault)
    }
}
