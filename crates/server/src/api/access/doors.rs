//! Protects against cross-site request forgery and DNS rebinding, by checking the origin and the `Host` of each
//! request. `Doors` holds the origins and hosts that are allowed.
//!
//! A page may make its visitor's browser send requests to any address, also to a node that only
//! that machine reaches. It cannot read the answers, but a changing request has done its work by
//! then. Browsers name the page's origin, so that such a request can be refused:
//!
//! ```text
//!   GET, HEAD, OPTIONS ────────────────────────────────> passes: changes nothing
//!   the link to a question of a follow link; /chat/ ───> passes: it has a proof of its own
//!   Sec-Fetch-Site: same-origin, none ─────────────────> passes
//!   Sec-Fetch-Site: other     Origin in cors_origins ──> passes, otherwise 403
//!   Origin alone              in cors_origins, own ────> passes, otherwise 403
//!   neither (curl, SDKs) ──────────────────────────────> passes
//! ```
//!
//! With a DNS name that changes its address (DNS rebinding) a page can make this node its own
//! origin. On a node without tokens, whose address is all that protects it, the `Host` must
//! therefore be an IP address, `localhost`, or in `api.hosts`.

use std::net::{Ipv4Addr, Ipv6Addr};

use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, header};
use crane_api_types::ErrorType;
use serde_json::json;

use super::any_origin;
use crate::api::http::error::{ApiError, shorten};
use crate::config::ApiConfig;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Which origins and hosts a node accepts.
#[derive(Clone, Debug)]
pub(in crate::api) struct Doors {
    origins: Vec<String>,
    /// The origin of `api.public_url`.
    public: Option<String>,
    /// `None` where tokens protect the node, and any host is accepted.
    hosts: Option<Vec<String>>,
}

impl Doors {
    /// The rules that follow from the configuration.
    pub(in crate::api) fn new(config: &ApiConfig) -> Self {
        Self {
            origins: config.cors_origins.clone(),
            public: config.public_url.as_deref().map(origin_of),
            hosts: config.tokens.is_empty().then(|| config.hosts.clone()),
        }
    }

    /// Whether a request may pass.
    ///
    /// # Errors
    /// `forbidden`, with the setting that would let it pass.
    pub(in crate::api) fn check<B>(&self, request: &Request<B>) -> Result<(), ApiError> {
        let headers = request.headers();
        if let Some(known) = &self.hosts
            && let Some(foreign) = hosts(request).find(|host| !is_known(host, known))
        {
            return Err(foreign_host(foreign));
        }
        if request.method().is_safe()
            || self.is_own_or_allowed(request)
            || any_origin::is_open(request.uri().path())
        {
            return Ok(());
        }
        Err(foreign_origin(headers.get(header::ORIGIN)))
    }

    fn is_own_or_allowed<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers();
        let site = Given::of(headers, &SEC_FETCH_SITE);
        if matches!(site, Given::Once("same-origin" | "none")) {
            return true;
        }
        match (Given::of(headers, &header::ORIGIN), site) {
            (Given::Never, Given::Never) => true,
            (Given::Once(origin), site) => {
                let is_allowed = |allowed: &String| allowed == "*" || same(allowed, origin);
                self.origins.iter().any(is_allowed)
                    || (matches!(site, Given::Never) && self.is_own(origin, request))
            }
            (Given::Never | Given::Otherwise, _) => false,
        }
    }

    fn is_own<B>(&self, origin: &str, request: &Request<B>) -> bool {
        self.public.as_deref().is_some_and(|own| same(own, origin))
            || hosts(request).any(|host| is_at(origin, host))
    }
}

/// How often a header was given.
#[derive(Clone, Copy, Debug)]
enum Given<'a> {
    Never,
    Once(&'a str),
    /// The header was given more than once, or is not text.
    Otherwise,
}

impl<'a> Given<'a> {
    fn of(headers: &'a HeaderMap, name: &HeaderName) -> Self {
        let mut values = headers.get_all(name).iter();
        match (values.next(), values.next()) {
            (None, _) => Self::Never,
            (Some(only), None) => only.to_str().map_or(Self::Otherwise, Self::Once),
            (Some(_), Some(_)) => Self::Otherwise,
        }
    }
}

