//! The model proxy's knowledge of the providers' request formats (*wires*). Nothing is translated: a request goes to a
//! provider of its own wire, and the caller gets that provider's bytes.
//!
//! ```text
//!   request ── route ── canonical, times ──> digest, by which the run matches and reserves
//!      └── edits ──> client::forward ──> frames ── answer ──> pieces for the caller, and the usage
//!   request that repeats an earlier one ── prefix ──> the same, from only what it adds
//!   stored request, answer ── blocks ──> conversation
//!   a new and a stored request ── prompts ──> what an edit may change
//! ```

pub(crate) mod answer;
pub(crate) mod api;
mod blocks;
mod canonical;
mod conversation;
mod digest;
pub(crate) mod edits;
mod ids;
mod interactions;
pub(crate) mod media;
mod packing;
mod prefix;
mod prompts;
pub(crate) mod route;
mod spelling;
mod times;

use crane_actors::proxy::{Continued, ParsedRequest, ProxyRequest, Wires};
use crane_core::model::{Conversation, Grounded, Reply};
use crane_core::proxy::{Exchange, StoredAnswer};
use serde_json::Value;

use api::Api;
use digest::Messages;
use prefix::KnownPrefix;
#[doc(hidden)]
pub use route::announced;
use route::{Kind, Route};
pub use route::{error_body, error_event, family, is_route, passes, passing_query};

/// The wires of the providers, for the runtime.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProviderWires;

impl Wires for ProviderWires {
    fn parse(&self, request: ProxyRequest) -> Result<ParsedRequest, String> {
        Route::required(&request.path)?;
        let json = read_body(&request.body)?;
        parsed(request, json, Messages::default())
    }

    fn parse_first(&self, request: ProxyRequest) -> Result<Continued, String> {
        KnownPrefix::default().read(request)
    }

    fn pack(&self, status: u16, content_type: &str, body: &[u8]) -> StoredAnswer {
        packing::pack(status, content_type, body)
    }

    fn unpack(&self, answer: &StoredAnswer) -> Option<Vec<u8>> {
        packing::unpack(answer)
    }

    fn conversation(&self, exchanges: &[Exchange]) -> Conversation {
        conversation::of(exchanges)
    }

    fn reply(&self, route: &str, answer: &StoredAnswer) -> Option<Reply> {
        conversation::reply(&Route::of(route.split('?').next()?)?, answer)
    }

    fn reply_with_grounds(&self, route: &str, answer: &StoredAnswer) -> Option<Reply> {
        Some(self.reply_for_chat(route, answer)?.into_released_reply())
    }

    fn reply_for_chat(&self, route: &str, answer: &StoredAnswer) -> Option<Grounded<Reply>> {
        conversation::grounded_reply(&Route::of(route.split('?').next()?)?, answer)
    }
}

/// Builds the parsed request. Its messages are those already in `read`, followed by those in `json`.
fn parsed(request: ProxyRequest, json: Value, read: Messages) -> Result<ParsedRequest, String> {
    let route = Route::required(&request.path)?;
    if route.api == Api::Interactions && !json["agent"].is_null() {
        return Err("agent is not supported; name a model, or send the request to the provider itself in a step".to_owned());
    }
    let named = route.model.or(json["model"].as_str());
    let model = named
        .filter(|name| (1..=crane_core::limits::MODEL_NAME_BYTES).contains(&name.len()))
        .ok_or("missing or invalid model; name the model or the entry of [models] in a string")?
        .to_owned();
    let digest = match route.kind {
        Kind::TokenCount => None,
        Kind::Answer | Kind::Compaction | Kind::Embeddings => {
            Some(digest::of(&route, &request, &model, &json, read)?)
        }
    };
    Ok(ParsedRequest {
        request,
        json,
        model,
        digest,
        earlier_messages: Vec::new(),
    })
}

fn read_body(body: &[u8]) -> Result<Value, String> {
    let text = str::from_utf8(body)
        .map_err(|_| "the body is not text in UTF-8; send JSON without compression")?;
    let json: Value = crane_core::json::parse(text)
        .map_err(|error| format!("the body is not valid JSON: {error}"))?;
    if !json.is_object() {
        let kind = crane_core::json::kind(&json);
        return Err(format!("the body must be a JSON object, got {kind}"));
    }
    // The provider would go on working, and charging, after the response that settles the call.
    if !matches!(json["background"], Value::Null | Value::Bool(false)) {
        return Err("background is not supported; leave it out, since Crane finishes a request even if its caller goes away".to_owned());
    }
    Ok(json)
}
