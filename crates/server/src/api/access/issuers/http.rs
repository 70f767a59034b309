//! Requests to an identity provider. Each is bounded in time and size, and none is sent unencrypted to another machine.

use std::error::Error;
use std::sync::OnceLock;

use crane_core::limits;
use reqwest::header::{ACCEPT, LOCATION};
use reqwest::{Client, Method, RequestBuilder, Response};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::Url;

use crate::token::issuer::{DISCOVERY, is_local_http, is_loopback};

/// The media type of most documents.
pub(super) const JSON: &str = "application/json";
/// The media types of a set of keys. Kubernetes offers only the second.
const KEY_SET: &str = "application/json, application/jwk-set+json";

/// A provider's OpenID discovery document. Providers that only issue tokens to programs have no sign-in endpoints.
#[derive(Debug, Deserialize)]
pub(super) struct Discovery {
    pub(super) issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) scopes_supported: Option<Vec<String>>,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// The documents that one fetch returns.
#[derive(Debug)]
pub(super) struct Documents {
    pub(super) discovery: Discovery,
    /// The keys as raw JSON. Each is parsed separately, so that a key of an unknown kind does not spoil the others.
    pub(super) keys: Vec<Value>,
}

/// The client for one provider.
#[derive(Debug)]
pub(super) struct Http {
    issuer: String,
    /// Whether the issuer's own URL uses `http`. Only then may the provider name other `http` addresses.
    allows_http: bool,
    /// The HTTP clients for other machines, for loopback, and for loopback without TLS. Each is created on first use,
    /// since loading certificates takes time and can fail.
    clients: [OnceLock<Result<Client, String>>; 3],
}

impl Http {
    pub(super) fn new(issuer: &str) -> Self {
        Self {
            issuer: issuer.to_owned(),
            allows_http: Url::parse(issuer).is_ok_and(|url| is_local_http(&url)),
            clients: Default::default(),
        }
    }

    /// Checks an address that the provider has named.
    pub(super) fn address(&self, text: &str) -> Result<Url, String> {
        let is_safe =
            |url: &Url| url.scheme() == "https" || (self.allows_http && is_local_http(url));
        let url = Url::parse(text).ok().filter(is_safe);
        url.ok_or_else(|| format!("the provider names \"{text:.200}\", which is no URL with https"))
    }

    /// Fetches the description of the provider, and then its keys.
    pub(super) async fn documents(&self) -> Result<Documents, String> {
        #[derive(Deserialize)]
        struct KeySet {
            keys: Vec<Value>,
        }
        let both = async {
            let address = format!("{}{DISCOVERY}", self.issuer);
            let discovery: Discovery = self.get(&address, JSON).await?;
            let (found, own) = (&discovery.issuer, &self.issuer);
            if found.trim_end_matches('/') != own {
                return Err(format!(
                    "the provider calls itself \"{found:.200}\", and the url is \"{own}\"; they must be the same"
                ));
            }
            let KeySet { keys } = self.get(&discovery.jwks_uri, KEY_SET).await?;
            Ok(Documents { discovery, keys })
        };
        let most = limits::ISSUER_TIMEOUT;
        let fetched = tokio::time::timeout(most, Box::pin(both)).await;
        fetched.map_err(|_| format!("the provider has not answered within {most:?}"))?
    }

    async fn get<T: DeserializeOwned>(&self, address: &str, accept: &str) -> Result<T, String> {
        let mut url = self.address(address)?;
        for _ in 0..=limits::ISSUER_REDIRECTS {
            let failed = |problem: String| format!("GET {url}: {problem}");
            let response = send(self.request(Method::GET, &url, accept)?)
                .await
                .map_err(failed)?;
            let status = response.status();
            if status.is_success() {
                return json(response).await.map_err(failed);
            }
            let next = response.headers().get(LOCATION);
            let next = next.filter(|_| status.is_redirection());
            let next = next.and_then(|next| url.join(next.to_str().ok()?).ok());
            let next = next.ok_or_else(|| failed(format!("status {status}")))?;
            url = self.address(next.as_str())?;
        }
        Err(format!("GET {address:.200}: too many redirects"))
    }

    /// A request to an [`Self::address`]. It follows no redirect.
    pub(super) fn request(
        &self,
        method: Method,
        url: &Url,
        accept: &str,
    ) -> Result<RequestBuilder, String> {
        let (is_local, is_plain) = (is_loopback(url), is_local_http(url));
        let client =
            self.clients[usize::from(is_local) + usize::from(is_plain)].get_or_init(|| {
                let mut builder = Client::builder()
                    .user_agent(concat!("crane/", env!("CARGO_PKG_VERSION")))
                    .redirect(reqwest::redirect::Policy::none())
                    // Requests are rare, and one on a connection that has died meanwhile would fail.
                    .pool_max_idle_per_host(0)
                    .timeout(limits::ISSUER_TIMEOUT);
                if is_local {
                    builder = builder.no_proxy();
                }
                if is_plain {
                    builder = builder.tls_certs_only([]);
                }
                builder.build().map_err(|error| {
                    let advice = "are the system's CA certificates installed?";
                    format!("cannot start the HTTP client: {}; {advice}", cause(&error))
                })
            });
        let request = client.as_ref()?.request(method, url.clone());
        Ok(request.header(ACCEPT, accept))
    }
}

/// Sends a request.
pub(super) async fn send(request: RequestBuilder) -> Result<Response, String> {
    request.send().await.map_err(|error| cause(&error))
}

/// Reads the body of a response, whatever type it claims to have.
pub(super) async fn json<T: DeserializeOwned>(mut response: Response) -> Result<T, String> {
    let (mut body, most) = (Vec::new(), limits::ISSUER_RESPONSE_BYTES);
    while let Some(chunk) = response.chunk().await.map_err(|error| cause(&error))? {
        if body.len() + chunk.len() > most {
            return Err(format!("the response has more than {most} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&body)
        .map_err(|error| format!("unexpected response: {:.200}", error.to_string()))
}

/// The innermost error, which says the most.
fn cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
