//! OpenAI Chat Completions, and the servers that imitate it more or less.

use std::borrow::Cow;
use std::collections::HashMap;

use crane_core::model::{Message, ModelFailure, ModelRequest, StopReason, TokenUsage};
use serde_json::{Value, json};

use super::draft::{Draft, count, grow, list, output_within, string, text_of};
use super::files;
use crate::parts::{Extra, Part, filled, pick, split, with};
use crate::provider::{Provider, Wire};
use crate::{failure, schema};

/// Where servers put reasoning. Some refuse a turn with calls that comes back without it.
const REASONING: [&str; 3] = ["reasoning_content", "reasoning", "reasoning_details"];
/// The key under which the opaque parts keep reasoning that came at the start of the text. It is sent back in that
/// position.
const THINK: &str = "think";

/// The ids of a conversation's calls as nine letters and digits, the only form that Mistral takes. They are
/// numbered in their order, so that they stay the same while the conversation grows.
#[derive(Default)]
struct CallIds(HashMap<String, usize>);

impl CallIds {
    fn of(&mut self, id: &str) -> String {
        let next = self.0.len() + 1;
        format!("c{:08}", self.0.entry(id.to_owned()).or_insert(next))
    }
}

pub(super) fn body(provider: &Provider, request: &ModelRequest) -> Value {
    // A result can only be text on this wire.
    let mut moved = Cow::Borrowed(request);
    if files::of_results(request).next().is_some() {
        files::move_behind_results(moved.to_mut());
    }
    let request = &*moved;
    let (source, is_openai) = (provider.source(), provider.is_openai());
    // Other servers enforce a schema with a grammar, which leaves no way to call a tool.
    let format = request.schema.as_ref().filter(|schema| match is_openai {
        true => schema["type"] == "object",
        false => request.tools.is_empty(),
    });
    let system = schema::instructions(request, format.is_some())
        .map(|text| json!({"role": "system", "content": text}));
    let mut ids = CallIds::default();
    let messages = request.messages.iter().map(|message| match message {
        Message::User(text) => json!({"role": "user", "content": filled(text)}),
        Message::Parts(parts) => {
            json!({"role": "user", "content": files::parts(Wire::OpenAi, parts)})
        }
        Message::Assistant(reply) => assistant(split(reply, &source), &mut ids),
        Message::Tool(result) => {
            json!({"role": "tool", "tool_call_id": ids.of(&result.id), "content": result.text})
        }
    });
    let mut body =
        json!({"model": provider.model, "stream": true, "stream_options": {"include_usage": true}});
    if !request.tools.is_empty() {
        let tools = request.tools.iter().map(|tool| {
            let parameters = schema::parameters(&tool.schema);
            let function = json!({"name": tool.name, "description": tool.description, "parameters": parameters});
            json!({"type": "function", "function": function})
        });
        body["tools"] = tools.collect();
    }
    body["messages"] = system.into_iter().chain(messages).collect();
    if request.forbids_calls && !request.tools.is_empty() {
        body["tool_choice"] = "none".into();
    }
    if let Some(format) = format {
        body["response_format"] =
            json!({"type": "json_schema", "json_schema": schema::openai_format(format)});
    }
    let limit = if is_openai {
        "max_completion_tokens"
    } else {
        "max_tokens"
    };
    body[limit] = request.max_output.into();
    body
}

fn assistant(parts: Vec<Part>, ids: &mut CallIds) -> Value {
    let mut message = json!({"role": "assistant", "content": null});
    let mut calls = Vec::new();
    for part in parts {
        match part {
            Part::Text(text, _) => grow(&mut message, "content", &text),
            Part::Call(call, extra) => {
                let function = json!({"name": call.name, "arguments": call.arguments});
                calls.push(with(
                    json!({"id": ids.of(&call.id), "type": "function", "function": function}),
                    extra,
                ));
            }
            Part::Other(reasoning) => {
                if let Some(block) = reasoning[THINK].as_str() {
                    grow(&mut message, "content", block);
                }
                message = with(message, pick(&reasoning, &REASONING));
            }
        }
    }
    if !calls.is_empty() {
        message["tool_calls"] = calls.into();
    }
    message
}

pub(super) fn read(draft: &mut Draft, chunk: &Value) -> Result<(), ModelFailure> {
    draft.identify(&chunk["id"], &chunk["model"]);
    // Groq reports the usage in a field of its own if the request has no `stream_options`.
    add_usage(draft, &chunk["x_groq"]["usage"]);
    add_usage(draft, &chunk["usage"]);
    let choice = &chunk["choices"][0];
    let is_whole = choice["delta"].is_null() && choice["message"].is_object();
    let delta = &choice[if is_whole { "message" } else { "delta" }];
    draft
        .think
        .push(&text_of(&delta["content"]), &mut draft.text);
    draft.text.push_str(string(&delta["refusal"]));
    for field in REASONING.into_iter().chain(["refusal"]) {
        if !string(&delta[field]).is_empty() {
            grow(&mut draft.notes, field, string(&delta[field]));
        }
    }
    for detail in list(&delta["reasoning_details"]) {
        add_detail(&mut draft.notes["reasoning_details"], detail);
    }
    for piece in list(&delta["tool_calls"]) {
        add_call(draft, piece, is_whole);
        draft.check_size()?;
    }
    draft.stop = match string(&choice["finish_reason"]) {
        "" if !is_whole => draft.stop,
        "error" | "abort" | "insufficient_system_resource" => {
            return Err(failure::of_event(
                choice.get("error").unwrap_or(&choice["finish_reason"]),
            ));
        }
        "length" => Some(StopReason::Length),
        "content_filter" => Some(StopReason::Refusal),
        _ if draft.notes["refusal"].is_string() => Some(StopReason::Refusal),
        _ => Some(StopReason::End),
    };
    Ok(())
}

