//! Gemini `generateContent`.

mod arguments;

use crane_core::model::{Message, ModelFailure, ModelRequest, StopReason, TokenUsage};
use crane_core::tool::ErrorKind;
use serde_json::{Value, json};

use super::draft::{Draft, add_turn, count, grow, list, output_within, string};
use super::files;
use crate::parts::{Part, arguments, filled, pick, split, with};
use crate::provider::{Provider, Wire};
use crate::{failure, schema};

const SIGNATURE: &str = "thoughtSignature";
/// The documented signature for calls that another model has made.
pub(crate) const FOREIGN_CALL: &str = "skip_thought_signature_validator";
/// The ends of an answer that a filter has stopped.
const FILTERED: &[&str] = &[
    "SAFETY",
    "PROHIBITED_CONTENT",
    "BLOCKLIST",
    "SPII",
    "RECITATION",
    "LANGUAGE",
    "MODEL_ARMOR",
    "IMAGE_SAFETY",
    "IMAGE_PROHIBITED_CONTENT",
    "IMAGE_RECITATION",
    "ESCALATION",
    "PUP_LIMITED_DISABLED",
];

pub(super) fn body(provider: &Provider, request: &ModelRequest) -> Value {
    let source = provider.source();
    let mut contents = Vec::new();
    for message in &request.messages {
        let (role, parts) = match message {
            Message::User(text) => ("user", vec![json!({"text": filled(text)})]),
            Message::Parts(parts) => ("user", files::parts(Wire::Gemini, parts)),
            Message::Assistant(reply) => ("model", answer(split(reply, &source))),
            Message::Tool(result) => {
                let key = if result.is_error { "error" } else { "output" };
                let (text, images) = files::result(Wire::Gemini, result);
                let mut response =
                    json!({"id": result.id, "name": result.name, "response": {key: text}});
                if !images.is_empty() {
                    response["parts"] = images.into();
                }
                ("user", vec![json!({"functionResponse": response})])
            }
        };
        add_turn(&mut contents, role, "parts", parts);
    }
    let mut body = json!({});
    // Most models refuse a schema together with tools.
    let format = request.schema.as_ref().filter(|_| request.tools.is_empty());
    if let Some(text) = schema::instructions(request, format.is_some()) {
        body["systemInstruction"] = json!({"parts": [{"text": text}]});
    }
    if !request.tools.is_empty() {
        let tools = request.tools.iter().map(|tool| {
            let schema = schema::parameters(&tool.schema);
            json!({"name": tool.name, "description": tool.description, "parametersJsonSchema": schema})
        });
        body["tools"] = json!([{"functionDeclarations": tools.collect::<Value>()}]);
    }
    body["contents"] = contents.into();
    if request.forbids_calls && !request.tools.is_empty() {
        body["toolConfig"] = json!({"functionCallingConfig": {"mode": "NONE"}});
    }
    body["generationConfig"] = json!({"maxOutputTokens": request.max_output});
    if let Some(schema) = format {
        body["generationConfig"]["responseMimeType"] = "application/json".into();
        body["generationConfig"]["responseJsonSchema"] = schema.clone();
    }
    body
}

fn answer(parts: Vec<Part>) -> Vec<Value> {
    // Of parallel calls only the first has a signature.
    let is_signed = parts
        .iter()
        .any(|part| matches!(part, Part::Call(_, extra) if !extra.is_empty()));
    let parts = parts.into_iter().filter_map(|part| match part {
        Part::Text(text, extra) if text.is_empty() && extra.is_empty() => None,
        Part::Text(text, extra) => Some(with(json!({"text": text}), extra)),
        Part::Call(call, mut extra) => {
            if !is_signed {
                extra.insert(SIGNATURE.to_owned(), FOREIGN_CALL.into());
            }
            let call = json!({"id": call.id, "name": call.name, "args": arguments(&call)});
            Some(with(json!({"functionCall": call}), extra))
        }
        // Vertex AI reports steps of its own as bare signatures, and refuses them when they come back.
        Part::Other(Value::Object(part)) if part.keys().all(|name| name == SIGNATURE) => None,
        Part::Other(part) => Some(part),
    });
    parts.collect()
}

