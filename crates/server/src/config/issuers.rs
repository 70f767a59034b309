//! `[api.issuers.NAME]`: the identity providers whose tokens are accepted.

use std::sync::Arc;

use serde_json::Value as Json;

use super::names::{NAME_CHARS, is_name};
use super::reader::Reader;
use super::tokens;
use super::value::Value;
use crate::token::hidden::Hidden;
use crate::token::issuer::{ClaimNames, Client, Issuer, check_url};
use crate::token::role::Role;

pub(super) const SETTING: &str = "api.issuers";

/// The entries in the order of the file, since the first one that gives a token a role counts.
pub(super) fn read(reader: &mut Reader) -> Vec<Issuer> {
    let mut names = reader.tables(SETTING);
    names.sort_by_key(|name| reader.line(&format!("{SETTING}.{name}")));
    let names = names.into_iter();
    names.filter_map(|name| issuer(reader, name)).collect()
}

fn issuer(reader: &mut Reader, name: String) -> Option<Issuer> {
    let place = format!("{SETTING}.{name}");
    if !is_name(&name) {
        let problem = format!(
            "invalid name of an issuer; use 1 to {NAME_CHARS} letters, digits, \"_\" and \"-\""
        );
        reader.complain(&place, problem);
    }
    let mut section = reader.section(&place);
    let url = section.optional("url", check_url, String::clone);
    let audience = section.optional("audience", filled, String::clone);
    let [tools, calls] = tokens::lists(&mut section);
    for (key, advice) in [
        (
            "url",
            "set it to the issuer that the provider's tokens name",
        ),
        (
            "audience",
            "set it to the value of aud in the tokens for Crane",
        ),
    ] {
        if !reader.is_set(&format!("{place}.{key}")) {
            reader.complain(&place, format!("missing {key}; {advice}"));
        }
    }
    let client = client(reader, &place);
    let mut section = reader.section(&format!("{place}.claims"));
    let claims = ClaimNames {
        name: section.text("name", "email".to_owned(), filled),
        groups: section.text("groups", "groups".to_owned(), filled),
        tenant: section.optional("tenant", filled, String::clone),
        split_groups: section.boolean("split_groups", false),
        ignore_case: section.boolean("ignore_case", false),
        tenant_from_key: section.boolean("tenant_from_key", false),
    };
    if claims.tenant_from_key && claims.tenant.is_none() {
        let setting = format!("{place}.claims.tenant_from_key");
        reader.complain(&setting, "has no effect, requires claims.tenant");
    }
    let roles = roles(reader, &place);
    let given: Vec<Role> = roles.iter().map(|(_, role)| *role).collect();
    let starts = tokens::starts(reader, &place, "claims.tenant", &given);
    if tools.is_some() && !given.contains(&Role::Work) {
        reader.complain(
            &format!("{place}.tools"),
            "has no effect, requires roles.work",
        );
    }
    tokens::check_calls(reader, &place);
    Some(Issuer {
        name,
        url: url?,
        audience: audience?,
        client,
        claims,
        roles,
        starts,
        tools: tools.map(Arc::from),
        calls: calls.map(Arc::from),
    })
}

fn client(reader: &mut Reader, place: &str) -> Option<Client> {
    let mut section = reader.section(place);
    let id = section.optional("client_id", filled, String::clone);
    let is_console = section.boolean("console", true);
    let hide = |secret: &Option<Hidden>| Json::from(secret.as_ref().map(|_| "***"));
    let secret = section.read("client_secret", None, secret, hide);
    let scopes = section.read("scopes", None, scopes, |scopes| Json::from(scopes.clone()));
    for key in ["client_secret", "scopes"] {
        let setting = format!("{place}.{key}");
        if reader.is_set(&setting) && !reader.is_set(&format!("{place}.client_id")) {
            reader.complain(&setting, "has no effect, requires client_id");
        }
    }
    id.map(|id| Client {
        id,
        is_console,
        secret,
        scopes,
    })
}

/// Each group with its role.
fn roles(reader: &mut Reader, place: &str) -> Vec<(String, Role)> {
    let (table, mut roles) = (format!("{place}.roles"), Vec::new());
    let mut is_reported = false;
    let mut groups = |role: &str| {
        reader.section(&table).read(
            role,
            Vec::new(),
            |value| {
                let groups = value
                    .list()
                    .and_then(|all| all.iter().map(|one| filled(one)).collect());
                is_reported |= groups.is_err();
                groups
            },
            |groups: &Vec<String>| Json::from(groups.clone()),
        )
    };
    for role in Role::ALL {
        roles.extend(groups(role.as_str()).into_iter().map(|group| (group, role)));
    }
    if roles.is_empty() && !is_reported {
        let problem =
            "gives nobody a role; list groups for one, as in roles = { read = [\"staff\"] }";
        reader.complain(place, problem);
    }
    roles
}

fn filled(text: &str) -> Result<String, String> {
    match text.is_empty() {
        true => Err("must not be empty".to_owned()),
        false => Ok(text.to_owned()),
    }
}

/// Parses a secret. An error never repeats the value.
fn secret(value: &Value) -> Result<Option<Hidden>, String> {
    let text = value.text().map_err(|_| "must be a string".to_owned())?;
    if text.starts_with("secret://") {
        let advice = "give it in the variable CRANE__API__ISSUERS__NAME__CLIENT_SECRET";
        return Err(format!("secret:// has no effect here; {advice}"));
    }
    filled(text).map(|text| Some(Hidden::new(text)))
}

fn scopes(value: &Value) -> Result<Option<Vec<String>>, String> {
    let scopes = value.list()?;
    let is_word = |scope: &String| !scope.is_empty() && scope.bytes().all(|b| b.is_ascii_graphic());
    match scopes.iter().all(is_word) && scopes.iter().any(|scope| scope == "openid") {
        true => Ok(Some(scopes)),
        false => Err(
            "must be a list of words that has \"openid\", such as [\"openid\", \"email\"]"
                .to_owned(),
        ),
    }
}
