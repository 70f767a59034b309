//! `[api] tokens`: a list of tokens that allow everything, or a table `[api.tokens.NAME]` for each token,
//! with its roles.

use std::sync::Arc;

use crane_core::ToolName;
use crane_core::approvers::check_group;
use serde_json::Value as Json;

use super::names::{NAME_CHARS, is_name};
use super::origin::Origin;
use super::reader::{Reader, Section};
use super::value::Value;
use crate::token::principal::Principal;
use crate::token::role::{Role, Roles};
use crate::token::{self, Bound, Entry, Known, TokenHash, Tokens};

pub(super) const SETTING: &str = "api.tokens";

/// Reads the tokens in either form.
pub(super) fn read(reader: &mut Reader, warnings: &mut Vec<String>) -> Tokens {
    if reader.is_table(SETTING) {
        return table(reader);
    }
    let entries =
        reader
            .section("api")
            .list("tokens", |text| text.parse::<Entry>(), |_| "***".to_owned());
    let origin = reader.origin(SETTING);
    if let Origin::File { .. } = origin
        && entries.iter().any(|entry| entry.is_plain)
    {
        warnings.push(format!(
            "{origin}: api.tokens contains a token in plain text; store its hash instead, which \
             `crane config token --stdin` prints"
        ));
    }
    entries.iter().map(|entry| entry.hash).collect()
}

fn table(reader: &mut Reader) -> Tokens {
    let mut tokens: Vec<Known> = Vec::new();
    for name in reader.tables(SETTING) {
        let place = format!("{SETTING}.{name}");
        if !is_name(&name) {
            reader.complain(
                &place,
                format!(
                    "invalid name of a token; use 1 to {NAME_CHARS} letters, digits, \"_\" and \"-\""
                ),
            );
        }
        let (hash, names, [tools, calls]) = token(reader.section(&place));
        let is_given = |role: &Role| names.contains(&role.as_str());
        let given = Vec::from_iter(Role::ALL.into_iter().filter(is_given));
        let token_roles = Roles::of(&given);
        let role = token_roles.map(|roles| roles.widest);
        let works = given.contains(&Role::Work);
        let groups = groups(reader, &place, role, given.contains(&Role::Approve));
        let mut section = reader.section(&place);
        let tenant = section.optional("tenant", token::tenant, ToString::to_string);
        let starts = starts(reader, &place, "tenant", &given);
        for (key, advice) in [
            ("hash", "`crane config token` prints one".to_owned()),
            ("role", format!("use one of {}", roles())),
        ] {
            if !reader.is_set(&format!("{place}.{key}")) {
                reader.complain(&place, format!("missing {key}; {advice}"));
            }
        }
        if tools.is_some() && role.is_some_and(|role| !works || role == Role::Admin) {
            let problem = match role {
                Some(Role::Admin) => "has no effect, since the role admin may serve every tool",
                _ => "has no effect, requires role = \"work\"",
            };
            reader.complain(&format!("{place}.tools"), problem);
        }
        check_calls(reader, &place);
        let Some((hash, token_roles)) = hash.zip(token_roles) else {
            continue;
        };
        if tokens.iter().any(|known| known.hash == hash) {
            let problem = "is the hash of another token, too; create a token for each name";
            reader.complain(&format!("{place}.hash"), problem);
        }
        let caller = Principal {
            name: Some(name.into()),
            tools: tools.map(Arc::from),
            calls: calls.map(Arc::from),
            groups,
            ..Principal::new(token_roles)
        };
        tokens.push(Known {
            hash,
            caller,
            bound: tenant.map(|tenant| Bound { tenant, starts }),
        });
    }
    Tokens::of(tokens)
}

