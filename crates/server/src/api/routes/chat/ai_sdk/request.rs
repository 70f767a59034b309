//! Parses what the AI SDK posts. Only one message of the posted history is used: the user's last one, or the answer
//! whose approvals the page decided.

use crate::api::http::error::ApiError;
use crate::api::routes::chat::difference::{Baseline, Stage, digest};
use crate::api::routes::chat::member::Object;
use crate::api::routes::chat::posted::{Content, Decision, Posted, PostedFile, PostedMessage};

/// Parses a request body. If it has decisions on approvals, this also returns the id of the answer that they belong to,
/// and the `Baseline`, which records what the page already has of that answer.
pub(in crate::api::routes::chat) fn parse(
    bytes: &[u8],
) -> Result<(Posted, Option<(String, Baseline)>), ApiError> {
    let body = Object::of_body(bytes)?;
    let regenerate = match body.optional_string("trigger")?.as_deref() {
        None | Some("submit-message") => false,
        Some("regenerate-message") => true,
        Some(_) => {
            let message = "must be \"submit-message\" or \"regenerate-message\"";
            return Err(body.refuse("trigger", message));
        }
    };
    let message = subject(&body, regenerate)?;
    let mut posted = Posted {
        regenerate,
        ..Posted::default()
    };
    match message.string("role")?.as_str() {
        "user" => {
            let named = body.optional_string("messageId")?;
            posted.message = Some(user_message(&message, named.as_deref())?);
            Ok((posted, None))
        }
        "assistant" if !regenerate => {
            let baseline = read_answer(&message, &mut posted.decisions)?;
            Ok((posted, Some((message.string("id")?, baseline))))
        }
        _ => Err(message.refuse("role", "must be \"user\"; send the user's message last")),
    }
}

/// Picks the one message of the history that the request is about.
fn subject<'a>(body: &Object<'a>, regenerate: bool) -> Result<Object<'a>, ApiError> {
    if let (None, Some(only)) = (body.get("messages"), body.get("message")) {
        return only.object();
    }
    let messages = body.require("messages")?.list()?;
    let named = body.optional_string("messageId")?;
    if regenerate || named.is_some() {
        for message in messages.objects().rev() {
            let message = message?;
            let role = message.optional_string("role")?;
            let counts = match regenerate {
                true => role.as_deref() == Some("user"),
                false => {
                    role.as_deref() == Some("assistant") && message.optional_string("id")? == named
                }
            };
            if counts {
                return Ok(message);
            }
        }
    }
    let last = messages.objects().next_back();
    last.unwrap_or_else(|| Err(body.refuse("messages", "is empty; send the user's message")))
}

/// `named` is the `messageId` of the body.
fn user_message(message: &Object<'_>, named: Option<&str>) -> Result<PostedMessage, ApiError> {
    let (id, mut texts, mut files) = (message.string("id")?, Vec::new(), Vec::new());
    for part in message.require("parts")?.list()?.objects() {
        let part = part?;
        match part.string("type")?.as_str() {
            "text" => texts.push(part.string("text")?),
            "file" => files.push(PostedFile {
                content: Content::Url(part.string("url")?),
                media_type: part.optional_string("mediaType")?,
                name: part.optional_string("filename")?,
            }),
            // Data parts belong to the page, and the AI SDK does not show them to a model either.
            kind if kind.starts_with("data-") => {}
            _ => return Err(part.refuse("type", "must be \"text\" or \"file\"")),
        }
    }
    Ok(PostedMessage {
        is_edit: named == Some(&id),
        id,
        text: texts.join("\n"),
        files,
    })
}

/// What the page has of an answer. Its decisions are added to `decisions`.
fn read_answer(message: &Object<'_>, decisions: &mut Vec<Decision>) -> Result<Baseline, ApiError> {
    let mut baseline = Baseline::default();
    for part in message.require("parts")?.list()?.objects() {
        let part = part?;
        let (kind, state) = (part.string("type")?, part.optional_string("state")?);
        if kind == "text" || kind == "reasoning" {
            let text = part.string("text")?;
            let is_whole = state.as_deref() != Some("streaming");
            baseline.push_text(None, is_whole.then_some(text.as_str()));
        } else if kind.starts_with("tool-") {
            let approval = || part.require("approval")?.object();
            let stage = match state.as_deref() {
                Some("approval-requested") => Stage::Asking(digest(&approval()?.string("id")?)),
                Some("approval-responded") => {
                    decisions.push(decision(&approval()?)?);
                    Stage::Answered
                }
                Some(state) if state.starts_with("output-") => Stage::Ended,
                Some(_) | None => Stage::Running,
            };
            baseline.push_call(part.string("toolCallId")?, None, stage);
        }
    }
    // Refuse, because a response that changes nothing would make `sendAutomaticallyWhen` post the same request again.
    if decisions.is_empty() {
        let problem =
            "has no answer to an approval; send a message of the user, or resume the stream";
        return Err(message.refuse("parts", problem));
    }
    Ok(baseline)
}

fn decision(approval: &Object<'_>) -> Result<Decision, ApiError> {
    Ok(Decision {
        approval: approval.string("id")?,
        approved: Some(approval.require("approved")?.flag()?),
        reason: approval.optional_string("reason")?,
    })
}
