//! If a secret has a `hosts` setting, keeps the `http` tool from sending the secret to any other host. Each request is
//! checked, also after a redirect.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crane_actors::secrets::GivenSecret;
use crane_core::tool::ToolError;
use reqwest::header::{AUTHORIZATION, COOKIE, HeaderName, PROXY_AUTHORIZATION};
use url::Url;

use super::guard::{Allowed, AllowedError};
use super::request::Request;

/// Headers that are removed when a redirect leads to another origin.
const CREDENTIALS: [HeaderName; 3] = [AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION];

/// A host that may get a secret: as in `allow`, with or without a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient {
    host: Allowed,
    port: Option<u16>,
}

impl FromStr for Recipient {
    type Err = AllowedError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(host) = text.parse() {
            return Ok(Self { host, port: None });
        }
        let with_port = text.rsplit_once(':').and_then(|(host, port)| {
            let host = host.trim_start_matches('[').trim_end_matches(']');
            Some((host, port.parse().ok()?))
        });
        let (host, port) = with_port.ok_or_else(|| AllowedError::new(text))?;
        let host = host.parse().map_err(|_| AllowedError::new(text))?;
        Ok(Self {
            host,
            port: Some(port),
        })
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) if self.host.is_ipv6() => write!(f, "[{}]:{port}", self.host),
            Some(port) => write!(f, "{}:{port}", self.host),
            None => self.host.fmt(f),
        }
    }
}

impl Recipient {
    fn is(&self, url: &Url) -> bool {
        let port = self
            .port
            .is_none_or(|port| url.port_or_known_default() == Some(port));
        port && self.host.matches(url)
    }
}

/// The hosts of each secret; one that is missing here may go to any host.
pub type Recipients = BTreeMap<String, Vec<Recipient>>;

/// The secrets of one call, and where they may go.
#[derive(Clone, Copy, Debug)]
pub(super) struct Carried<'c> {
    pub(super) recipients: &'c Recipients,
    pub(super) secrets: &'c [GivenSecret],
}

impl Carried<'_> {
    /// Checks the first request, any part of which may contain the secrets.
    pub(super) fn check(&self, url: &Url) -> Result<(), ToolError> {
        for GivenSecret { name, .. } in self.secrets {
            let Some(hosts) = self.recipients.get(&**name) else {
                continue;
            };
            if !hosts.iter().any(|host| host.is(url)) {
                let hosts: Vec<String> = hosts.iter().map(Recipient::to_string).collect();
                return Err(ToolError::invalid_input(format!(
                    "secret \"{name}\" may not be sent to {}; secrets.{name}.hosts contains {}",
                    url.host_str().unwrap_or_default(),
                    hosts.join(", "),
                )));
            }
        }
        Ok(())
    }

    /// Prepares the next request of a redirect from `from`: removes the credentials and the headers
    /// with secrets that must not follow. Where the body or the URL has such a secret, the redirect
    /// cannot be followed.
    pub(super) fn redirect(&self, from: &Url, next: &mut Request) -> Result<(), ToolError> {
        let (may_follow, must_stay): (Vec<_>, Vec<_>) = self
            .secrets
            .iter()
            .partition(|secret| self.may_follow(secret, from, &next.url));
        let leaves = from.origin() != next.url.origin();
        let stays: Vec<HeaderName> = next
            .headers
            .iter()
            .filter(|(name, value)| {
                let value = String::from_utf8_lossy(value.as_bytes());
                let has = |secrets: &[&GivenSecret]| secrets.iter().any(|s| s.is_in(&value));
                has(&must_stay) || leaves && CREDENTIALS.contains(name) && !has(&may_follow)
            })
            .map(|(name, _)| name.clone())
            .collect();
        for name in stays {
            next.headers.remove(name);
        }
        let body = next.body.as_deref().unwrap_or_default();
        let is_left =
            |secret: &&&GivenSecret| secret.is_in(body) || secret.is_in(next.url.as_str());
        match must_stay.iter().find(is_left) {
            Some(secret) => Err(ToolError::permanent(format!(
                "{} redirects to {}, which may not receive secret \"{}\"",
                from.origin().ascii_serialization(),
                next.url.origin().ascii_serialization(),
                secret.name
            ))),
            None => Ok(()),
        }
    }

    /// Whether a secret may follow a redirect: to the same origin or to one of its hosts, and never
    /// from an encrypted connection to a plain one.
    fn may_follow(&self, secret: &GivenSecret, from: &Url, to: &Url) -> bool {
        let is_known = match self.recipients.get(&*secret.name) {
            Some(hosts) => hosts.iter().any(|host| host.is(to)),
            None => from.origin() == to.origin(),
        };
        is_known && (from.scheme() != "https" || to.scheme() == "https")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn finds_a_secret_in_every_part_of_a_url() {
        let mut values: Vec<String> = (' '..='~').map(|c| format!("ab{c}é{c}cd")).collect();
        values.push((' '..='~').collect());
        for value in values {
            let secret = GivenSecret::new("KEY", value.clone());
            let base = Url::parse("https://a.example/").unwrap();
            let mut urls = vec![base.clone(); 5];
            urls[0].set_path(&value);
            urls[1].set_query(Some(&value));
            urls[2].query_pairs_mut().append_pair("key", &value);
            urls[3].path_segments_mut().unwrap().push(&value);
            urls[4] = Url::parse(&format!("https://a.example/x{value}")).unwrap();
            for url in urls {
                assert!(secret.is_in(url.as_str()), "{value} {url}");
            }
            assert!(!secret.is_in(base.as_str()), "{value}");
        }
    }

    #[test]
    fn a_recipient_is_a_host_with_or_without_a_port() {
        for (recipient, url, wanted) in [
            ("api.example", "https://api.example/x", true),
            ("api.example", "http://api.example:8080/x", true),
            ("api.example:443", "https://api.example/x", true),
            ("api.example:443", "http://api.example/x", false),
            ("*.example", "https://api.example/", true),
            ("api.example", "https://api.example.evil/", false),
            ("api.example", "https://api.example@evil/", false),
            ("127.0.0.1:81", "http://127.0.0.1:82/", false),
            ("[::1]:81", "http://[::1]:81/", true),
            ("::1", "http://[::1]:81/", true),
        ] {
            let parsed: Recipient = recipient.parse().unwrap();
            assert_eq!(
                parsed.is(&Url::parse(url).unwrap()),
                wanted,
                "{recipient} {url}"
            );
        }
        for text in [
            "api.example:443",
            "127.0.0.1:81",
            "[::1]:81",
            "::1",
            "10.0.0.0/8",
        ] {
            assert_eq!(text.parse::<Recipient>().unwrap().to_string(), text);
        }
        for text in ["", "a b", "host:port", "https://a", "a/b:1"] {
            assert!(text.parse::<Recipient>().is_err(), "{text}");
        }
    }
}
