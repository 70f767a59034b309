//! The changes that the proxy makes to a request before forwarding it, after matching. It asks a stream to report its
//! usage, limits the answer's length, and replaces the configured model name with the provider's.

use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::api::Api;
use super::blocks::{items, messages_name};
use super::route::{Kind, Route};
use super::spelling::{member, name_in};
use crate::provider::Provider;

/// The members that Crane sets in a request.
#[derive(Debug)]
pub(crate) struct Edits {
    /// An object with the members that the caller did not write. They are adapted to the provider's learned
    /// differences.
    pub(crate) added: Value,
    /// The members that replace what the caller has written.
    replaced: Map<String, Value>,
    /// The name of the member that has the messages.
    messages: &'static str,
}

impl Edits {
    /// The edits that limit each answer to `limit` tokens, and make it report its usage.
    pub(crate) fn new(
        route: &Route<'_>,
        body: &Value,
        provider: &Provider,
        limit: Option<u64>,
    ) -> Self {
        let mut edits = Self {
            added: json!({}),
            replaced: Map::new(),
            messages: messages_name(route.api),
        };
        if route.model.is_none() && !provider.takes_any_model() {
            edits.set(body, "model", provider.model.as_str().into());
        }
        if route.kind != Kind::Answer {
            return edits;
        }
        if lacks_usage(route, body) {
            let options = with(&body["stream_options"], "include_usage", true.into());
            edits.set(body, "stream_options", options);
        }
        let is_lower = |limit: &u64| own_limit(route.api, body).is_none_or(|own| *limit < own);
        if let Some(limit) = limit.filter(is_lower) {
            edits.limit(route.api, body, provider, limit);
        }
        edits
    }

    fn set(&mut self, body: &Value, name: &str, value: Value) {
        match body[name].is_null() {
            true => self.added[name] = value,
            false => drop(self.replaced.insert(name.to_owned(), value)),
        }
    }

    fn limit(&mut self, api: Api, body: &Value, provider: &Provider, limit: u64) {
        match api {
            Api::Chat => {
                let names = ["max_tokens", "max_completion_tokens"];
                let usual = names[usize::from(provider.is_openai())];
                let is_unset = names.iter().all(|name| body[name].is_null());
                for name in names {
                    if !body[name].is_null() || (is_unset && name == usual) {
                        self.set(body, name, limit.into());
                    }
                }
            }
            Api::Responses => self.set(body, "max_output_tokens", limit.into()),
            Api::Messages => self.set(body, "max_tokens", limit.into()),
            Api::GenerateContent => {
                let name = name_in(body, "generationConfig");
                let config = &body[name];
                let limited = with(config, name_in(config, "maxOutputTokens"), limit.into());
                self.set(body, name, limited);
            }
            Api::Interactions => {
                let limited = with(
                    &body["generation_config"],
                    "max_output_tokens",
                    limit.into(),
                );
                self.set(body, "generation_config", limited);
            }
        }
    }

    /// The bytes of the request. They are written anew even without edits, so that the provider reads exactly what
    /// Crane has read, also where the caller has repeated a member. The `earlier` messages are written already.
    pub(crate) fn write(&self, body: &Value, earlier: &[Arc<[u8]>], added: &Value) -> Vec<u8> {
        let is_kept = |(name, _): &(&String, &Value)| {
            added.get(name).is_none() && !self.replaced.contains_key(*name)
        };
        let own = body.as_object().into_iter().flatten().filter(is_kept);
        let added = added.as_object().into_iter().flatten();
        let known: usize = earlier.iter().map(|part| part.len()).sum();
        let mut bytes = Vec::with_capacity(known + known / 8);
        bytes.push(b'{');
        for (place, (name, value)) in own.chain(&self.replaced).chain(added).enumerate() {
            bytes.extend((place > 0).then_some(b','));
            append(&mut bytes, name);
            bytes.push(b':');
            if name != self.messages || earlier.is_empty() {
                append(&mut bytes, value);
                continue;
            }
            bytes.push(b'[');
            earlier
                .iter()
                .for_each(|part| bytes.extend_from_slice(part));
            for message in items(value) {
                bytes.push(b',');
                append(&mut bytes, message);
            }
            bytes.push(b']');
        }
        bytes.push(b'}');
        bytes
    }
}

fn append(bytes: &mut Vec<u8>, value: &impl serde::Serialize) {
    // Nothing fails in writing a value to memory.
    let _ = serde_json::to_writer(bytes, value);
}

/// A copy of an object, or a new one in place of anything else, with this member.
fn with(object: &Value, name: &str, value: Value) -> Value {
    let mut members = object.as_object().cloned().unwrap_or_default();
    members.insert(name.to_owned(), value);
    members.into()
}

/// Whether the request is for a stream of Chat Completions without its usage. The other wires always report it.
pub(crate) fn lacks_usage(route: &Route<'_>, body: &Value) -> bool {
    route.api == Api::Chat
        && body["stream"] == true
        && body["stream_options"]["include_usage"] != true
}

/// The caller's limit of each answer, in tokens; the higher one if it has written two.
pub(crate) fn own_limit(api: Api, body: &Value) -> Option<u64> {
    let limit = match api {
        Api::Chat => whole(&body["max_tokens"]).max(whole(&body["max_completion_tokens"])),
        Api::Responses => whole(&body["max_output_tokens"]),
        Api::Messages => whole(&body["max_tokens"]),
        Api::GenerateContent => whole(member(member(body, "generationConfig"), "maxOutputTokens")),
        Api::Interactions => whole(&body["generation_config"]["max_output_tokens"]),
    };
    // Some servers take 0 or -1 for no limit.
    limit.filter(|limit| *limit > 0)
}

/// The tokens that the caller grants the model for thinking; they count toward the limit.
pub(crate) fn thinking(api: Api, body: &Value) -> u64 {
    let budget = match api {
        Api::Chat | Api::Responses | Api::Interactions => return 0,
        Api::Messages => &body["thinking"]["budget_tokens"],
        Api::GenerateContent => {
            let config = member(member(body, "generationConfig"), "thinkingConfig");
            member(config, "thinkingBudget")
        }
    };
    whole(budget).unwrap_or(0)
}

/// How many answers the model writes, each up to the limit.
pub(crate) fn answers(api: Api, body: &Value) -> u64 {
    let answers = match api {
        Api::Chat => whole(&body["n"]).max(whole(&body["best_of"])),
        Api::Responses | Api::Messages | Api::Interactions => None,
        Api::GenerateContent => whole(member(member(body, "generationConfig"), "candidateCount")),
    };
    answers.unwrap_or(1).max(1)
}

/// A count in any form that some provider takes: 2, 2.0 or "2".
fn whole(value: &Value) -> Option<u64> {
    let number = || {
        value
            .as_f64()
            .or_else(|| value.as_str()?.trim().parse().ok())
    };
    value.as_u64().or_else(|| Some(number()?.ceil() as u64))
}