/// The names by which a request calls this node: `Host`, or `:authority` of HTTP/2. Browsers always
/// send one; a request without any was sent by a program.
fn hosts<B>(request: &Request<B>) -> impl Iterator<Item = &str> {
    let headers = request.headers();
    let authority = match headers.contains_key(header::HOST) {
        true => None,
        false => request.uri().authority().map(|given| given.as_str()),
    };
    let given = headers.get_all(header::HOST).iter();
    // A header that is not text matches no host.
    given
        .map(|host| host.to_str().unwrap_or_default())
        .chain(authority)
}

fn is_known(given: &str, known: &[String]) -> bool {
    let Some((host, _)) = split(given) else {
        return false;
    };
    let is_address = match host.strip_prefix('[') {
        Some(rest) => rest.trim_end_matches(']').parse::<Ipv6Addr>().is_ok(),
        None => host.parse::<Ipv4Addr>().is_ok(),
    };
    let is_listed = |name: &String| same(name, host) || same(name, given);
    is_address || same(host, "localhost") || known.iter().any(is_listed)
}

/// Host and port of an authority; the port may be empty.
fn split(authority: &str) -> Option<(&str, &str)> {
    let end = match authority.starts_with('[') {
        true => authority.find(']')? + 1,
        false => authority.find(':').unwrap_or(authority.len()),
    };
    let (host, rest) = authority.split_at(end);
    let port = match rest {
        "" => "",
        rest => rest.strip_prefix(':')?,
    };
    port.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then_some((host, port))
}

/// Whether an origin is a page of `host`, with any scheme: a proxy may add TLS.
fn is_at(origin: &str, host: &str) -> bool {
    let (authority, default) = match (
        origin.strip_prefix("http://"),
        origin.strip_prefix("https://"),
    ) {
        (Some(authority), _) => (authority, "80"),
        (None, Some(authority)) => (authority, "443"),
        (None, None) => return false,
    };
    let (Some((name, port)), Some((own, own_port))) = (split(authority), split(host)) else {
        return false;
    };
    let is_default = |port: &str| port.is_empty() || port == default;
    same(name, own) && (port == own_port || (is_default(port) && is_default(own_port)))
}

/// The scheme, host and port of a URL, as browsers write an origin: without the scheme's default port.
fn origin_of(url: &str) -> String {
    let start = url.find("://").map_or(0, |at| at + 3);
    let end = url[start..].find('/').map_or(url.len(), |at| start + at);
    let origin = &url[..end];
    let port = if origin.starts_with("https") {
        ":443"
    } else {
        ":80"
    };
    origin.strip_suffix(port).unwrap_or(origin).to_owned()
}

fn same(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}

fn foreign_host(host: &str) -> ApiError {
    let host = shorten(host);
    let detail = format!(
        "unknown host \"{host}\"; if it is a name of this node, add it to api.hosts in crane.toml"
    );
    ApiError::new(ErrorType::Forbidden, detail)
        .with(json!({ "setting": "api.hosts", "host": host }))
}

fn foreign_origin(origin: Option<&HeaderValue>) -> ApiError {
    let origin = origin.map(|origin| shorten(&String::from_utf8_lossy(origin.as_bytes())));
    let page = origin.as_deref().unwrap_or("another site");
    let detail = format!(
        "a page of {page} may not change anything on this node; to allow it, add its origin to \
         api.cors_origins"
    );
    ApiError::new(ErrorType::Forbidden, detail)
        .with(json!({ "setting": "api.cors_origins", "origin": origin }))
}

#[cfg(test)]
mod tests {
    use axum::http::Method;

    use super::*;
    use crate::config::Config;
    use crate::token::TokenHash;

    fn config() -> ApiConfig {
        Config::default().api
    }

    /// The setting that refuses a request with these headers.
    fn refuses(config: &ApiConfig, method: &Method, headers: &[(&str, &str)]) -> Option<String> {
        let mut request = Request::builder().method(method).uri("/api/v1/runs");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let refused = Doors::new(config).check(&request.body(()).unwrap());
        refused.err().map(|error| {
            assert_eq!(error.error_type, ErrorType::Forbidden);
            let setting = error.details["setting"].as_str().unwrap();
            assert!(error.detail.contains(setting), "{}", error.detail);
            setting.to_owned()
        })
    }

