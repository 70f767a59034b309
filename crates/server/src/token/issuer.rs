//! The settings of an identity provider whose JWTs the node accepts, from an entry of `api.issuers`.

use std::sync::Arc;

use crane_core::ToolName;
use url::{Host, Url};

use super::hidden::Hidden;
use super::role::Role;

/// An entry of `api.issuers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Issuer {
    pub(crate) name: String,
    /// The issuer's URL, without a trailing slash.
    pub(crate) url: String,
    pub(crate) audience: String,
    /// Set if the entry has a `client_id`.
    pub(crate) client: Option<Client>,
    pub(crate) claims: ClaimNames,
    /// Each group with a role that it gives.
    pub(crate) roles: Vec<(String, Role)>,
    /// The workflows and stored plans that the issuer's callers may start, if they are bound to a tenant.
    pub(crate) starts: Arc<[Arc<str>]>,
    /// The limits of the role `work`, as in a [`Principal`](super::principal::Principal).
    pub(crate) tools: Option<Arc<[ToolName]>>,
    pub(crate) calls: Option<Arc<[ToolName]>>,
}

/// The OAuth client, such as the console or a service, as it is registered with the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Client {
    pub(crate) id: String,
    /// Whether the console offers to sign in with it.
    pub(crate) is_console: bool,
    pub(crate) secret: Option<Hidden>,
    /// The scopes to request. `None` derives them from what the provider supports.
    pub(crate) scopes: Option<Vec<String>>,
}

/// The claims that describe a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClaimNames {
    pub(crate) name: String,
    pub(crate) groups: String,
    /// The claim with the tenant. If it is set, callers are bound to their tenant.
    pub(crate) tenant: Option<String>,
    /// Whether a groups claim that is one string is split into words.
    pub(crate) split_groups: bool,
    /// Whether groups get their roles regardless of the case of ASCII letters.
    pub(crate) ignore_case: bool,
    /// Whether the tenant may be the one key of an object.
    pub(crate) tenant_from_key: bool,
}

/// Checks the URL of an issuer, and returns it without a slash at its end.
///
/// # Errors
/// What is wrong, without the URL: it may contain a password.
pub(crate) fn check_url(text: &str) -> Result<String, String> {
    let url = Url::parse(text).ok();
    let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic());
    let url = url.filter(|url| is_plain && (url.scheme() == "https" || is_local_http(url)));
    let url = url.ok_or(
        "must be a URL with https, such as \"https://login.example.com\"; http is only for loopback",
    )?;
    if !url.username().is_empty() || url.password().is_some() || text.contains(['?', '#']) {
        return Err("must not contain a user, a password, a query or a fragment".to_owned());
    }
    let text = text.trim_end_matches('/');
    match text.ends_with(DISCOVERY) {
        true => Err(format!("must be the issuer itself; remove {DISCOVERY}")),
        false => Ok(text.to_owned()),
    }
}

/// Where the description of a provider is, below its URL.
pub(crate) const DISCOVERY: &str = "/.well-known/openid-configuration";

pub(crate) fn is_loopback(url: &Url) -> bool {
    url.host().is_some_and(|host| match host {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    })
}

pub(crate) fn is_local_http(url: &Url) -> bool {
    url.scheme() == "http" && is_loopback(url)
}
