//! The proxy that requests go through, and the hosts that are called without it.

use std::fmt;
use std::str::FromStr;

use url::{Host, Url};

use super::guard::Allowed;

/// The address of an HTTP proxy, which may contain a user name and a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy(Url);

/// An invalid proxy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid proxy; use the URL of an HTTP proxy, such as \"http://proxy.internal:3128\"")]
pub struct ProxyError;

impl FromStr for Proxy {
    type Err = ProxyError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let url = Url::parse(text).map_err(|_| ProxyError)?;
        let is_bare = matches!(url.path(), "" | "/") && url.query().is_none();
        let is_proxy = matches!(url.scheme(), "http" | "https") && url.has_host() && is_bare;
        if is_proxy {
            Ok(Self(url))
        } else {
            Err(ProxyError)
        }
    }
}

impl fmt::Display for Proxy {
    /// The URL without its password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut url = self.0.clone();
        if url.password().is_some() {
            // Possible for every URL with a host.
            let _ = url.set_password(Some("***"));
        }
        write!(f, "{url}")
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// How a URL is reached.
#[derive(Clone, Debug, Default)]
pub(super) struct Route {
    proxy: Option<Proxy>,
    /// Hosts that are called directly.
    direct: Vec<Allowed>,
}

impl Route {
    pub(super) fn new(proxy: Option<Proxy>, direct: Vec<Allowed>) -> Self {
        Self { proxy, direct }
    }

    /// The proxy for this URL, if any. Loopback hosts are called directly, since a proxy cannot reach this machine by
    /// those names.
    pub(super) fn proxy(&self, url: &Url) -> Option<&Url> {
        let is_direct = is_this_machine(url) || self.direct.iter().any(|entry| entry.matches(url));
        self.proxy
            .as_ref()
            .filter(|_| !is_direct)
            .map(|proxy| &proxy.0)
    }

    /// Whether `name` is the host of the proxy, to which connections are always made.
    pub(super) fn is_proxy(&self, name: &str) -> bool {
        let host = self.proxy.as_ref().and_then(|proxy| proxy.0.host());
        matches!(host, Some(Host::Domain(host)) if host.eq_ignore_ascii_case(name))
    }
}

fn is_this_machine(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn accepts_http_proxies_and_hides_their_password() {
        let proxy: Proxy = "http://me:s3cret@proxy.internal:3128".parse().unwrap();
        assert_eq!(proxy.to_string(), "http://me:***@proxy.internal:3128/");
        assert_eq!(format!("{proxy:?}"), proxy.to_string());
        for text in [
            "",
            "proxy:3128",
            "socks5://proxy",
            "http://",
            "http://proxy/path",
        ] {
            let error = text.parse::<Proxy>().unwrap_err();
            assert!(!error.to_string().contains("path"), "{text}");
        }
    }

    #[test]
    fn calls_excepted_hosts_without_the_proxy() {
        let direct = ["*.internal", "10.0.0.0/8"].map(|entry| entry.parse().unwrap());
        let route = Route::new(Some("http://proxy:1".parse().unwrap()), direct.to_vec());
        let is_direct = |url: &str| route.proxy(&Url::parse(url).unwrap()).is_none();
        assert!(is_direct("http://a.internal/x"));
        assert!(is_direct("https://10.1.2.3:8443/"));
        assert!(is_direct("http://localhost:1/") && is_direct("http://[::1]/"));
        assert!(!is_direct("http://internal/"));
        assert!(!is_direct("http://example.com/"));
        assert!(route.is_proxy("PROXY") && !route.is_proxy("example.com"));
        assert!(
            Route::default()
                .proxy(&Url::parse("http://a/").unwrap())
                .is_none()
        );
    }
}
