//! Responses and failures of a server as outputs and errors of steps.
//!
//! The kind of an error states what is known: `Unavailable` only if the request was certainly not delivered, and
//! `Disconnected` if it may have had its effect. Any other error of a request has one of the [`proofs`].

use std::error::Error;
use std::time::Duration;

use crane_core::limits;
use crane_core::tool::{ErrorKind, ToolError};
use rmcp::ServiceError;
use rmcp::model::{ErrorCode, ErrorData};
use rmcp::service::ClientInitializeError;
use rmcp::transport::DynamicTransportError;
use rmcp::transport::streamable_http_client::StreamableHttpError;
use serde_json::{Map, Value};

use super::http::Refusal;
use super::proofs::{self, is_output_refused};

/// The output for the result of a call: `text`, `json` and `content`.
pub(super) fn output(result: &Value) -> Result<Value, ToolError> {
    match result["resultType"].as_str() {
        None | Some("complete") => {}
        Some("input_required") => {
            return Err(ToolError::permanent(
                "the tool asks for further input during the call, which is not supported; pass all that it needs in its input",
            ));
        }
        Some(other) => {
            return Err(ToolError::invalid_output(format!(
                "unsupported type of result {other:?}"
            )));
        }
    }
    let parts = result["content"].as_array().into_iter().flatten();
    let (texts, others): (Vec<_>, Vec<_>) = parts.partition(|part| part["type"] == "text");
    let texts: Vec<_> = texts
        .iter()
        .filter_map(|part| part["text"].as_str())
        .collect();
    let (text, json) = (texts.join("\n"), result.get("structuredContent"));
    if result["isError"] == true {
        if is_output_refused(&text) {
            return Err(ToolError::invalid_output(text));
        }
        return Err(ToolError::permanent(match json {
            _ if !text.is_empty() => text,
            Some(json) => json.to_string(),
            None => "the tool failed without a message".to_owned(),
        }));
    }
    let mut output = Map::new();
    // Servers repeat structured content for old clients; a model would be paid to read it twice.
    if json.is_none() || crane_core::json::parse::<Value>(&text).ok().as_ref() != json {
        output.insert("text".to_owned(), text.into());
    }
    output.extend(json.map(|json| ("json".to_owned(), json.clone())));
    if !others.is_empty() {
        output.insert("content".to_owned(), others.into_iter().cloned().collect());
    }
    Ok(output.into())
}

pub(super) fn of_request(error: ServiceError) -> ToolError {
    match error {
        ServiceError::McpError(error) => of_response(&error),
        ServiceError::TransportSend(error) => of_transport(&error),
        ServiceError::TransportClosed => ToolError::new(
            ErrorKind::Disconnected,
            "closed the connection before its response",
        ),
        other => ToolError::new(
            ErrorKind::Disconnected,
            format!("sent no valid response: {other}"),
        ),
    }
}

pub(super) fn of_handshake(error: ClientInitializeError) -> String {
    match error {
        ClientInitializeError::LegacyFallbackFailed { fallback, .. } => of_handshake(*fallback),
        ClientInitializeError::TransportError { error, .. } => of_transport(&error).to_string(),
        other => format!("failed in the handshake: {other}"),
    }
}

fn of_response(error: &ErrorData) -> ToolError {
    let ErrorData { code, message, .. } = error;
    if is_output_refused(message) {
        return ToolError::invalid_output(message);
    }
    let kind = if !proofs::is_refusing_code(code.0) {
        ErrorKind::Disconnected
    } else if *code == ErrorCode::INVALID_PARAMS {
        ErrorKind::InvalidInput
    } else {
        ErrorKind::Transient
    };
    ToolError::new(kind, format!("failed with error {}: {message}", code.0))
}

fn of_transport(error: &DynamicTransportError) -> ToolError {
    type Http = StreamableHttpError<reqwest::Error>;
    let unsent = |cause| {
        ToolError::new(
            ErrorKind::Unavailable,
            format!("cannot be reached: {cause}"),
        )
    };
    let lost = |cause| {
        ToolError::new(
            ErrorKind::Disconnected,
            format!("sent no valid response: {cause}"),
        )
    };
    let error = &*error.error;
    match error.downcast_ref::<Http>() {
        Some(Http::Client(error)) if error.is_connect() => unsent(cause(error)),
        Some(Http::Client(error)) => lost(cause(error)),
        Some(Http::AuthRequired(_) | Http::InsufficientScope(_)) => {
            ToolError::transient("refuses the credentials; check its headers in the configuration")
        }
        Some(Http::HttpStatus(response)) => {
            let seconds = response
                .retry_after
                .as_ref()
                .and_then(|text| text.parse().ok());
            let kind = match response.status {
                429 if seconds.is_some() => ErrorKind::RateLimited,
                status if proofs::is_refusing_status(status) => ErrorKind::Transient,
                _ => ErrorKind::Disconnected,
            };
            ToolError {
                retry_after: seconds
                    .map(|seconds| Duration::from_secs(seconds).min(limits::BREAKER_WAIT)),
                ..ToolError::new(kind, format!("responded with status {}", response.status))
            }
        }
        Some(Http::Io(error)) if error.get_ref().is_some_and(|inner| inner.is::<Refusal>()) => {
            ToolError::transient(error.to_string())
        }
        // The line was not written to its end.
        None if error.is::<std::io::Error>() => unsent(cause(error)),
        Some(_) | None => lost(cause(error)),
    }
}

/// The innermost error; outer ones contain the URL, which may contain a key.
pub(super) fn cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keeps_each_part_of_a_result_once() {
        let text = |text: &str| json!({ "type": "text", "text": text });
        let (image, data) = (
            json!({ "type": "image", "data": "AA==" }),
            json!({ "n": 1 }),
        );
        for (result, expected) in [
            (json!({}), json!({ "text": "" })),
            (
                json!({ "content": [text("a"), image, text("b")] }),
                json!({ "text": "a\nb", "content": [image] }),
            ),
            (
                json!({ "content": [text("{\"n\": 1}")], "structuredContent": data }),
                json!({ "json": data }),
            ),
            (
                json!({ "content": [text("one")], "structuredContent": data }),
                json!({ "text": "one", "json": data }),
            ),
        ] {
            assert_eq!(output(&result), Ok(expected));
        }
        assert!(output(&json!({ "resultType": "input_required" })).is_err());
    }

    #[test]
    fn counts_a_refused_output_as_an_effect() {
        let failed =
            |text| json!({ "isError": true, "content": [{ "type": "text", "text": text }] });
        for (result, has_returned) in [
            (json!({ "resultType": "other" }), true),
            (failed("Output validation error: no id"), true),
            (
                failed("MCP error -32602: Output validation error: no id"),
                true,
            ),
            (failed("Input validation error: no id"), false),
        ] {
            let is_invalid = output(&result).is_err_and(|error| error.is_invalid_output());
            assert_eq!(is_invalid, has_returned, "{result}");
        }
        let refusal = ErrorData::invalid_params("Output validation error: no id", None);
        assert_eq!(of_response(&refusal).kind, ErrorKind::OutcomeUnknown);
    }
}
