//! The MCP server's access to Crane's HTTP API, either inside a node or over the network.

use axum::http::Method;
use crane_core::{limits, refusal};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

/// A request of the API.
#[derive(Debug, Default)]
pub struct ApiCall {
    /// Its method.
    pub method: Method,
    /// Path and query below `/api/v1`, escaped.
    pub path: String,
    /// Its idempotency key.
    pub key: Option<String>,
    /// Its body.
    pub body: Option<Value>,
}

/// The response to it.
pub type ApiReply = axum::http::Response<Vec<u8>>;

/// Sends requests on behalf of one caller.
pub trait CraneApi: Send + Sync {
    /// The response with any status, or the reason why it is missing.
    fn send(&self, call: ApiCall) -> BoxFuture<'_, Result<ApiReply, String>>;
}

/// A value, or an error in the form of the API.
pub(super) type Reply<T = Value> = Result<T, Value>;

impl ApiCall {
    pub(super) fn new(method: Method, path: String) -> Self {
        Self {
            method,
            path,
            ..Self::default()
        }
    }

    /// The body of the response, and the position of the next page.
    pub(super) async fn page(self, api: &dyn CraneApi) -> Reply<(Value, Option<String>)> {
        let reply = api
            .send(self)
            .await
            .map_err(|detail| error("unavailable", &detail))?;
        let status = reply.status();
        let body = serde_json::from_slice(reply.body()).map_err(|_| {
            error(
                "unavailable",
                &format!("invalid response with status {status}; check the address of Crane"),
            )
        })?;
        let next = reply
            .headers()
            .get("x-next")
            .and_then(|next| next.to_str().ok());
        match status.is_success() {
            true => Ok((body, next.map(str::to_owned))),
            false => Err(body),
        }
    }

    pub(super) async fn json(self, api: &dyn CraneApi) -> Reply {
        Ok(self.page(api).await?.0)
    }
}

pub(super) async fn get(api: &dyn CraneApi, path: String) -> Reply {
    ApiCall::new(Method::GET, path).json(api).await
}

/// The names that a caller who is bound to a tenant may start; `None` for other callers. A bound caller may not list
/// plans and tools.
pub(super) async fn starts(api: &dyn CraneApi) -> Option<Vec<String>> {
    // Whatever makes this request fail is reported by the next one.
    let me = get(api, "/me".to_owned()).await.ok()?;
    let names = me["starts"].as_array().into_iter().flatten();
    let names = names.filter_map(Value::as_str).map(str::to_owned);
    me["tenant"].is_string().then(|| names.collect())
}

/// The first [`limits::MCP_TOOLS`] entries of a list.
pub(super) async fn entries(api: &dyn CraneApi, path: &str) -> Reply<Vec<Value>> {
    const PAGE: usize = 100;
    let (mut all, mut before) = (Vec::new(), String::new());
    for _ in 0..limits::MCP_TOOLS / PAGE {
        let call = ApiCall::new(Method::GET, format!("{path}?limit={PAGE}{before}"));
        let (page, next) = call.page(api).await?;
        all.extend(page.as_array().into_iter().flatten().cloned());
        let Some(next) = next else { break };
        before = format!("&before={}", escape(&next));
    }
    Ok(all)
}

/// A string as one segment of a path, or as a value in a query.
pub(super) fn escape(text: &str) -> String {
    match text {
        // Dots alone would lead to another route. Escaped twice, they name nothing.
        "." | ".." => text.replace('.', "%252E"),
        _ => url::form_urlencoded::byte_serialize(text.as_bytes())
            .collect::<String>()
            .replace('+', "%20"),
    }
}

pub(super) fn error(kind: &str, detail: &str) -> Value {
    json!({ "error_type": kind, "detail": refusal::cut(detail) })
}
