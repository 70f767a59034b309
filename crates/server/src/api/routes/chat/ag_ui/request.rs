//! Parses AG-UI's `RunAgentInput`: the user's last message, what the client already has of the answer to it (the
//! *baseline*), and the answers to interrupts. A *turn* is one run of the chat's thread, and the *receipt* in the
//! client's state names the last message that the thread received.

use crane_core::run::view::chat::run_of_id;
use crane_core::{RunId, limits};

use super::receipt::Receipt;
use crate::api::http::error::ApiError;
use crate::api::routes::chat::difference::{Baseline, Stage, digest};
use crate::api::routes::chat::member::{List, Object};
use crate::api::routes::chat::posted::{Content, Decision, Posted, PostedFile, PostedMessage};

/// The parts of a request body that the server uses.
#[derive(Debug, Default)]
pub(in crate::api::routes::chat) struct Input {
    pub(in crate::api::routes::chat) posted: Posted,
    /// What the client already has of the answer to the user's last message.
    pub(in crate::api::routes::chat) baseline: Baseline,
    /// `threadId` and `runId`.
    pub(in crate::api::routes::chat) ids: (String, String),
    /// How many messages of the user the client has.
    pub(in crate::api::routes::chat) turns: usize,
    /// Hashes of the ids of the client's latest messages, without tool results.
    pub(in crate::api::routes::chat) order: Vec<u64>,
    /// Whether the client has a reasoning message that came from a turn.
    pub(in crate::api::routes::chat) has_reasoning: bool,
    pub(super) receipt: Receipt,
}

pub(in crate::api::routes::chat) fn parse(bytes: &[u8]) -> Result<Input, ApiError> {
    let body = Object::of_body(bytes)?;
    let mut input = Input {
        ids: (echoed(&body, "threadId")?, echoed(&body, "runId")?),
        receipt: Receipt::read(&body),
        ..Input::default()
    };
    read_messages(&body.require("messages")?.list()?, &mut input)?;
    for entry in body.optional_list("resume")?.objects() {
        input.posted.decisions.push(decision(&entry?)?);
    }
    // The protocol allows any value there.
    let props = body.get("forwardedProps").and_then(|it| it.object().ok());
    if let Some(regenerate) = props.and_then(|props| props.get("regenerate")) {
        input.posted.regenerate = regenerate.flag()?;
    }
    if input.posted.regenerate && input.posted.message.is_none() {
        return Err(body.refuse("messages", "has no message of the user to answer anew"));
    }
    Ok(input)
}

/// Reads an id that is only echoed back to the client.
fn echoed(body: &Object<'_>, name: &str) -> Result<String, ApiError> {
    let id = body.optional_string(name)?.unwrap_or_default();
    let most = limits::CHAT_ECHOED_BYTES;
    match id.len() <= most {
        true => Ok(id),
        false => Err(body.refuse(name, format!("must have at most {most} bytes"))),
    }
}

fn read_messages(messages: &List<'_>, input: &mut Input) -> Result<(), ApiError> {
    let (mut last, mut has_answer) = (None, false);
    for (position, message) in messages.objects().enumerate() {
        let message = message?;
        let (id, role) = (message.string("id")?, message.string("role")?);
        input.has_reasoning |= role == "reasoning" && run_of_id(&id).is_some();
        // A bare UUID may be an id that the client made up, so it does not prove an answer.
        let is_part = run_of_id(&id).is_some() && id.parse::<RunId>().is_err();
        has_answer = role != "user" && (has_answer || is_part);
        if role != "tool" {
            input.order.push(digest(&id));
        }
        if role == "user" {
            input.turns += 1;
            last = Some((position, message));
        }
    }
    let older = input.order.len().saturating_sub(limits::CHAT_ORDERED_IDS);
    input.order = input.order[older..].to_vec();
    let Some((position, message)) = last else {
        return Ok(());
    };
    let message = user_message(&message)?;
    input.posted.was_received = has_answer || input.receipt.message() == Some(message.id.as_str());
    input.posted.message = Some(message);
    for message in messages.objects().skip(position + 1) {
        add_to_baseline(&message?, &mut input.baseline)?;
    }
    Ok(())
}

