//! Maps the claims of a verified JWT to a caller, with its roles, groups and tenant, according to the entries of
//! `api.issuers`.

use std::collections::BTreeSet;
use std::sync::Arc;

use crane_api_types::ErrorType;
use crane_core::approvers::{check_group, identified_name};
use serde_json::Value;

use super::claims::{Claims, members};
use super::refuse;
use crate::api::http::error::ApiError;
use crate::token::issuer::Issuer;
use crate::token::principal::Principal;
use crate::token::role::{Role, Roles};
use crate::token::{self, Bound, Known, TokenHash};

/// Maps a valid token to a caller, using the entries of its provider.
///
/// A token that names a tenant is tried only against the entries that bind callers to a tenant. For other tokens these
/// entries are tried first, and the first entry that grants a role decides. So a customer cannot escape its tenant
/// through another entry, either by omitting the claim or by leaving the customers' groups.
pub(super) fn admit(
    entries: &[Issuer],
    claims: &Claims,
    subject: &str,
    hash: TokenHash,
) -> Result<Known, ApiError> {
    let is_for = |entry: &&Issuer| {
        let mut given = claims.texts("aud");
        given.any(|given| entry.audiences().any(|own| own == given))
            || (entry.client.as_ref()).is_some_and(|own| claims.client() == Some(own.id.as_str()))
    };
    let mut fitting: Vec<&Issuer> = entries.iter().filter(is_for).collect();
    if fitting.is_empty() {
        if let Some(client) = claims.client() {
            return Err(refuse(format!(
                "the token has no audience (the claim aud), and its client_id \"{client:.200}\" is that of no entry \
                 of api.issuers with its issuer"
            )));
        }
        let given = claims
            .get("aud")
            .map_or("missing".to_owned(), Value::to_string);
        let own: BTreeSet<&str> = entries.iter().flat_map(Issuer::audiences).collect();
        let own = Vec::from_iter(own).join("\" or \"");
        return Err(refuse(format!(
            "the audience of the token (the claim aud) is {given:.200}, and must be \"{own}\""
        )));
    }
    if fitting.iter().any(|entry| entry.finds_tenant(claims)) {
        fitting.retain(|entry| entry.claims.tenant.is_some());
    }
    fitting.sort_by_key(|entry| entry.claims.tenant.is_none());
    let mut reasons = Vec::new();
    for entry in fitting {
        match (entry.roles(claims), entry.bound(claims)) {
            (Ok(roles), Ok(bound)) => {
                let caller = entry.caller(claims, subject, roles);
                return Ok(Known {
                    hash,
                    caller,
                    bound,
                });
            }
            (Ok(_), Err(reason)) => return Err(ApiError::new(ErrorType::Forbidden, reason)),
            (Err(reason), bound) => {
                reasons.push(reason);
                reasons.extend(bound.err());
            }
        }
    }
    Err(ApiError::new(ErrorType::Forbidden, reasons.join("; ")))
}

impl Issuer {
    fn audiences(&self) -> impl Iterator<Item = &str> {
        let client = self.client.as_ref().map(|client| client.id.as_str());
        std::iter::once(self.audience.as_str()).chain(client)
    }

