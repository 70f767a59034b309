//! Reads the claims of a JWT, and checks its issuer and its period of validity.

use crane_core::{Timestamp, limits};
use serde_json::{Map, Value};

use super::Expiry;

/// The last second of the year 9999. Later times cannot be formatted.
const LATEST: f64 = 253_402_200_000.0;

/// The claims of a token.
#[derive(Debug)]
pub(super) struct Claims(Map<String, Value>);

impl Claims {
    /// Reads the claims without checking the signature; `None` if the token is not a JWT.
    pub(super) fn read(token: &[u8]) -> Option<Self> {
        let claims = jsonwebtoken::dangerous::insecure_decode_claims(token);
        claims.ok().map(Self)
    }

    /// The claim with this name, or at this path with dots. One that is null counts as absent.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        find(&self.0, name)
    }

    /// The claim with this name or path, if it is a string that is not empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    /// The strings of a claim that is a list or one string.
    pub(super) fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        let members = self.get(name).map_or(&[][..], members);
        members.iter().filter_map(Value::as_str)
    }

    /// The URL of the token's issuer. Google documents that its tokens may omit the URL's scheme.
    pub(super) fn issuer(&self) -> &str {
        match self.text("iss").unwrap_or_default() {
            "accounts.google.com" => "https://accounts.google.com",
            issuer => issuer,
        }
    }

    /// The client of an access token that names no audience, as those of Cognito do.
    pub(super) fn client(&self) -> Option<&str> {
        let is_such = !self.0.contains_key("aud") && self.text("token_use") == Some("access");
        self.text("client_id").filter(|_| is_such)
    }

    /// Whether `name` is the claim `email`, and the provider marked the address as not verified.
    pub(super) fn is_unverified(&self, name: &str) -> bool {
        let is_false = |given: &Value| *given == false || *given == "false";
        name == "email" && self.get("email_verified").is_some_and(is_false)
    }

    /// Whether the provider has left a claim out for its size, as Entra does with many groups.
    pub(super) fn is_elsewhere(&self, name: &str) -> bool {
        let names = self.get("_claim_names");
        names.is_some_and(|names| names.get(name).is_some())
    }

    /// Checks the issuer and the times, and returns the subject and the expiry.
    pub(super) fn check(&self, issuer: &str, now: Timestamp) -> Result<(&str, Expiry), String> {
        let given = self.issuer();
        if given != issuer {
            return Err(format!(
                "the issuer of the token is \"{given:.200}\", and its provider's is \"{issuer}\""
            ));
        }
        let expiry = self.time("exp")?.map(Expiry);
        let expiry = expiry.ok_or("the token has no expiry (the claim exp); use one that has")?;
        if now >= expiry.deadline() {
            return Err(format!("the token expired at {}; get a new one", expiry.0));
        }
        let begin = self.time("nbf")?;
        if let Some(begin) = begin.filter(|begin| *begin > now.after(limits::ISSUER_LEEWAY)) {
            return Err(format!(
                "the token is not valid before {begin}; compare the clocks of the node and the provider"
            ));
        }
        let subject = self.text("sub");
        let subject =
            subject.ok_or("the token has no subject (the claim sub); use one that has")?;
        Ok((subject, expiry))
    }

    fn time(&self, name: &str) -> Result<Option<Timestamp>, String> {
        let Some(given) = self.get(name) else {
            return Ok(None);
        };
        let wrong = || format!("the claim {name} of the token is not a number of seconds");
        let seconds = given.as_f64().ok_or_else(wrong)?.clamp(0.0, LATEST);
        Ok(Some(Timestamp((seconds * 1e6) as i64)))
    }
}

/// The members of a list, or any other value alone.
pub(super) fn members(value: &Value) -> &[Value] {
    match value {
        Value::Array(members) => members,
        other => std::slice::from_ref(other),
    }
}

/// Looks up a dotted path. Claim names may contain dots themselves, as in `kubernetes.io.namespace`, so the longest
/// existing name is tried first.
fn find<'c>(object: &'c Map<String, Value>, path: &str) -> Option<&'c Value> {
    let whole = object.get(path).filter(|value| !value.is_null());
    whole.or_else(|| {
        path.rmatch_indices('.')
            .find_map(|(dot, _)| find(object.get(&path[..dot])?.as_object()?, &path[dot + 1..]))
    })
}
