//! The `http` tool: sends one request, follows its redirects, returns the response as JSON.
//!
//! ```text
//!   input ──> request ──> guard (scheme, literal address) ──> client ──> response ──> output
//!                ^                                              │ names go through resolver,
//!                │                                              │ which asks the guard again
//!                └──────────── redirect, at most 10 ────────────┘
//! ```
//!
//! Plans come from prompts and from other people, so a URL may be hostile: private, loopback,
//! link-local and other special-purpose addresses are refused, whether the URL contains them, DNS
//! returns them (the check is on the addresses that the connection uses, so a name cannot resolve
//! differently afterwards) or a redirect leads to them. A proxy resolves names itself, behind that
//! check: so only a configured one is used and not that of the environment, and names that can be
//! resolved here are checked before.

mod address;
mod body;
mod content;
mod deliver;
mod guard;
mod proxy;
mod redirect;
mod request;
mod resolver;
mod response;
mod secrets;

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crane_actors::memory::{Hold, Memory};
use crane_actors::notify::courier::Courier;
use crane_actors::tool::{CallContext, Downloaded, Downloader, Outcome, Tool};
use crane_core::Limits;
use crane_core::breaker::BreakerPolicy;
use crane_core::limits::{HTTP_CONNECT_TIMEOUT, HTTP_HEADERS, HTTP_REDIRECTS, HTTP_RETRY_AFTER};
use crane_core::tool::{ErrorKind, ToolError, ToolSpec};
use futures_util::future::{BoxFuture, FutureExt};
use reqwest::{Client, ClientBuilder, Response};
use serde_json::{Value, json};
use url::Url;

use body::Room;
use guard::{Guard, Refused};
use proxy::Route;
use request::Request;
use resolver::Resolver;
use response::Bounds;
use secrets::Carried;

pub use content::MediaType;
pub use guard::{Allowed, AllowedError};
pub use proxy::{Proxy, ProxyError};
pub use secrets::{Recipient, Recipients};

/// The name plans use.
pub const NAME: &str = "http";

/// The settings of the `http` tool.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpConfig {
    /// Whether all private, loopback and other special-purpose addresses may be called.
    pub allow_private: bool,
    /// Hosts (`quotes.internal`, `*.internal`) and networks (`10.1.0.0/16`, `::1`) that may be
    /// called although their addresses are private or special.
    pub allow: Vec<Allowed>,
    /// Largest body of a response, decompressed, in bytes.
    pub response_bytes: usize,
    /// Calls to one host that may run at once; further ones wait.
    pub parallel: usize,
    /// Calls to one host that may start in a second; `None` for no limit.
    pub rate: Option<u32>,
    /// When the breaker of a host opens and closes.
    pub breaker: BreakerPolicy,
    /// Longest wait that a Retry-After header may ask for.
    pub retry_after_max: Duration,
    /// The proxy for all requests.
    pub proxy: Option<Proxy>,
    /// Hosts and networks that are called without the proxy.
    pub no_proxy: Vec<Allowed>,
    /// The hosts that may get a secret, by its name; a secret that is missing here may go to any.
    pub recipients: Recipients,
}

impl Default for HttpConfig {
    fn default() -> Self {
        Self {
            allow_private: false,
            allow: Vec::new(),
            response_bytes: Limits::default().payload_bytes,
            parallel: 256,
            rate: None,
            breaker: BreakerPolicy::default(),
            retry_after_max: HTTP_RETRY_AFTER,
            proxy: None,
            no_proxy: Vec::new(),
            recipients: Recipients::new(),
        }
    }
}

/// The `http` tool.
#[derive(Clone, Debug)]
pub struct HttpTool {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    guard: Arc<Guard>,
    route: Route,
    bounds: Bounds,
    recipients: Recipients,
    parallel: usize,
    rate: Option<u32>,
    breaker: BreakerPolicy,
    /// The client for requests without TLS, which works on a system without CA certificates.
    plain_client: LazyClient,
    /// The client for requests with TLS. Making it reads the system's certificates, which takes a while and fails
    /// where they are missing.
    tls_client: LazyClient,
}

/// A client that is built at its first request, or the reason why it cannot be built. Most commands never need one.
type LazyClient = OnceLock<Result<Client, Arc<str>>>;

