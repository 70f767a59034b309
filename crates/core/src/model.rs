//! Provider-independent types for the requests to a language model and its answers. A *wire* is the adapter for one
//! provider's API format.
//!
//! ```text
//!   run ── ModelCall { model, request } ──> a wire ──> provider ──> Completion { reply, usage } or ModelFailure
//! ```

pub(crate) mod attachment;
pub(crate) mod conversation;
mod fixed;
mod format;
pub(crate) mod grant;
mod grounds;
pub(crate) mod media;
pub(crate) mod part;
mod specs;
pub(crate) mod state;
pub(crate) mod task;
mod tiers;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::money::Usd;
use crate::names::named;
use crate::tool::ToolError;
pub use attachment::{Attachment, ContentPart, FileContent};
pub use conversation::{Conversation, History};
#[doc(hidden)]
pub use conversation::{SMALL_TOKEN_BYTES, arguments, for_wire, stub};
pub use fixed::FixedArguments;
#[doc(hidden)]
pub use grounds::Grounded;
pub use grounds::{Grounds, Source};
pub use specs::tool_specs;
pub use task::EarlierStep;
#[doc(hidden)]
pub use task::json_answer;
pub use tiers::{PriceTier, TieredPrice};

/// The tool that gets one answer from a model.
pub const LLM: &str = "llm";
/// The tool that lets a model call tools until it has an answer.
pub const AGENT: &str = "agent";

/// The name of the `[models]` entry that serves a call's model. If the entry accepts any model, `name` has the form
/// `MODEL via ENTRY`.
pub fn entry_of(name: &str) -> &str {
    name.rsplit_once(" via ").map_or(name, |(_, entry)| entry)
}

/// What runs need to know about a configured model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelSpec {
    /// Tokens of input and output that fit into one call, if configured.
    pub context: Option<u64>,
    /// Most tokens of one answer, if configured.
    pub max_output: Option<u64>,
    /// The model's base price, if configured. [`TieredPrice`] also has the rates for requests with a large input (its
    /// *tiers*).
    pub price: Option<Price>,
}

impl ModelSpec {
    /// Most tokens that a request with so much input may ask for: some servers refuse more than the context has left.
    #[doc(hidden)]
    pub fn room_for_output(&self, input: u64) -> u64 {
        let left = |context: u64| context.saturating_sub(input).max(context.div_ceil(4));
        self.context.map_or(u64::MAX, left)
    }
}

/// The models of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Models {
    /// By the name that plans use.
    pub specs: BTreeMap<Arc<str>, ModelSpec>,
    /// The models of a step that names none, in the order of failover.
    pub default: Vec<Arc<str>>,
}

impl Models {
    /// The model that a step gets for this name: the one configured under it, or else the catch-all model (*stand-in*)
    /// that only the node of a testing kit has.
    pub(crate) fn spec(&self, name: &str) -> Option<&ModelSpec> {
        self.specs.get(name).or_else(|| self.stand_in())
    }
}

/// The price of a million tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Price {
    /// Of input that is not in the provider's cache.
    pub input: Usd,
    /// Of input that is.
    pub cached: Usd,
    /// Of output, reasoning included.
    pub output: Usd,
    /// Of input that is written to the cache; `None` if it costs as much as other input.
    #[serde(default)]
    pub cache_write: Option<Usd>,
}

impl Price {
    /// What these tokens cost if none is written to the cache, rounded up.
    pub fn of(&self, usage: &TokenUsage) -> Usd {
        self.with_writes(usage, 0)
    }

    /// What an answer costs, if its usage is known.
    pub fn of_answer(&self, answer: &Completion) -> Option<Usd> {
        Some(self.with_writes(&answer.usage?, answer.receipt.cache_write))
    }

    /// The most that a call with this estimate costs: any of its input may be written to the cache.
    pub fn at_most(&self, estimate: &TokenUsage) -> Usd {
        self.of(estimate)
            .max(self.with_writes(estimate, estimate.input))
    }

    fn with_writes(&self, usage: &TokenUsage, written: u64) -> Usd {
        let cached = usage.cached.min(usage.input);
        let written = written.min(usage.input - cached);
        let parts = [
            (usage.input - cached - written, self.input),
            (written, self.cache_write.unwrap_or(self.input)),
            (cached, self.cached),
            (usage.output, self.output),
        ];
        let costs = parts.map(|(tokens, price)| u128::from(tokens) * u128::from(price.0));
        let sum = costs.into_iter().fold(0, u128::saturating_add);
        Usd(u64::try_from(sum.div_ceil(1_000_000)).unwrap_or(u64::MAX))
    }
}

/// The tokens of a call, as its provider reports them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenUsage {
    /// All input, cached or not.
    pub input: u64,
    /// The part of the input that came from the provider's cache.
    pub cached: u64,
    /// All output, reasoning included.
    pub output: u64,
    /// The part of the output that is reasoning.
    pub reasoning: u64,
}

impl TokenUsage {
    /// Input and output together.
    pub fn total(&self) -> u64 {
        self.input.saturating_add(self.output)
    }

    /// The tokens of both.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            input: self.input.saturating_add(other.input),
            cached: self.cached.saturating_add(other.cached),
            output: self.output.saturating_add(other.output),
            reasoning: self.reasoning.saturating_add(other.reasoning),
        }
    }
}

