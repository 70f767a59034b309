//! Anthropic Messages.

use crane_core::model::{Message, ModelFailure, ModelRequest, StopReason, TokenUsage};
use crane_core::tool::ErrorKind;
use serde_json::{Value, json};

use super::draft::{Draft, add_turn, count, grow, list, string};
use super::files;
use crate::parts::{Extra, Part, arguments, filled, split};
use crate::provider::{Provider, Wire};
use crate::{failure, schema};

pub(super) fn body(provider: &Provider, request: &ModelRequest) -> Value {
    let source = provider.source();
    let mut messages = Vec::new();
    for message in &request.messages {
        let (role, blocks) = match message {
            Message::User(text) => ("user", vec![json!({"type": "text", "text": filled(text)})]),
            Message::Parts(parts) => ("user", files::parts(Wire::Anthropic, parts)),
            Message::Assistant(reply) => (
                "assistant",
                split(reply, &source)
                    .into_iter()
                    .filter_map(block)
                    .collect(),
            ),
            Message::Tool(result) => {
                let (text, images) = files::result(Wire::Anthropic, result);
                let content = match images.is_empty() {
                    true => filled(&text).into(),
                    false => files::behind_text(Wire::Anthropic, &text, images),
                };
                let block = json!({
                    "type": "tool_result",
                    "tool_use_id": result.id,
                    "content": content,
                    "is_error": result.is_error,
                });
                ("user", vec![block])
            }
        };
        add_turn(&mut messages, role, "content", blocks);
    }
    let mut body = json!({"model": provider.model, "stream": true});
    let format = request
        .schema
        .as_ref()
        .and_then(|schema| schema::closed(schema, true));
    if let Some(text) = schema::instructions(request, format.is_some()) {
        body["system"] = text.into();
    }
    let has_tools = !request.tools.is_empty();
    if has_tools {
        let tools = request.tools.iter().map(|tool| {
            let schema = schema::parameters(&tool.schema);
            json!({"name": tool.name, "description": tool.description, "input_schema": schema})
        });
        body["tools"] = tools.collect();
    }
    body["messages"] = messages.into();
    // Writing the cache costs extra, and a single question never reads it.
    if has_tools || request.messages.len() > 1 {
        body["cache_control"] = json!({"type": "ephemeral"});
    }
    if has_tools && request.forbids_calls {
        body["tool_choice"] = json!({"type": "none"});
    }
    if let Some(schema) = format {
        body["output_config"] = json!({"format": {"type": "json_schema", "schema": schema}});
    }
    body["max_tokens"] = request.max_output.into();
    body
}

fn block(part: Part) -> Option<Value> {
    Some(match part {
        Part::Text(text, _) if text.trim().is_empty() => return None,
        Part::Text(text, _) => json!({"type": "text", "text": text}),
        Part::Call(call, _) => {
            json!({"type": "tool_use", "id": call.id, "name": call.name, "input": arguments(&call)})
        }
        Part::Other(block) => block,
    })
}

pub(super) fn read(draft: &mut Draft, event: &Value) -> Result<(), ModelFailure> {
    let (place, delta) = (&event["index"], &event["delta"]);
    match string(&event["type"]) {
        "message_start" => {
            let message = &event["message"];
            draft.identify(&message["id"], &message["model"]);
            add_usage(draft, &message["usage"]);
        }
        "content_block_start" => {
            draft.text.push_str(string(&event["content_block"]["text"]));
            draft.put(place, event["content_block"].clone());
        }
        "content_block_delta" => {
            draft.text.push_str(string(&delta["text"]));
            for field in ["text", "thinking", "signature", "partial_json"] {
                if !string(&delta[field]).is_empty() {
                    grow(draft.item(place), field, string(&delta[field]));
                }
            }
        }
        "message_delta" => {
            add_usage(draft, &event["usage"]);
            // The count at the start of the message is not that of its output.
            draft
                .usage
                .take_if(|usage| event["usage"].is_null() && usage.output <= 1);
            if let Some(reason) = delta["stop_reason"].as_str() {
                draft.stop = Some(stop(reason)?);
            }
        }
        "message_stop" => {
            draft.stop.get_or_insert_default();
            draft.is_over = true;
        }
        "message" | "" if event["content"].is_array() => {
            draft.identify(&event["id"], &event["model"]);
            draft.items = (0..).zip(list(&event["content"]).iter().cloned()).collect();
            add_usage(draft, &event["usage"]);
            draft.stop = Some(stop(string(&event["stop_reason"]))?);
        }
        _ => {}
    }
    Ok(())
}

fn stop(reason: &str) -> Result<StopReason, ModelFailure> {
    match reason {
        "model_context_window_exceeded" => Err(failure::billed(
            ErrorKind::ContextFull,
            "context full before the end of the answer",
        )),
        "schema_enforcement_failed" => Err(failure::slip(reason)),
        "max_tokens" => Ok(StopReason::Length),
        "refusal" => Ok(StopReason::Refusal),
        _ => Ok(StopReason::End),
    }
}

/// Counts are cumulative, and the input has three parts. Those at the top leave out a compaction, an advisor and a model
/// that has declined, which only the iterations have.
fn add_usage(draft: &mut Draft, usage: &Value) {
    let keys = [
        "input_tokens",
        "cache_creation_input_tokens",
        "cache_read_input_tokens",
        "output_tokens",
    ];
    let has_iterations = !list(&usage["iterations"]).is_empty();
    if has_iterations {
        draft.notes["iterations"] = usage["iterations"].clone();
    }
    let [plain, written, cached, output] = keys.map(|key| {
        if has_iterations || count(&usage[key]) > 0 {
            draft.notes[key] = usage[key].clone();
        }
        let [compactions, others] = [true, false].map(|is_compaction| {
            let all = list(&draft.notes["iterations"]).iter();
            let some = all.filter(|one| (one["type"] == "compaction") == is_compaction);
            some.fold(0, |sum, one| count(&one[key]).saturating_add(sum))
        });
        let answer = count(&draft.notes[key]).max(others);
        answer.saturating_add(compactions)
    });
    let input = plain.saturating_add(written).saturating_add(cached);
    let thinking = count(&usage["output_tokens_details"]["thinking_tokens"]);
    let reasoning = thinking.max(draft.usage.map_or(0, |before| before.reasoning));
    draft.receipt.cache_write = written;
    draft.usage = Some(TokenUsage {
        input,
        cached,
        output,
        reasoning,
    });
}

pub(super) fn parts(draft: &Draft) -> Vec<Part> {
    let parts = draft
        .items
        .values()
        .map(|block| match string(&block["type"]) {
            "text" | "" => Part::Text(string(&block["text"]).to_owned(), Extra::new()),
            "tool_use" => Part::call(
                &block["name"],
                block.get("partial_json").unwrap_or(&block["input"]),
                Extra::new(),
            ),
            _ => Part::Other(block.clone()),
        });
    parts.collect()
}