/// Reads `starts` of a token or an issuer with the roles `given`, and checks its setting `tenant` against these.
pub(super) fn starts(
    reader: &mut Reader,
    place: &str,
    tenant: &str,
    given: &[Role],
) -> Arc<[Arc<str>]> {
    let name = |name: &str| match name.is_empty() || name.contains('*') {
        true => Err(format!(
            "invalid name {name:?}; list each workflow or stored plan by its whole name"
        )),
        false => Ok(Arc::<str>::from(name)),
    };
    let starts = reader
        .section(place)
        .list("starts", name, ToString::to_string);
    let setting = format!("{place}.{tenant}");
    let is_bound = reader.is_set(&setting);
    let mut roles = given.iter();
    if is_bound && let Some(role) = roles.find(|role| matches!(role, Role::Work | Role::Admin)) {
        let role = role.as_str();
        let problem = format!(
            "cannot be combined with the role {role}, which reaches all tenants; use read, submit, operate or approve"
        );
        reader.complain(&setting, problem);
    }
    if !is_bound && !starts.is_empty() {
        let problem =
            format!("has no effect, requires {tenant}; a caller without one may start everything");
        reader.complain(&format!("{place}.starts"), problem);
    }
    starts.into()
}

/// Refuses `calls` without `tools`.
pub(super) fn check_calls(reader: &mut Reader, place: &str) {
    let setting = format!("{place}.calls");
    if reader.is_set(&setting) && !reader.is_set(&format!("{place}.tools")) {
        let problem =
            "has no effect, requires tools; a token without that list may call everything";
        reader.complain(&setting, problem);
    }
}

fn groups(
    reader: &mut Reader,
    place: &str,
    role: Option<Role>,
    approves: bool,
) -> Option<Arc<[Arc<str>]>> {
    let mut section = reader.section(place);
    let groups = section.list("groups", check_group, ToString::to_string);
    if approves && groups.is_empty() {
        let problem = "the role approve sees only the approvals of its groups; add groups, as in groups = [\"finance\"]";
        reader.complain(place, problem);
    }
    if !approves && !groups.is_empty() && matches!(role, Some(Role::Read | Role::Work)) {
        let problem = "has no effect, requires the role submit, operate, admin or approve";
        reader.complain(&format!("{place}.groups"), problem);
    }
    (!groups.is_empty()).then(|| groups.into())
}

/// The lists `tools` and `calls`.
type Lists = [Option<Vec<ToolName>>; 2];

fn token(mut section: Section<'_>) -> (Option<TokenHash>, Vec<&'static str>, Lists) {
    let hash = section.optional("hash", hash, |_| "***".to_owned());
    let show = |given: &Vec<&str>| match given.as_slice() {
        [] => Json::Null,
        [only] => (*only).into(),
        several => several.into(),
    };
    let given = section.read("role", Vec::new(), one_or_more_roles, show);
    (hash, given, lists(&mut section))
}

/// Reads the limits of the role `work`.
pub(super) fn lists(section: &mut Section<'_>) -> Lists {
    let names =
        |key| section.optional_list(key, |name| Ok(ToolName::new(name)), ToolName::to_string);
    ["tools", "calls"].map(names)
}

/// Parses the hash of a token. An error never repeats the text, which may be the token itself.
fn hash(text: &str) -> Result<TokenHash, String> {
    match text.parse::<Entry>() {
        Ok(entry) if !entry.is_plain => Ok(entry.hash),
        Ok(_) | Err(_) => Err(
            "must be blake3: and 64 hexadecimal digits; `crane config token --stdin` prints the \
             hash of a token"
                .to_owned(),
        ),
    }
}

fn one_or_more_roles(value: &Value) -> Result<Vec<&'static str>, String> {
    let names = match value {
        Value::List(_) | Value::Words(_) => value.list()?,
        other => vec![other.text()?.to_owned()],
    };
    if names.is_empty() {
        return Err(format!("names no role; use one or more of {}", roles()));
    }
    names.iter().map(|name| role(name)).collect()
}

fn role(text: &str) -> Result<&'static str, String> {
    let mut all = Role::ALL.into_iter().map(Role::as_str);
    let role = all.find(|role| *role == text);
    role.ok_or_else(|| format!("invalid role {text:?}; use one of {}", roles()))
}

/// The names of all roles, for people.
fn roles() -> String {
    Role::ALL.map(Role::as_str).join(", ")
}
