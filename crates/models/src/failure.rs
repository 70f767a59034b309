//! Classifies a provider's error by its status and its text. The status alone misleads: an empty account is reported
//! with 400, 402 or 429, and overload also inside a stream that began with 200.

use std::time::Duration;

use crane_core::model::ModelFailure;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Timestamp, limits};
use reqwest::header::HeaderMap;
use serde_json::Value;

/// Phrases that mean an empty account. "billing" or "quota" alone would not do: messages about rate limits mention
/// both.
const OUT_OF_MONEY: &[&str] = &[
    "insufficient_quota",
    "credit balance",
    "credit_balance",
    "spend_limit",
    "spending cap",
    "billing_error",
    "billing_hard_limit",
    "billing_not_active",
    "insufficient balance",
    "insufficient credits",
    "credits are depleted",
    "used all available credits",
];
/// These mean an empty account unless the error mentions a rate limit, whose message may advise raising them.
const SPENDING_LIMIT: &[&str] = &["spending limit", "api usage limits"];
const RATE: &[&str] = &["rate_limit", "rate limit", "per min", "per second"];
/// Groq validates tool calls and JSON itself, and reports a model's mistake as an error with one of these codes.
const SLIP: &[&str] = &[
    "tool_use_failed",
    "json_validate_failed",
    "output_parse_failed",
];
const LIMITED: &[&str] = &["rate_limit", "resource_exhausted"];
const CONTEXT_FULL: &[&str] = &[
    "context_length",
    "context length",
    "context window",
    "context_window",
    "context limit",
    "context size",
    "context_size",
    "prompt is too long",
    "input is too long",
    "input token count",
    "maximum prompt length",
    "too_many_prompt_tokens",
    "exceeded model token limit",
    "range of input length",
];
/// llama.cpp and Ollama report a history that they cannot read with 500.
const UNREADABLE: &[&str] = &[
    "failed to parse tool call arguments",
    "failed to parse messages",
    "image input",
];
const INVALID: &[&str] = &[
    "invalid_request",
    "invalid_prompt",
    "authentication_error",
    "permission_error",
    "_policy",
    "policy_violation",
    "content_filter",
    "data_residency",
];
/// The types of errors that are about the key. A message names them, since an event has no status that would.
const OF_THE_KEY: [&str; 2] = ["authentication_error", "permission_error"];
/// Bytes that a message shows of the text of a web page.
const PAGE_BYTES: usize = 120;

/// What a provider says in a refusal, in lower case, without the parts of the request that validators quote.
#[derive(Debug)]
pub(crate) struct Words(String);

impl Words {
    pub(crate) fn of(body: &str) -> Self {
        let mut said = String::new();
        match crane_core::json::parse(body) {
            Ok(json) => own_words(&json, &mut said),
            Err(_) => said.push_str(body),
        }
        Self(said.to_lowercase())
    }

    /// Whether the text contains a phrase from each list.
    pub(crate) fn have(&self, signs: &[&[&str]]) -> bool {
        let has_one = |phrases: &&[&str]| phrases.iter().any(|phrase| self.0.contains(phrase));
        signs.iter().all(has_one)
    }

    /// The number that directly follows the first occurrence of `text`.
    pub(crate) fn number_after(&self, text: &str) -> Option<usize> {
        let (_, rest) = self.0.split_once(text)?;
        let digits = rest.split(|next: char| !next.is_ascii_digit()).next()?;
        digits.parse().ok()
    }
}

