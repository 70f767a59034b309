//! The routes of the proxy, what may pass along them, and its own errors.

use serde_json::json;
use url::Url;

use crate::provider::{Provider, Wire};

/// The headers of a caller that reach the provider. None of them chooses an account or opens one.
const REQUEST_HEADERS: [&str; 3] = ["anthropic-version", "anthropic-beta", "openai-beta"];
/// The parameters that do, with their values.
const PARAMETERS: [&str; 3] = ["alt=sse", "alt=json", "beta=true"];
/// The headers of a provider that reach the caller. `location` is not among them, so nobody follows a redirect.
pub(crate) const RESPONSE_HEADERS: [&str; 6] = [
    "content-type",
    "retry-after",
    "retry-after-ms",
    "x-should-retry",
    "x-request-id",
    "request-id",
];
const GEMINI_VERSIONS: [&str; 3] = ["v1", "v1beta", "v1alpha"];
const GEMINI_METHODS: [&str; 3] = ["generateContent", "streamGenerateContent", "countTokens"];

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Answer,
    Embeddings,
    TokenCount,
}

/// A route, read from what follows the parent in an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route<'a> {
    pub(crate) wire: Wire,
    pub(crate) kind: Kind,
    version: &'a str,
    /// What follows the version; of Gemini only the method.
    tail: &'a str,
    /// Only Gemini has the model in the path.
    pub(crate) model: Option<&'a str>,
}

impl<'a> Route<'a> {
    pub(crate) fn of(path: &'a str) -> Option<Self> {
        let (family, rest) = path.split_once('/')?;
        let (version, tail) = rest.split_once('/')?;
        let (wire, kind) = match (family, version, tail) {
            ("openai", "v1", "chat/completions") => (Wire::OpenAi, Kind::Answer),
            ("openai", "v1", "embeddings") => (Wire::OpenAi, Kind::Embeddings),
            ("openai", "v1", "responses") => (Wire::OpenAiResponses, Kind::Answer),
            ("openai", "v1", "responses/input_tokens") => (Wire::OpenAiResponses, Kind::TokenCount),
            ("anthropic", "v1", "messages") => (Wire::Anthropic, Kind::Answer),
            ("anthropic", "v1", "messages/count_tokens") => (Wire::Anthropic, Kind::TokenCount),
            ("gemini", ..) => return Self::of_gemini(version, tail.strip_prefix("models/")?),
            _ => return None,
        };
        Some(Self {
            wire,
            kind,
            version,
            tail,
            model: None,
        })
    }

    fn of_gemini(version: &'a str, call: &'a str) -> Option<Self> {
        let (model, method) = call.split_once(':').or_else(|| call.split_once("%3A"))?;
        // The name becomes a part of the provider's URL, and must not lead to another route there.
        let is_name = model.starts_with(|first: char| first.is_ascii_alphanumeric())
            && (model.bytes()).all(|byte| byte.is_ascii_alphanumeric() || b"._@-".contains(&byte));
        let is_known = GEMINI_VERSIONS.contains(&version) && GEMINI_METHODS.contains(&method);
        (is_name && is_known).then_some(Self {
            wire: Wire::Gemini,
            kind: match method {
                "countTokens" => Kind::TokenCount,
                _ => Kind::Answer,
            },
            version,
            tail: method,
            model: Some(model),
        })
    }

    /// The route of a request, or the error for one that has none.
    pub(crate) fn required(path: &'a str) -> Result<Self, String> {
        Self::of(path).ok_or_else(|| {
            format!(
                "the model proxy has no route {path:.100}; it serves Chat Completions, Responses, embeddings, \
                 Messages, generateContent and the counting of tokens"
            )
        })
    }

    /// Where the request goes: below the URL of the entry, with the parameters of both.
    pub(crate) fn url(&self, provider: &Provider, query: &str) -> Url {
        let base = provider.url.path().trim_end_matches('/');
        let path = match self.model {
            None => format!("{base}/{}", self.tail),
            Some(asked) => {
                let own = provider.model.trim_start_matches("models/");
                let model = if provider.takes_any_model() {
                    asked
                } else {
                    own
                };
                // Google serves its versions side by side, and the body is written for the one that the caller chose.
                let base = match base.strip_suffix("/v1beta") {
                    Some(root) => format!("{root}/{}", self.version),
                    None => base.to_owned(),
                };
                format!("{base}/models/{model}:{}", self.tail)
            }
        };
        let mut url = provider.url.clone();
        url.set_path(&path);
        for (name, value) in
            (passing_query(query).split('&')).filter_map(|pair| pair.split_once('='))
        {
            url.query_pairs_mut().append_pair(name, value);
        }
        url
    }
}

/// Whether the proxy serves this path, such as `openai/v1/chat/completions`.
pub fn is_route(path: &str) -> bool {
    Route::of(path).is_some()
}

/// The family of wires that a path begins with, also if it is no route.
pub fn family(path: &str) -> Option<Wire> {
    let wire = path.split('/').next()?.parse::<Wire>().ok();
    wire.filter(|wire| wire.family() == *wire)
}

/// Whether the header of this name, in lower case, goes from a caller to the provider.
pub fn passes(header: &str) -> bool {
    REQUEST_HEADERS.contains(&header)
}

/// The parameters of a query that go to the provider, each once and in a fixed order.
pub fn passing_query(query: &str) -> String {
    let is_given = |known: &&str| query.split('&').any(|pair| pair == *known);
    Vec::from_iter(PARAMETERS.into_iter().filter(is_given)).join("&")
}

/// The JSON of an error, as the provider of this path would write it; as OpenAI would for any other path.
pub fn error_body(path: &str, status: u16, message: &str) -> String {
    let (kind, state) = match status {
        401 => ("authentication_error", "UNAUTHENTICATED"),
        402 => ("billing_error", "FAILED_PRECONDITION"),
        403 => ("permission_error", "PERMISSION_DENIED"),
        404 => ("not_found_error", "NOT_FOUND"),
        413 => ("request_too_large", "INVALID_ARGUMENT"),
        429 => ("rate_limit_error", "RESOURCE_EXHAUSTED"),
        504 => ("timeout_error", "DEADLINE_EXCEEDED"),
        500.. => ("api_error", "UNAVAILABLE"),
        _ => ("invalid_request_error", "INVALID_ARGUMENT"),
    };
    let body = match family(path) {
        Some(Wire::Anthropic) => {
            json!({"type": "error", "error": {"type": kind, "message": message}})
        }
        Some(Wire::Gemini) => {
            json!({"error": {"code": status, "message": message, "status": state}})
        }
        Some(Wire::OpenAi | Wire::OpenAiResponses) | None => {
            json!({"error": {"message": message, "type": kind, "param": null, "code": null}})
        }
    };
    body.to_string()
}

/// The same error as the event that ends a stream.
pub fn error_event(path: &str, status: u16, message: &str) -> String {
    let body = error_body(path, status, message);
    match Route::of(path).map(|route| route.wire) {
        Some(Wire::Anthropic) => format!("event: error\ndata: {body}\n\n"),
        // Some clients read the members of the event, and others those of its `error`.
        Some(Wire::OpenAiResponses) => {
            let error = json!({"type": "api_error", "code": "server_error", "message": message, "param": null});
            let mut event = error.clone();
            event["type"] = "error".into();
            event["sequence_number"] = 0.into();
            event["error"] = error;
            format!("event: error\ndata: {event}\n\n")
        }
        Some(Wire::OpenAi | Wire::Gemini) | None => format!("data: {body}\n\n"),
    }
}