pub(super) fn read(draft: &mut Draft, chunk: &Value) -> Result<(), ModelFailure> {
    draft.identify(&chunk["responseId"], &chunk["modelVersion"]);
    let usage = &chunk["usageMetadata"];
    if let Some(prompt) = usage["promptTokenCount"].as_u64() {
        let input = prompt.saturating_add(count(&usage["toolUsePromptTokenCount"]));
        let reasoning = count(&usage["thoughtsTokenCount"]);
        let output = count(&usage["candidatesTokenCount"]).saturating_add(reasoning);
        draft.usage = Some(TokenUsage {
            input,
            cached: count(&usage["cachedContentTokenCount"]),
            output: output_within(&usage["totalTokenCount"], input, output),
            reasoning,
        });
    }
    let candidate = &chunk["candidates"][0];
    // A part with a signature must not be joined with others.
    let is_plain = |part: &Value| part["text"].is_string() && part[SIGNATURE].is_null();
    for part in list(&candidate["content"]["parts"]) {
        let text = string(&part["text"]);
        if part["thought"] != true {
            draft.text.push_str(text);
        }
        match draft.items.values_mut().next_back() {
            Some(last) if continues_call(last, part) => add_arguments(last, part)?,
            _ if is_plain(part) && text.is_empty() => {}
            Some(last)
                if is_plain(part) && is_plain(last) && last["thought"] == part["thought"] =>
            {
                grow(last, "text", text)
            }
            _ => {
                let mut new = part.clone();
                add_arguments(&mut new, part)?;
                draft.put(&Value::Null, new);
            }
        }
    }
    let reason = string(&candidate["finishReason"]);
    let ended = |kind| {
        Err(failure::billed(
            kind,
            format!("the answer ends with {reason}"),
        ))
    };
    draft.stop = match reason {
        "" if chunk["promptFeedback"]["blockReason"].is_string() => Some(StopReason::Refusal),
        "" | "FINISH_REASON_UNSPECIFIED" => draft.stop,
        "STOP" => Some(StopReason::End),
        "MAX_TOKENS" | "CONTINUATION" => Some(StopReason::Length),
        _ if FILTERED.contains(&reason) => Some(StopReason::Refusal),
        "MALFORMED_FUNCTION_CALL" | "UNEXPECTED_TOOL_CALL" | "TOO_MANY_TOOL_CALLS" => {
            return Err(failure::slip(reason));
        }
        "MISSING_THOUGHT_SIGNATURE" => return ended(ErrorKind::Permanent),
        _ => return ended(ErrorKind::Disconnected),
    };
    Ok(())
}

/// Only the first part of a streamed call has its name.
fn continues_call(last: &Value, part: &Value) -> bool {
    let [last, next] = [last, part].map(|one| &one["functionCall"]);
    last["willContinue"] == true && next.is_object() && next["name"].is_null()
}

/// Adds the pieces of arguments that a part has to its call.
fn add_arguments(call: &mut Value, part: &Value) -> Result<(), ModelFailure> {
    for piece in list(&part["functionCall"]["partialArgs"]) {
        arguments::add(&mut call["functionCall"]["args"], piece)
            .ok_or_else(|| failure::slip("an invalid path in the arguments of a call"))?;
    }
    Ok(())
}

pub(super) fn parts(draft: &Draft) -> Vec<Part> {
    let parts = draft.items.values().map(|part| {
        let extra = pick(part, &[SIGNATURE]);
        match (part.get("functionCall"), part["text"].as_str()) {
            (Some(call), _) => Part::call(&call["name"], &call["args"], extra),
            (None, Some(text)) if part["thought"] != true => Part::Text(text.to_owned(), extra),
            (None, _) => Part::Other(part.clone()),
        }
    });
    parts.collect()
}