fn add_usage(draft: &mut Draft, usage: &Value) {
    let Some(input) = usage["prompt_tokens"].as_u64() else {
        return;
    };
    let details = &usage["prompt_tokens_details"];
    // The fields of OpenAI, Mistral, Moonshot and DeepSeek.
    let cached = [
        &details["cached_tokens"],
        &usage["num_cached_tokens"],
        &usage["cached_tokens"],
        &usage["prompt_cache_hit_tokens"],
    ];
    let output = count(&usage["completion_tokens"]);
    draft.receipt.cache_write = count(&details["cache_write_tokens"]);
    draft.usage = Some(TokenUsage {
        input,
        cached: cached.into_iter().map(count).fold(0, u64::max),
        output: output_within(&usage["total_tokens"], input, output),
        reasoning: count(&usage["completion_tokens_details"]["reasoning_tokens"]),
    });
}

/// OpenRouter streams each block of reasoning in pieces, and wants it back as one.
fn add_detail(details: &mut Value, piece: &Value) {
    let Value::Array(details) = details else {
        *details = json!([piece]);
        return;
    };
    let field = match string(&piece["type"]) {
        "reasoning.text" => "text",
        "reasoning.summary" => "summary",
        _ => return details.push(piece.clone()),
    };
    match details.last_mut() {
        Some(last) if last["type"] == piece["type"] && last["index"] == piece["index"] => {
            grow(last, field, string(&piece[field]));
            *last = with(last.take(), pick(piece, &["signature"]));
        }
        _ => details.push(piece.clone()),
    }
}

fn add_call(draft: &mut Draft, piece: &Value, is_whole: bool) {
    let (id, function) = (string(&piece["id"]), &piece["function"]);
    let name = string(&function["name"]);
    // Some servers give all calls the same index, or none; others give each piece a new id.
    let same_index = || {
        draft
            .items
            .iter()
            .rev()
            .filter(|(_, call)| piece["index"].is_null() || call["index"] == piece["index"])
    };
    let known = same_index()
        .find(|(_, call)| call["id"] == id)
        .or_else(|| same_index().next());
    let known = known.filter(|(_, call)| !is_whole && !begins_another(call, piece));
    let place = known.map_or(draft.items.len() as u64, |(place, _)| *place);
    let call = draft
        .items
        .entry(place)
        .or_insert_with(|| json!({"index": piece["index"]}));
    if !id.is_empty() {
        call["id"] = id.into();
    }
    if !name.is_empty() && call["name"] != name {
        grow(call, "name", name);
    }
    match &function["arguments"] {
        Value::Null => {}
        Value::String(text) => grow(call, "arguments", text),
        other => call["arguments"] = other.to_string().into(),
    }
    *call = with(call.take(), pick(piece, &["extra_content"]));
}

/// Whether a piece with the index of `call` is the start of another call.
fn begins_another(call: &Value, piece: &Value) -> bool {
    let (id, function) = (string(&piece["id"]), &piece["function"]);
    if string(&function["name"]).is_empty() || call["name"].is_null() {
        return false;
    }
    if !id.is_empty() && call["id"] != id {
        return true;
    }
    let has_arguments =
        function["arguments"].is_object() || !string(&function["arguments"]).trim().is_empty();
    let is_repeat = call["id"] == id && call["name"] == function["name"] && !has_arguments;
    !is_repeat && crane_core::json::parse::<Extra>(string(&call["arguments"])).is_ok()
}

pub(super) fn parts(draft: &Draft) -> Vec<Part> {
    let is_interrupted = draft.stop != Some(StopReason::End) || !draft.items.is_empty();
    let (block, held) = draft.think.held(is_interrupted);
    let mut reasoning = pick(&draft.notes, &REASONING);
    reasoning.extend((!block.is_empty()).then(|| (THINK.to_owned(), block.into())));
    let reasoning = (!reasoning.is_empty()).then(|| Part::Other(reasoning.into()));
    let text = draft.text.clone() + held;
    let text = (!text.is_empty()).then(|| Part::Text(text, Extra::new()));
    // Gemini has its signatures in `extra_content` on this wire.
    let calls = draft.items.values().map(|call| {
        Part::call(
            &call["name"],
            &call["arguments"],
            pick(call, &["extra_content"]),
        )
    });
    reasoning.into_iter().chain(text).chain(calls).collect()
}
