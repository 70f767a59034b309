//! The language models of a node.

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::tool::{Breaker, LastError};

/// A configured model with the state of its breaker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LanguageModel {
    /// The name that plans use.
    pub name: String,
    /// The format of requests: `openai`, `openai-responses`, `anthropic` or `gemini`.
    pub wire: String,
    /// The provider's URL.
    pub url: String,
    /// The provider's name for the model.
    pub model: String,
    /// Whether steps that name no model use it.
    pub default: bool,
    /// Tokens that fit into one call.
    pub context: Option<u64>,
    /// Most tokens of one answer.
    pub max_output: Option<u64>,
    /// What it costs below the first tier of its price.
    pub price: Option<ModelPrice>,
    /// Most requests of this node in any minute.
    pub requests_per_minute: Option<u64>,
    /// Most tokens of this node in any minute.
    pub tokens_per_minute: Option<u64>,
    /// Its circuit breaker on this node.
    pub breaker: Breaker,
    /// The end of the pause that its provider has asked this node for (429).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub paused_until: Option<Timestamp>,
    /// Calls in progress.
    pub running: usize,
    /// Calls that wait for a free place, the rate or the breaker.
    pub waiting: usize,
    /// Its last failure.
    pub last_error: Option<LastError>,
}

/// A configured model with the tiers of its price.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PricedModel {
    /// The model and its state.
    #[serde(flatten)]
    pub model: LanguageModel,
    /// The rates that replace `price` for large requests, in ascending order.
    #[serde(default)]
    pub price_tiers: Vec<ModelPriceTier>,
}

impl PricedModel {
    /// A model with these tiers.
    pub fn new(model: LanguageModel, price_tiers: Vec<ModelPriceTier>) -> Self {
        Self { model, price_tiers }
    }
}

/// The rates of the requests whose input exceeds a size.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ModelPriceTier {
    /// A request is in this tier if it has more tokens of input than this, cached ones included.
    pub above: u64,
    /// The rates for all tokens of such a request.
    pub price: ModelPrice,
}

impl ModelPriceTier {
    /// The tier of the requests with more than `above` tokens of input.
    pub fn new(above: u64, price: ModelPrice) -> Self {
        Self { above, price }
    }
}

/// US dollars for a million tokens.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ModelPrice {
    /// Of input that is not in the provider's cache.
    pub input: f64,
    /// Of input that is.
    pub cached: f64,
    /// Of output, reasoning included.
    pub output: f64,
    /// Of input that is written to the cache, if that has a price of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_write: Option<f64>,
}

/// What a model is asked when it is tried.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ModelPrompt {
    /// The question; by default a request for a greeting.
    pub prompt: Option<String>,
}

/// The outcome of a try of a model.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ModelTrial {
    /// Whether the model has answered.
    pub success: bool,
    /// The answer.
    pub text: Option<String>,
    /// Why the answer ends: `end`, `length` or `refusal`.
    pub stop: Option<String>,
    /// The tokens, if the provider has reported them.
    pub usage: Option<ModelTokens>,
    /// What they cost, if the model has a price.
    pub cost_usd: Option<f64>,
    /// Why the call failed.
    pub error: Option<String>,
    /// Time of the request.
    pub duration_ms: f64,
}

/// The tokens of a call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ModelTokens {
    /// All input.
    pub input: u64,
    /// The part of the input that came from the provider's cache.
    pub cached: u64,
    /// All output.
    pub output: u64,
    /// The part of the output that is reasoning.
    pub reasoning: u64,
}
