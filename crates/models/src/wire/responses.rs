//! OpenAI Responses, without state at the provider: each request has the whole conversation.

use crane_core::model::{Message, ModelFailure, ModelRequest, StopReason, TokenUsage};
use serde_json::{Value, json};

use super::draft::{Draft, count, grow, list, output_within, string, text_of};
use super::files;
use crate::parts::{Extra, Part, filled, pick, split, with};
use crate::provider::{Provider, Wire};
use crate::{failure, schema};

pub(super) fn body(provider: &Provider, request: &ModelRequest) -> Value {
    let source = provider.source();
    let input = request.messages.iter().flat_map(|message| match message {
        Message::User(text) => vec![json!({"role": "user", "content": filled(text)})],
        Message::Parts(parts) => {
            vec![json!({"role": "user", "content": files::parts(Wire::OpenAiResponses, parts)})]
        }
        Message::Assistant(reply) => {
            let mut parts = split(reply, &source);
            // Reasoning without the item that follows it is refused.
            while parts
                .pop_if(|part| matches!(part, Part::Other(_)))
                .is_some()
            {}
            parts.into_iter().map(item).collect()
        }
        Message::Tool(result) => {
            let (text, images) = files::result(Wire::OpenAiResponses, result);
            let output = match images.is_empty() {
                true => text.into(),
                false => files::behind_text(Wire::OpenAiResponses, &text, images),
            };
            vec![json!({"type": "function_call_output", "call_id": result.id, "output": output})]
        }
    });
    let mut body = json!({
        "model": provider.model,
        "stream": true,
        "store": false,
        "include": ["reasoning.encrypted_content"],
    });
    let format = request
        .schema
        .as_ref()
        .filter(|schema| schema["type"] == "object");
    if let Some(text) = schema::instructions(request, format.is_some()) {
        body["instructions"] = text.into();
    }
    if !request.tools.is_empty() {
        let tools = request.tools.iter().map(|tool| {
            json!({
                "type": "function",
                "name": tool.name,
                "description": tool.description,
                "parameters": schema::parameters(&tool.schema),
                // The default would make optional arguments required.
                "strict": false,
            })
        });
        body["tools"] = tools.collect();
    }
    body["input"] = input.collect();
    if request.forbids_calls && !request.tools.is_empty() {
        body["tool_choice"] = "none".into();
    }
    if let Some(format) = format {
        body["text"]["format"] = schema::openai_format(format);
        body["text"]["format"]["type"] = "json_schema".into();
    }
    body["max_output_tokens"] = request.max_output.into();
    body
}

fn item(part: Part) -> Value {
    match part {
        Part::Text(text, extra) => {
            let content = json!([{"type": "output_text", "text": text, "annotations": []}]);
            with(
                json!({"type": "message", "role": "assistant", "content": content}),
                extra,
            )
        }
        Part::Call(call, extra) => with(
            json!({"type": "function_call", "call_id": call.id, "name": call.name, "arguments": call.arguments}),
            extra,
        ),
        Part::Other(item) => item,
    }
}

pub(super) fn read(draft: &mut Draft, event: &Value) -> Result<(), ModelFailure> {
    let (place, delta, item) = (
        &event["output_index"],
        string(&event["delta"]),
        &event["item"],
    );
    match string(&event["type"]) {
        "response.output_text.delta" | "response.refusal.delta" => draft.text.push_str(delta),
        "response.function_call_arguments.delta" => grow(draft.item(place), "arguments", delta),
        "response.output_item.added" => {
            draft.put(place, item.clone());
            draft.notes["is_open"] = true.into();
        }
        "response.output_item.done" => match draft.notes["is_open"].take() == true {
            true => *draft.item(place) = item.clone(),
            false => draft.put(place, item.clone()),
        },
        "response.completed" | "response.incomplete" => end(draft, &event["response"]),
        "response.failed" => return Err(failure::of_event(&event["response"]["error"])),
        "error" => return Err(failure::of_event(event)),
        "" if matches!(
            string(&event["status"]),
            "failed" | "cancelled" | "queued" | "in_progress"
        ) =>
        {
            return Err(failure::of_event(event));
        }
        "" if event["output"].is_array() => end(draft, event),
        _ => {}
    }
    Ok(())
}

fn end(draft: &mut Draft, response: &Value) {
    let output = list(&response["output"]);
    if output.len() >= draft.items.len() {
        // Reasoning may be whole only in the event that ended it.
        let streamed = std::mem::take(&mut draft.items);
        for (place, item) in (0..).zip(output) {
            let whole = streamed.get(&place).filter(|known| {
                known["id"] == item["id"] && !string(&known["encrypted_content"]).is_empty()
            });
            draft.items.insert(place, whole.unwrap_or(item).clone());
        }
    }
    draft.identify(&response["id"], &response["model"]);
    let usage = &response["usage"];
    draft.receipt.cache_write = count(&usage["input_tokens_details"]["cache_write_tokens"]);
    // The tokens of the tool that draws images are not part of `usage`.
    let images = read_usage(&response["tool_usage"]["image_gen"]).unwrap_or_default();
    draft.usage = read_usage(usage).map(|own| own.plus(images));
    let refuses = draft
        .items
        .values()
        .flat_map(|item| list(&item["content"]))
        .any(|part| part["type"] == "refusal");
    draft.stop = Some(match string(&response["incomplete_details"]["reason"]) {
        reason if refuses || reason == "content_filter" => StopReason::Refusal,
        "" if response["status"] != "incomplete" => StopReason::End,
        _ => StopReason::Length,
    });
    draft.is_over = true;
}

fn read_usage(usage: &Value) -> Option<TokenUsage> {
    let input = usage["input_tokens"].as_u64()?;
    let cached = count(&usage["input_tokens_details"]["cached_tokens"]);
    Some(TokenUsage {
        input,
        cached: cached.max(count(&usage["cached_tokens"])),
        output: output_within(
            &usage["total_tokens"],
            input,
            count(&usage["output_tokens"]),
        ),
        reasoning: count(&usage["output_tokens_details"]["reasoning_tokens"]),
    })
}

pub(super) fn parts(draft: &Draft) -> Vec<Part> {
    // The ids tie items to the reasoning before them.
    let has_reasoning = draft.items.values().any(|item| item["type"] == "reasoning");
    let kept: &[&str] = if has_reasoning {
        &["id", "status", "phase"]
    } else {
        &["phase"]
    };
    let parts = draft
        .items
        .values()
        .filter_map(|item| match string(&item["type"]) {
            "message" => Some(Part::Text(text_of(&item["content"]), pick(item, kept))),
            "function_call" => Some(Part::call(
                &item["name"],
                &item["arguments"],
                pick(item, kept),
            )),
            "" => None,
            _ => Some(Part::Other(item.clone())),
        });
    let mut parts: Vec<Part> = parts.collect();
    let has_text = parts
        .iter()
        .any(|part| matches!(part, Part::Text(text, _) if !text.is_empty()));
    if !has_text && !draft.text.is_empty() {
        parts.insert(0, Part::Text(draft.text.clone(), Extra::new()));
    }
    parts
}
