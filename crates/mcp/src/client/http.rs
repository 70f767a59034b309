//! The transport to a server at a URL.

mod exchange;

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::limits;
use reqwest::header::{HeaderName, HeaderValue};
use rmcp::model::{ClientJsonRpcMessage, JsonRpcMessage};
use rmcp::transport::StreamableHttpClientTransport;
use rmcp::transport::common::client_side_sse::{BoxedSseResponse, FixedInterval};
use rmcp::transport::streamable_http_client::{
    StreamableHttpClient, StreamableHttpClientTransportConfig, StreamableHttpError,
    StreamableHttpPostResponse,
};
use url::{Host, Url};

use super::{repair, result};
pub(super) use exchange::Refusal;

/// How the reference server and its many copies refuse an unknown session, with status 400 in place of 404.
const SESSION_REFUSED: &str = "Bad Request: No valid session ID";

type Headers = HashMap<HeaderName, HeaderValue>;
type Sent<T> = Result<T, StreamableHttpError<reqwest::Error>>;

/// The transport for a URL. It opens a new session when the server responds to the old one with 404.
pub(super) fn transport(
    url: &Url,
    headers: &[(String, String)],
) -> Result<StreamableHttpClientTransport<TolerantClient>, String> {
    let mut config = StreamableHttpClientTransportConfig::with_uri(url.as_str());
    for (name, value) in headers {
        let (Ok(key), Ok(mut value)) = (HeaderName::try_from(name), HeaderValue::try_from(value))
        else {
            return Err(format!("has invalid characters in its header {name}"));
        };
        value.set_sensitive(true);
        config.custom_headers.insert(key, value);
    }
    // Room for the list of tools and the subscription.
    config.max_concurrent_requests = limits::MCP_CALLS + 2;
    let mut resumes = FixedInterval::default();
    resumes.max_times = Some(limits::MCP_RESUMES);
    config.retry_config = Arc::new(resumes);
    // A redirect would take the headers to another host.
    let mut client = reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(limits::RESTART_PAUSE_MAX);
    if url.scheme() == "http" {
        // Works on a system without certificate authorities.
        client = client.tls_certs_only([]);
    }
    if url.host().as_ref().is_some_and(is_loopback) {
        client = client.no_proxy();
    }
    let client = client
        .build()
        .map_err(|error| format!("cannot be reached: {}", result::cause(&error)))?;
    Ok(StreamableHttpClientTransport::with_client(
        TolerantClient(client),
        config,
    ))
}

fn is_loopback(host: &Host<&str>) -> bool {
    match host {
        Host::Domain(name) => *name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    }
}

/// Repairs error responses that `rmcp` would ignore, which would leave their requests waiting.
#[derive(Clone)]
pub(super) struct TolerantClient(reqwest::Client);

impl StreamableHttpClient for TolerantClient {
    type Error = reqwest::Error;

    async fn post_message(
        &self,
        uri: Arc<str>,
        message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        token: Option<String>,
        headers: Headers,
    ) -> Sent<StreamableHttpPostResponse> {
        let id = match &message {
            JsonRpcMessage::Request(request) => Some(request.id.clone()),
            _ => None,
        };
        let has_session = session.is_some();
        let mut response = if token.is_none() && exchange::is_about_tools(&message) {
            let request = self.0.post(&*uri).headers(headers.into_iter().collect());
            exchange::send(request.json(&message), session.as_deref()).await?
        } else {
            self.0
                .post_message(uri, message, session, token, headers)
                .await?
        };
        if let StreamableHttpPostResponse::Json(JsonRpcMessage::Error(refusal), _) = &mut response {
            if has_session && refusal.error.message.starts_with(SESSION_REFUSED) {
                return Err(StreamableHttpError::SessionExpired);
            }
            // A server that refuses a request before reading it does not know its id.
            refusal.id = id;
        }
        Ok(match response {
            StreamableHttpPostResponse::Sse(events, session) => {
                StreamableHttpPostResponse::Sse(repair::events(events), session)
            }
            other => other,
        })
    }

    async fn delete_session(
        &self,
        uri: Arc<str>,
        session: Arc<str>,
        token: Option<String>,
        headers: Headers,
    ) -> Sent<()> {
        self.0.delete_session(uri, session, token, headers).await
    }

    async fn get_stream(
        &self,
        uri: Arc<str>,
        session: Option<Arc<str>>,
        last_event: Option<String>,
        token: Option<String>,
        headers: Headers,
    ) -> Sent<BoxedSseResponse> {
        self.0
            .get_stream(uri, session, last_event, token, headers)
            .await
            .map(repair::events)
    }
}