impl HttpTool {
    /// The tool with these settings.
    pub fn new(config: HttpConfig) -> Self {
        Self {
            shared: Arc::new(Shared {
                guard: Arc::new(Guard::new(config.allow_private, config.allow)),
                route: Route::new(config.proxy, config.no_proxy),
                bounds: Bounds {
                    body_bytes: config.response_bytes,
                    retry_after: config.retry_after_max,
                },
                recipients: config.recipients,
                parallel: config.parallel,
                rate: config.rate,
                breaker: config.breaker,
                plain_client: OnceLock::new(),
                tls_client: OnceLock::new(),
            }),
        }
    }
}

impl Tool for HttpTool {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            idempotent: false,
            concurrency: self.shared.parallel,
            rate_limit: self.shared.rate,
            breaker: self.shared.breaker.clone(),
            ..ToolSpec::new(
                NAME,
                "Makes an HTTP request and returns status, headers and body.",
                schema(),
            )
        }
    }

    /// Scheme, host and port: where the request goes first, before any redirect.
    fn endpoint(&self, input: &Value) -> Option<String> {
        let url: Url = input.get("url")?.as_str()?.parse().ok()?;
        let origin = url.origin();
        origin.is_tuple().then(|| origin.ascii_serialization())
    }

    fn call(
        &self,
        input: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let unlimited = Memory::new(usize::MAX).hold();
        let download = self.download(input, context, unlimited);
        download.map(|result| result.map(Outcome::from)).boxed()
    }

    fn downloader(&self) -> Option<&dyn Downloader> {
        Some(self)
    }

    fn courier(&self) -> Option<&dyn Courier> {
        Some(self)
    }
}

impl Downloader for HttpTool {
    fn download(
        &self,
        input: Value,
        context: CallContext,
        hold: Hold,
    ) -> BoxFuture<'static, Result<Downloaded, ToolError>> {
        let shared = self.shared.clone();
        async move {
            let request = Request::read(input, &context)?;
            let room = Room::behind(hold);
            // A server may hang up while its response waits for memory. A safe request is then sent again, now that the
            // memory is reserved.
            loop {
                let waited = room.waited();
                let result = shared.call(&request, &context, &room).await;
                let is_cut = matches!(&result, Err(error) if error.kind == ErrorKind::Disconnected);
                if !(is_cut && request.method.is_safe() && room.waited() > waited) {
                    return result;
                }
            }
        }
        .boxed()
    }
}

fn schema() -> Value {
    let scalar = json!({ "type": ["string", "number", "boolean"] });
    let status = json!({ "type": "integer", "minimum": 100, "maximum": 599 });
    json!({
        "type": "object",
        "properties": {
            "method": {
                "enum": request::METHODS,
                "description": "Default: GET."
            },
            "url": {
                "type": "string",
                "minLength": 1,
                "description": "An http or https URL without user name and password."
            },
            "headers": {
                "type": "object",
                "maxProperties": HTTP_HEADERS,
                "additionalProperties": scalar,
                "description": "Headers to send. Idempotency-Key and traceparent are set by \
                                Crane unless given here."
            },
            "query": {
                "type": "object",
                "additionalProperties": {
                    "type": ["string", "number", "boolean", "null", "array"],
                    "items": scalar
                },
                "description": "Parameters to add to the URL; an array sends its name once for \
                                each item, null omits it."
            },
            "json": {
                "description": "The body, sent as JSON. Excludes body."
            },
            "body": {
                "type": "string",
                "description": "The body, sent as it is. Excludes json."
            },
            "expect_status": {
                "type": ["integer", "array"],
                "minimum": 100,
                "maximum": 599,
                "items": status,
                "minItems": 1,
                "description": "The status, or several, that count as success. Default: 200 to \
                                299. A redirect that is expected is not followed."
            }
        },
        "required": ["url"],
        "additionalProperties": false
    })
}

impl Shared {
    async fn call(
        &self,
        request: &Request,
        context: &CallContext,
        room: &Room,
    ) -> Result<Downloaded, ToolError> {
        let mut has_acted = false;
        match self
            .exchange(Cow::Borrowed(request), context, &mut has_acted, room)
            .await
        {
            Err(error) if has_acted => Err(response::after_effect(error)),
            result => result,
        }
    }