fn add_to_baseline(message: &Object<'_>, baseline: &mut Baseline) -> Result<(), ApiError> {
    match message.string("role")?.as_str() {
        // The client added this reasoning itself.
        "reasoning" if run_of_id(&message.string("id")?).is_none() => {}
        "assistant" | "reasoning" => {
            if let Some(text) = message
                .optional_string("content")?
                .filter(|it| !it.is_empty())
            {
                baseline.push_text(Some(message.string("id")?), Some(&text));
                let metadata = message.get("metadata").and_then(|it| it.object().ok());
                if metadata.is_none_or(|it| it.get("sources").is_none()) {
                    baseline.lack_sources();
                }
            }
            for call in message.optional_list("toolCalls")?.objects() {
                let call = call?;
                let arguments = call.require("function")?.object()?.string("arguments")?;
                baseline.push_call(call.string("id")?, Some(&arguments), Stage::Running);
            }
        }
        "tool" => baseline.end_call(&message.string("toolCallId")?),
        _ => {}
    }
    Ok(())
}

fn user_message(message: &Object<'_>) -> Result<PostedMessage, ApiError> {
    let (id, content) = (message.string("id")?, message.require("content")?);
    let (mut texts, mut files) = (Vec::new(), Vec::new());
    if content.is_string() {
        let text = content.string()?;
        return Ok(PostedMessage::new(id, text, files));
    }
    let wrong = content.refuse("must be a string or a list of parts");
    for part in content.list().map_err(|_| wrong)?.objects() {
        let part = part?;
        match part.string("type")?.as_str() {
            "text" => texts.push(part.string("text")?),
            "image" | "audio" | "video" | "document" => files.push(media(&part)?),
            "binary" => files.push(binary(&part)?),
            _ => {
                let kinds = "must be \"text\", \"image\", \"audio\", \"video\" or \"document\"";
                return Err(part.refuse("type", kinds));
            }
        }
    }
    let text = texts.join("\n");
    Ok(PostedMessage::new(id, text, files))
}

fn media(part: &Object<'_>) -> Result<PostedFile, ApiError> {
    let source = part.require("source")?.object()?;
    let content = match source.string("type")?.as_str() {
        "data" => Content::Base64(source.string("value")?),
        "url" => Content::Url(source.string("value")?),
        _ => return Err(source.refuse("type", "must be \"data\"; send the content of the file")),
    };
    let metadata = part.get("metadata").and_then(|it| it.object().ok());
    Ok(PostedFile {
        content,
        media_type: source.optional_string("mimeType")?,
        name: metadata.map_or(Ok(None), |it| it.optional_string("filename"))?,
    })
}

/// A file as clients before version 1.0 write it.
fn binary(part: &Object<'_>) -> Result<PostedFile, ApiError> {
    let content = match part.optional_string("url")? {
        Some(url) if part.get("data").is_none() => Content::Url(url),
        Some(_) | None => Content::Base64(part.string("data")?),
    };
    Ok(PostedFile {
        content,
        media_type: part.optional_string("mimeType")?,
        name: part.optional_string("filename")?,
    })
}

fn decision(entry: &Object<'_>) -> Result<Decision, ApiError> {
    let mut decision = Decision {
        approval: entry.string("interruptId")?,
        approved: None,
        reason: None,
    };
    match entry.string("status")?.as_str() {
        "cancelled" => {}
        "resolved" => {
            let payload = entry.require("payload")?.object()?;
            decision.approved = Some(payload.require("approved")?.flag()?);
            decision.reason = payload.optional_string("reason")?;
        }
        _ => return Err(entry.refuse("status", "must be \"resolved\" or \"cancelled\"")),
    }
    Ok(decision)
}