    #[test]
    fn refuses_foreign_hosts_when_there_are_no_tokens() {
        let mut config = config();
        config.hosts = vec!["crane.internal".to_owned(), "other:81".to_owned()];
        let refused = |config: &ApiConfig, host| refuses(config, &Method::GET, &[("host", host)]);
        for good in [
            "127.0.0.1",
            "127.0.0.1:8080",
            "192.168.1.5:80",
            "[::1]",
            "[::1]:8080",
            "localhost",
            "LocalHost:8080",
            "crane.internal:8080",
            "CRANE.internal",
            "other:81",
        ] {
            assert_eq!(refused(&config, good), None, "{good}");
        }
        for bad in [
            "evil.example",
            "evil.example:8080",
            "127.0.0.1.evil.example",
            "localhost.evil.example",
            "crane.internal.evil.example",
            "[::1]evil.example",
            "[::1",
            "localhost:evil",
            "127.0.0.1@evil.example",
            "evil.example:127.0.0.1",
            "other",
            "other:82",
            "x",
            "",
        ] {
            assert_eq!(refused(&config, bad).as_deref(), Some("api.hosts"), "{bad}");
        }
        let two = [("host", "localhost"), ("host", "evil.example")];
        assert!(refuses(&config, &Method::GET, &two).is_some());
        assert_eq!(refuses(&config, &Method::GET, &[]), None, "a program");
        config.tokens = [TokenHash::of(b"t")].into_iter().collect();
        assert_eq!(refused(&config, "evil.example"), None, "tokens protect it");
    }

    #[test]
    fn refuses_changes_by_pages_of_other_origins() {
        let mut config = config();
        config.cors_origins = vec!["https://allowed.example".to_owned()];
        config.public_url = Some("https://crane.example:443/sub".to_owned());
        let site = |site: &'static str| ("sec-fetch-site", site);
        let origin = |origin: &'static str| ("origin", origin);
        let own = ("host", "127.0.0.1:8080");
        let passes: [&[(&'static str, &'static str)]; 9] = [
            &[],
            &[site("same-origin"), origin("http://127.0.0.1:8080")],
            &[site("none")],
            &[site("cross-site"), origin("https://allowed.example")],
            &[site("same-site"), origin("https://allowed.example")],
            &[origin("https://allowed.example")],
            &[origin("http://127.0.0.1:8080")],
            &[origin("https://127.0.0.1:8080")],
            &[origin("https://crane.example")],
        ];
        let refused: [&[(&'static str, &'static str)]; 12] = [
            &[site("cross-site")],
            &[site("cross-site"), origin("https://evil.example")],
            &[site("cross-site"), origin("null")],
            // Another port of the same machine is the same site and another origin.
            &[site("same-site"), origin("http://127.0.0.1:9000")],
            &[site("cross-site"), origin("http://127.0.0.1:8080")],
            &[site("cross-site"), origin("https://crane.example")],
            &[site("None")],
            &[site("none"), site("cross-site")],
            &[origin("https://evil.example")],
            &[origin("http://127.0.0.1:9000")],
            &[origin("http://127.0.0.1")],
            &[origin("null")],
        ];
        let at_own_host = |headers: &[(&'static str, &'static str)]| {
            let mut all = vec![own];
            all.extend_from_slice(headers);
            all
        };
        for method in [Method::POST, Method::PUT, Method::DELETE, Method::PATCH] {
            for headers in passes {
                let headers = at_own_host(headers);
                assert_eq!(refuses(&config, &method, &headers), None, "{headers:?}");
            }
            for headers in refused {
                let headers = at_own_host(headers);
                let setting = refuses(&config, &method, &headers);
                assert_eq!(setting.as_deref(), Some("api.cors_origins"), "{headers:?}");
            }
        }
        let evil = at_own_host(&[site("cross-site"), origin("https://evil.example")]);
        assert_eq!(refuses(&config, &Method::GET, &evil), None, "it only reads");
        config.cors_origins = vec!["*".to_owned()];
        assert_eq!(refuses(&config, &Method::POST, &evil), None);
    }
}