    /// Sends the request and follows its redirects. Sets `has_acted` when a service has carried one of them out.
    async fn exchange(
        &self,
        mut request: Cow<'_, Request>,
        context: &CallContext,
        has_acted: &mut bool,
        room: &Room,
    ) -> Result<Downloaded, ToolError> {
        let carried = Carried {
            recipients: &self.recipients,
            secrets: &context.secrets,
        };
        carried.check(&request.url)?;
        for _ in 0..=HTTP_REDIRECTS {
            self.check(&request.url)
                .await
                .map_err(|refused| ToolError::invalid_input(refused.to_string()))?;
            let response = send(self.client(&request.url)?, &request).await?;
            *has_acted |= response::shows_effect(&request, response.status());
            if !request.expects(response.status())
                && let Some(next) = redirect::follow(&request, &response, carried)?
            {
                request = Cow::Owned(next);
                continue;
            }
            return response::read(&request, response, self.bounds, context, room).await;
        }
        Err(ToolError::permanent(format!(
            "{} failed: more than {HTTP_REDIRECTS} redirects",
            request.name()
        )))
    }

    /// Whether `url` may be called, as far as this is known before the connection.
    async fn check(&self, url: &Url) -> Result<(), Refused> {
        self.guard.check(url)?;
        match self.route.proxy(url) {
            Some(_) => resolver::check(&self.guard, url).await,
            None => Ok(()),
        }
    }

    /// The client for a request to `url`.
    fn client(&self, url: &Url) -> Result<&Client, ToolError> {
        let is_https = |url: &Url| url.scheme() == "https";
        let made = if is_https(url) || self.route.proxy(url).is_some_and(is_https) {
            self.tls_client
                .get_or_init(|| self.build(Client::builder()))
        } else {
            self.plain_client
                .get_or_init(|| self.build(Client::builder().tls_certs_only([])))
        };
        made.as_ref().map_err(|cause| {
            ToolError::permanent(format!(
                "cannot start the HTTP client: {cause}; are the system's CA certificates \
                 installed?"
            ))
        })
    }

    fn build(&self, builder: ClientBuilder) -> Result<Client, Arc<str>> {
        let (route, resolver) = (self.route.clone(), self.route.clone());
        builder
            .user_agent(concat!("crane/", env!("CARGO_PKG_VERSION")))
            .redirect(reqwest::redirect::Policy::none())
            .referer(false)
            // Replaces the proxies of the environment.
            .no_proxy()
            .proxy(reqwest::Proxy::custom(move |url| route.proxy(url).cloned()))
            .connect_timeout(HTTP_CONNECT_TIMEOUT)
            .dns_resolver(Arc::new(Resolver::new(self.guard.clone(), resolver)))
            .build()
            .map_err(|error| cause(&error).into())
    }
}

async fn send(client: &Client, request: &Request) -> Result<Response, ToolError> {
    let mut builder = client
        .request(request.method.clone(), request.url.clone())
        .headers(request.headers.clone());
    if let Some(body) = &request.body {
        builder = builder.body(body.clone());
    }
    builder
        .send()
        .await
        .map_err(|error| failed(request, &error))
}

/// The error for a request that got no complete response.
fn failed(request: &Request, error: &reqwest::Error) -> ToolError {
    if let Some(refused) = sources(error).find_map(|source| source.downcast_ref::<Refused>()) {
        return ToolError::invalid_input(refused.to_string());
    }
    let kind = if error.is_timeout() {
        ErrorKind::Timeout
    } else if error.is_builder() {
        ErrorKind::InvalidInput
    } else if error.is_connect() {
        ErrorKind::Transient
    } else {
        // The request may have arrived.
        ErrorKind::Disconnected
    };
    ToolError::new(kind, format!("{} failed: {}", request.name(), cause(error)))
}

/// The innermost cause: the outer ones only add "error sending request" and the URL, whose query
/// may contain secrets.
fn cause(error: &reqwest::Error) -> String {
    match sources(error).last() {
        Some(innermost) => innermost.to_string(),
        None => "unknown cause".to_owned(),
    }
}

fn sources<'a>(
    error: &'a reqwest::Error,
) -> impl Iterator<Item = &'a (dyn std::error::Error + 'static)> {
    let first = std::error::Error::source(error);
    std::iter::successors(first, |error| error.source())
}

#[cfg(test)]
mod tests;