fn own_words(error: &Value, words: &mut String) {
    match error {
        Value::String(text) => words.extend([text, "\n"]),
        Value::Array(items) => items.iter().for_each(|item| own_words(item, words)),
        Value::Object(members) => members
            .iter()
            .filter(|(name, _)| *name != "input")
            .for_each(|(_, member)| own_words(member, words)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// A failure of a request on which the provider may have worked.
pub(crate) fn billed(kind: ErrorKind, message: impl Into<String>) -> ModelFailure {
    ModelFailure {
        error: ToolError::new(kind, message.into()),
        is_billed: true,
    }
}

/// A failure of a request that the provider has refused or has not received.
pub(crate) fn free(kind: ErrorKind, message: impl Into<String>) -> ModelFailure {
    ModelFailure {
        is_billed: false,
        ..billed(kind, message)
    }
}

/// An answer that is incomplete or unreadable.
pub(crate) fn broken(message: impl Into<String>) -> ModelFailure {
    billed(ErrorKind::Disconnected, message)
}

/// The failure for an answer that the provider ended because the model made a mistake in it.
pub(crate) fn slip(reason: &str) -> ModelFailure {
    let kind = ErrorKind::InvalidAnswer;
    billed(kind, format!("{}: it ends with {reason}", title(kind)))
}

/// Fails if an answer has more of something than it may.
pub(crate) fn check_size(size: usize, limit: usize, unit: &str) -> Result<(), ModelFailure> {
    if size <= limit {
        return Ok(());
    }
    Err(billed(
        ErrorKind::Permanent,
        format!("the answer has more than {limit} {unit}; lower max_output"),
    ))
}

/// The failure of a response that is not a success.
pub(crate) fn of_response(
    status: u16,
    headers: &HeaderMap,
    body: &str,
    now: Timestamp,
) -> ModelFailure {
    let json: Value = crane_core::json::parse(body).unwrap_or_default();
    let error = error_in(&json);
    let kind = match (
        kind(Some(status.into()), body),
        header(headers, "x-should-retry"),
    ) {
        (ErrorKind::Transient, Some("false")) => ErrorKind::Permanent,
        (ErrorKind::Permanent, Some("true")) => ErrorKind::Transient,
        (kind, _) => kind,
    };
    let advice = match status {
        300..=399 => "; redirects are not followed, so set url to the new address",
        401 => "; check its key",
        404 | 405 => "; check its wire, url (with its /v1) and model",
        _ => "",
    };
    let mut failure = free(
        kind,
        format!(
            "{} (HTTP {status}){}{advice}",
            title(kind),
            detail(error, body)
        ),
    );
    // An invalid answer is billed, since the model did generate it.
    failure.is_billed = kind == ErrorKind::InvalidAnswer;
    failure.error.retry_after = retry_after(headers, now).or_else(|| retry_delay(error));
    failure
}

/// The failure of an error inside of a successful response.
pub(crate) fn of_event(error: &Value) -> ModelFailure {
    let whole = error.to_string();
    let kind = kind(error["code"].as_u64(), &whole);
    let of_the_key = OF_THE_KEY.iter().find(|name| error["type"] == **name);
    let label = of_the_key
        .map(|name| format!(" ({name})"))
        .unwrap_or_default();
    let mut failure = billed(
        kind,
        format!("{}{label}{}", title(kind), detail(error, &whole)),
    );
    failure.error.retry_after = retry_delay(error);
    failure
}

fn kind(status: Option<u64>, text: &str) -> ErrorKind {
    let text = text.to_lowercase();
    let has = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
    match status {
        // First, since such an error quotes the answer, which may have any of the other phrases.
        None | Some(400 | 422) if has(SLIP) => ErrorKind::InvalidAnswer,
        _ if status == Some(402) || has(OUT_OF_MONEY) => ErrorKind::OutOfMoney,
        _ if has(SPENDING_LIMIT) && !has(RATE) => ErrorKind::OutOfMoney,
        Some(413) => ErrorKind::ContextFull,
        _ if status == Some(429) || has(LIMITED) => ErrorKind::RateLimited,
        _ if has(CONTEXT_FULL) => ErrorKind::ContextFull,
        _ if has(UNREADABLE) => ErrorKind::Permanent,
        None if has(INVALID) => ErrorKind::Permanent,
        None | Some(408 | 409 | 425 | 500 | 502..) => ErrorKind::Transient,
        Some(_) => ErrorKind::Permanent,
    }
}

fn title(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::OutOfMoney => "out of money",
        ErrorKind::RateLimited => "rate limited",
        ErrorKind::ContextFull => "context full",
        ErrorKind::InvalidAnswer => "invalid answer",
        ErrorKind::Transient => "provider overloaded or failing",
        _ => "request refused",
    }
}

/// The provider's own message. It is not shortened here, since a truncated API key would escape masking.
fn detail(error: &Value, whole: &str) -> String {
    // OpenRouter passes on the error of the provider behind it.
    let raw = match &error["metadata"]["raw"] {
        Value::Null => return message(error, whole),
        Value::String(raw) => raw.clone(),
        other => other.to_string(),
    };
    let cause = crane_core::json::parse(&raw).unwrap_or_default();
    message(error, whole) + &message(error_in(&cause), &raw)
}

/// The error in the body of a response.
fn error_in(body: &Value) -> &Value {
    let body = body.get(0).unwrap_or(body);
    body.get("error").unwrap_or(body)
}

fn message(error: &Value, whole: &str) -> String {
    let message = error["message"]
        .as_str()
        .or(error.as_str())
        .unwrap_or(whole);
    let message = match message.trim() {
        page if page.starts_with('<') => headline(page),
        text => text.to_owned(),
    };
    match message.trim_end_matches('.') {
        "" => String::new(),
        message => format!(": {}", message.replace(char::is_control, " ")),
    }
}

/// The title of a web page, or else its first text. It is cut between words, so that a key stays whole and is hidden.
fn headline(page: &str) -> String {
    let is = |tag: &str, name: &str| {
        let first = tag.split_whitespace().next();
        first.is_some_and(|first| first.eq_ignore_ascii_case(name))
    };
    let parts = page.split('<').filter_map(|part| part.split_once('>'));
    let mut texts = parts
        .filter(|(tag, text)| !text.trim().is_empty() && !is(tag, "script") && !is(tag, "style"));
    let title = texts.clone().find(|(tag, _)| is(tag, "title"));
    let (_, text) = title.or_else(|| texts.next()).unwrap_or_default();
    let (mut words, mut bytes) = (Vec::new(), 0);
    for word in text.split_whitespace() {
        bytes += word.len() + 1;
        if bytes > PAGE_BYTES {
            words.push("…");
            break;
        }
        words.push(word);
    }
    words.join(" ")
}

fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    Some(headers.get(name)?.to_str().ok()?.trim())
}

fn retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let number = |name| header(headers, name)?.parse::<f64>().ok();
    let date = |name| {
        let zoned = jiff::fmt::rfc2822::parse(header(headers, name)?).ok()?;
        Some(Timestamp(zoned.timestamp().as_microsecond()))
    };
    let until = || {
        Some(
            date("retry-after")?
                .since(date("date").unwrap_or(now))
                .as_secs_f64(),
        )
    };
    pause(
        number("retry-after-ms")
            .map(|ms| ms / 1e3)
            .or_else(|| number("retry-after"))
            .or_else(until)?,
    )
}

/// Gemini has the pause in the body.
fn retry_delay(error: &Value) -> Option<Duration> {
    let delay = error["details"]
        .as_array()?
        .iter()
        .find_map(|detail| detail["retryDelay"].as_str())?;
    pause(delay.strip_suffix('s')?.parse().ok()?)
}

fn pause(seconds: f64) -> Option<Duration> {
    (seconds >= 0.0)
        .then(|| Duration::from_secs_f64(seconds.min(limits::MODEL_RETRY_AFTER.as_secs_f64())))
}