    fn groups<'c>(&self, claims: &'c Claims) -> Vec<&'c str> {
        let claim = &self.claims.groups;
        match claims.text(claim).filter(|_| self.claims.split_groups) {
            Some(words) => words.split(' ').collect(),
            None => claims.texts(claim).collect(),
        }
    }

    /// The roles of a token, or why it has none.
    fn roles(&self, claims: &Claims) -> Result<Roles, String> {
        let (name, claim) = (&self.name, &self.claims.groups);
        let problem = if claims.is_unverified(claim) {
            "is an address that the provider has not verified".to_owned()
        } else {
            let folded = |group: &str| match self.claims.ignore_case {
                true => group.to_ascii_lowercase(),
                false => group.to_owned(),
            };
            let groups: BTreeSet<String> = self.groups(claims).into_iter().map(folded).collect();
            let own = self.roles.iter();
            let own = own.filter(|(group, _)| groups.contains(&folded(group)));
            let own: Vec<Role> = own.map(|(_, role)| *role).collect();
            match (Roles::of(&own), claims.get(claim)) {
                (Some(roles), _) => return Ok(roles),
                (None, Some(given)) => format!(
                    "has none of the groups that are listed there; it is {:.300}",
                    given.to_string()
                ),
                (None, None) if claims.is_elsewhere(claim) => {
                    "is absent, since the provider has left it out for its size".to_owned()
                }
                (None, None) => "is absent".to_owned(),
            }
        };
        Err(format!(
            "the token gets no role from api.issuers.{name}.roles: its claim \"{claim}\" {problem}"
        ))
    }

    /// Whether the token has a value in this entry's tenant claim.
    fn finds_tenant(&self, claims: &Claims) -> bool {
        let given = (self.claims.tenant.as_ref()).and_then(|claim| claims.get(claim));
        given.is_some_and(|given| !members(given).is_empty())
    }

    fn bound(&self, claims: &Claims) -> Result<Option<Bound>, String> {
        let Some(claim) = &self.claims.tenant else {
            return Ok(None);
        };
        let name = &self.name;
        let reason = |problem: &str| {
            format!(
                "the token gets no tenant from api.issuers.{name}: its claim \"{claim}\" {problem}"
            )
        };
        let given = claims.get(claim);
        let given = given.ok_or_else(|| reason("is absent"))?;
        let tenant = match members(given) {
            _ if claims.is_unverified(claim) => {
                Err("is an address that the provider has not verified".to_owned())
            }
            [Value::String(text)] => token::tenant(text),
            [Value::Number(number)] if !number.is_f64() => token::tenant(&number.to_string()),
            [Value::Object(by_name)] if self.claims.tenant_from_key && by_name.len() == 1 => {
                token::tenant(by_name.keys().next().map_or("", String::as_str))
            }
            _ => Err(format!(
                "must be one string or one whole number, or with claims.tenant_from_key an object with one key; it is {:.300}",
                given.to_string()
            )),
        };
        Ok(Some(Bound {
            tenant: tenant.map_err(|problem| reason(&problem))?,
            starts: Arc::clone(&self.starts),
        }))
    }

    fn caller(&self, claims: &Claims, subject: &str, roles: Roles) -> Principal {
        // Customers may be able to name groups of their own, which must not pass for those of the staff.
        let counts = |name: &&str| {
            let mut listed = self.roles.iter().map(|(group, _)| group);
            self.claims.tenant.is_none() || listed.any(|group| group == name)
        };
        let groups = self.groups(claims).into_iter().filter(counts);
        let groups: Vec<Arc<str>> = groups.filter_map(|name| check_group(name).ok()).collect();
        let is_limited =
            roles.widest == Role::Work || (roles.also_works && roles.widest != Role::Admin);
        let shown = claims.text(&self.claims.name).unwrap_or(subject);
        let aliases = claims.text(&self.claims.name).into_iter().chain([subject]);
        Principal {
            name: Some(identified_name(shown, number(&self.url, subject))),
            aliases: Some(aliases.map(|name| name.trim().into()).collect()),
            tools: self.tools.clone().filter(|_| is_limited),
            calls: self.calls.clone().filter(|_| is_limited),
            groups: (!groups.is_empty()).then(|| groups.into()),
            ..Principal::new(roles)
        }
    }
}

/// A stable number that identifies a subject of an issuer. It appears in stored events, so its computation must never
/// change.
fn number(url: &str, subject: &str) -> u64 {
    // No URL has a line break.
    let hash = blake3::hash(format!("{url}\n{subject}").as_bytes());
    let first = hash.as_bytes().first_chunk().copied();
    u64::from_be_bytes(first.unwrap_or_default())
}
