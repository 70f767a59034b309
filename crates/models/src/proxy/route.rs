//! The routes of the model proxy, the headers and query parameters that it passes on, and its own errors in each
//! provider's format.

use serde_json::json;
use url::Url;

use super::api::Api;
use crate::provider::{Provider, Wire};

/// The caller's headers that reach the provider. None of them selects an account or grants access to one.
const REQUEST_HEADERS: [&str; 4] = [
    "anthropic-version",
    "anthropic-beta",
    "api-revision",
    "openai-beta",
];
/// The query parameters that reach the provider, with their allowed values.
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
const GEMINI_VERSIONS: [&str; 4] = ["v1", "v1beta", "v1alpha", "v1beta1"];
const VERTEX_VERSIONS: [&str; 2] = ["v1", "v1beta1"];
/// The end of Gemini's URL on Vertex AI. The Interactions API is not below this suffix, but beside it.
const VERTEX_PUBLISHER: &str = "/publishers/google";
const GEMINI_METHODS: [&str; 3] = ["generateContent", "streamGenerateContent", "countTokens"];

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Answer,
    /// A shorter form of a conversation, with which the caller continues. It takes no limit of its length.
    Compaction,
    Embeddings,
    TokenCount,
}

impl Kind {
    /// Whether a model reads the request as a conversation.
    pub(super) fn has_conversation(self) -> bool {
        matches!(self, Self::Answer | Self::Compaction)
    }
}

/// A route, parsed from the end of a proxy URL, such as `openai/v1/chat/completions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route<'a> {
    pub(crate) api: Api,
    pub(crate) kind: Kind,
    version: &'a str,
    /// The path after the version. For `generateContent`, only the method.
    tail: &'a str,
    /// Only `generateContent` has the model in the path.
    pub(crate) model: Option<&'a str>,
}

impl<'a> Route<'a> {
    pub(crate) fn of(path: &'a str) -> Option<Self> {
        let (family, rest) = path.split_once('/')?;
        let (version, tail) = rest.split_once('/')?;
        let (api, kind) = match (family, version, tail) {
            ("openai", "v1", "chat/completions") => (Api::Chat, Kind::Answer),
            ("openai", "v1", "embeddings") => (Api::Chat, Kind::Embeddings),
            ("openai", "v1", "responses") => (Api::Responses, Kind::Answer),
            ("openai", "v1", "responses/compact") => (Api::Responses, Kind::Compaction),
            ("openai", "v1", "responses/input_tokens") => (Api::Responses, Kind::TokenCount),
            ("anthropic", "v1", "messages") => (Api::Messages, Kind::Answer),
            ("anthropic", "v1", "messages/count_tokens") => (Api::Messages, Kind::TokenCount),
            ("gemini", _, "interactions") if GEMINI_VERSIONS.contains(&version) => {
                (Api::Interactions, Kind::Answer)
            }
            ("gemini", ..) => return Self::of_gemini(version, tail.strip_prefix("models/")?),
            _ => return None,
        };
        Some(Self {
            api,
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
            api: Api::GenerateContent,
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
                "the model proxy has no route {path:.100}; it serves Chat Completions, Responses, compaction, \
                 embeddings, Messages, generateContent, Interactions and the counting of tokens"
            )
        })
    }

    /// Where the request goes: below the URL of the entry, with the parameters of both.
    pub(crate) fn url(&self, provider: &Provider, query: &str) -> Url {
        let base = provider.url.path().trim_end_matches('/');
        let path = match (self.api, self.model) {
            (Api::Interactions, _) => {
                let base = self.in_own_version(base);
                format!("{}/{}", base.trim_end_matches(VERTEX_PUBLISHER), self.tail)
            }
            (_, None) => format!("{base}/{}", self.tail),
            (_, Some(asked)) => {
                let own = provider.model.trim_start_matches("models/");
                let model = if provider.takes_any_model() {
                    asked
                } else {
                    own
                };
                format!("{}/models/{model}:{}", self.in_own_version(base), self.tail)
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

    /// The path of an entry with the version of the request. Google serves its versions side by side, and the body is
    /// written for the one that the caller chose.
    fn in_own_version(&self, base: &str) -> String {
        if let Some(root) = base.strip_suffix("/v1beta") {
            return format!("{root}/{}", self.version);
        }
        let is_for_vertex =
            base.ends_with(VERTEX_PUBLISHER) && VERTEX_VERSIONS.contains(&self.version);
        let mut segments = Vec::from_iter(base.split('/'));
        let place = segments.windows(2).rposition(|pair| {
            VERTEX_VERSIONS.contains(&pair[0]) && matches!(pair[1], "projects" | "publishers")
        });
        if let Some(place) = place.filter(|_| is_for_vertex) {
            segments[place] = self.version;
        }
        segments.join("/")
    }
}

/// Whether the proxy serves this path, such as `openai/v1/chat/completions`.
pub fn is_route(path: &str) -> bool {
    Route::of(path).is_some()
}

/// The routes and versions of a family of wires, given by its name, that older nodes refuse. An SDK sends such a request
/// to the proxy only if the node announces them.
pub fn announced(family: &str) -> &'static [&'static str] {
    match family.parse() {
        Ok(Wire::OpenAi | Wire::OpenAiResponses) => &["responses/compact"],
        Ok(Wire::Gemini) => &["interactions", "v1beta1"],
        Ok(Wire::Anthropic) | Err(_) => &[],
    }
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

/// The event that ends a stream with an error, as the provider of this path would write it.
pub fn error_event(path: &str, status: u16, message: &str) -> String {
    let body = error_body(path, status, message);
    match Route::of(path).map(|route| route.api) {
        Some(Api::Interactions) => {
            let error = json!({"code": "api_error", "message": message});
            let event = json!({"event_type": "error", "error": error});
            format!("event: error\ndata: {event}\n\n")
        }
        Some(Api::Messages) => format!("event: error\ndata: {body}\n\n"),
        // Some clients read the members of the event, and others those of its `error`.
        Some(Api::Responses) => {
            let error = json!({"type": "api_error", "code": "server_error", "message": message, "param": null});
            let mut event = error.clone();
            event["type"] = "error".into();
            event["sequence_number"] = 0.into();
            event["error"] = error;
            format!("event: error\ndata: {event}\n\n")
        }
        Some(Api::Chat | Api::GenerateContent) | None => format!("data: {body}\n\n"),
    }
}