/// One request to one model.
#[derive(Clone, Debug, PartialEq)]
pub struct ModelCall {
    /// The name of the model in the configuration.
    pub model: Arc<str>,
    /// What it is asked.
    pub request: ModelRequest,
    /// The estimated input and the longest output; the run has reserved them.
    pub estimate: TokenUsage,
    /// Whether another model can take the call at once, so that it does not wait for an open breaker or a pause.
    pub has_fallback: bool,
}

/// What a model is asked.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ModelRequest {
    /// The system prompt.
    pub instructions: Option<String>,
    /// The conversation. The results of an answer's calls follow it at once, one for each call and in their order.
    pub messages: Vec<Message>,
    /// The tools, sorted by name.
    pub tools: Vec<ToolOffer>,
    /// Whether the model must answer without calling one of them.
    pub forbids_calls: bool,
    /// JSON Schema of the answer, with its members in the user's order.
    pub schema: Option<Value>,
    /// Most tokens of the answer.
    pub max_output: u64,
    /// How random the answer is, from 0 to 2; `None` leaves it to the provider.
    pub temperature: Option<f64>,
    /// How much the model thinks before it answers; `None` leaves it to the provider.
    pub reasoning: Option<Reasoning>,
}

/// How much a model thinks before it answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reasoning {
    /// Not at all, or as little as it can.
    Off,
    /// Briefly.
    Low,
    /// Moderately.
    Medium,
    /// At length.
    High,
}

impl Reasoning {
    /// All levels.
    pub const ALL: [Self; 4] = [Self::Off, Self::Low, Self::Medium, Self::High];

    /// The level as users write it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
        }
    }

    /// The level in tokens, for providers that take a number. They are part of [`ModelRequest::max_output`], which a
    /// budget or the step may have made smaller than this.
    pub fn tokens(self) -> u64 {
        match self {
            Self::Off => 0,
            Self::Low => 2_048,
            Self::Medium => 8_192,
            Self::High => 16_384,
        }
    }
}

named!(Reasoning);

/// A tool as a model sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct ToolOffer {
    /// Matches `[A-Za-z0-9_-]{1,64}`.
    pub name: String,
    /// What it does.
    pub description: String,
    /// JSON Schema of its arguments.
    pub schema: Value,
}

/// A message of a conversation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// Of a person or a plan.
    User(String),
    /// Of the model.
    Assistant(Reply),
    /// The result of a call.
    Tool(CallResult),
    /// Of a person or a plan, with at least one file.
    Parts(Vec<ContentPart>),
}

/// An answer of a model. It is the output of an agent's model step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reply {
    /// All of its text, without reasoning.
    pub text: String,
    /// The tools that it calls.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<ToolCall>,
    /// What only its provider understands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opaque: Option<Opaque>,
}

/// Reasoning and signatures of an answer, and their places between its text and calls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Opaque {
    /// Identifies the wire, provider and model that produced the parts. They are never sent to any other.
    pub source: String,
    /// In the form of the wire.
    pub parts: Value,
}

/// A model's call of a tool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ToolCall {
    /// Given by the run from the place of the call; empty in an answer that has just arrived.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The name of the tool.
    pub name: String,
    /// As the model wrote them; in a request always a JSON object.
    pub arguments: String,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallResult {
    /// As [`ToolCall::id`].
    pub id: String,
    /// As [`ToolCall::name`].
    pub name: String,
    /// The output, or the error.
    pub text: String,
    /// Whether the call has failed.
    pub is_error: bool,
    /// The images in the output, to which the text refers by their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<Attachment>,
}

/// A whole answer, and what it took.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Completion {
    /// The answer.
    pub reply: Reply,
    /// Why it ends.
    pub stop: StopReason,
    /// `None` if the provider has not reported it.
    pub usage: Option<TokenUsage>,
    /// What else the provider reports.
    pub receipt: Receipt,
}

/// What a provider reports of an answer beside its usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    /// Its id for the response.
    pub id: Option<String>,
    /// Its name for the model that has answered, often with a version.
    pub model: Option<String>,
    /// The part of the input that it has written to its cache.
    pub cache_write: u64,
}

/// Why an answer ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StopReason {
    /// It is complete, with or without calls.
    #[default]
    End,
    /// It has reached the limit of the output.
    Length,
    /// The model or a filter of its provider refuses to answer.
    Refusal,
}

impl StopReason {
    /// All reasons.
    pub const ALL: [Self; 3] = [Self::End, Self::Length, Self::Refusal];

    /// The reason as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::End => "end",
            Self::Length => "length",
            Self::Refusal => "refusal",
        }
    }
}

named!(StopReason, or StopReason::End);

/// Why a call of a model has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelFailure {
    /// Its kind is `RateLimited`, `Transient` (overloaded or unreachable), `OutOfMoney`, `ContextFull`, `Permanent`
    /// (refused), `Disconnected` or `Timeout` (broken), `InvalidAnswer` (the provider has found a mistake of the
    /// model), `Unavailable` (not called: breaker or pause) or `Budget` (not called: the budget of a label).
    pub error: ToolError,
    /// Whether the provider may charge for the call. This is false only if it refused the request, or certainly never
    /// received it.
    pub is_billed: bool,
}
