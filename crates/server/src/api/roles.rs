//! Which request needs which role: one table for the whole API.
//!
//! ```text
//!   read ──> submit ──> operate ──> admin      each role includes the ones before it
//!                         work ───────^
//! ```
//!
//! A command for a run needs `operate`. Any other request that is not in the table needs `read` if it changes
//! nothing, otherwise `admin`. So a new route is closed until it has its line here.

use axum::http::Method;
use crane_api_types::{BASE, ErrorType, Role};
use serde_json::json;

use super::error::ApiError;
use super::runs::commands;
use crate::token::Caller;

/// What a request needs where there are tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// No token: a page without data, or a link that is a proof of its own.
    Nothing,
    /// No token, but a chat pass. The handler checks that, also on a node without tokens.
    Pass,
    /// Any token.
    Token,
    /// A token with this role, or with one that includes it.
    Role(Role),
    /// The same, or a token with the role `work`, which the handler may limit.
    RoleOrWork(Role),
    /// The role `operate`, or `submit` with a group. The run decides whether that group counts.
    Approver,
}

const READ: Need = Need::Role(Role::Read);
const SUBMIT: Need = Need::Role(Role::Submit);
const OPERATE: Need = Need::Role(Role::Operate);
const WORK: Need = Need::Role(Role::Work);
const ADMIN: Need = Need::Role(Role::Admin);

/// Method, route and need. Routes are at the root or below the base of the API; names of parameters do
/// not count.
const TABLE: &[(&str, &str, Need)] = &[
    ("GET", "/", Need::Nothing),
    ("GET", "/console/{*file}", Need::Nothing),
    ("GET", "/docs", Need::Nothing),
    ("GET", "/answer/{token}", Need::Nothing),
    ("POST", "/answer/{token}", Need::Nothing),
    ("GET", "/follow/{token}", Need::Nothing),
    ("POST", "/hooks/{name}", Need::Nothing),
    ("GET", "/sign-in", Need::Nothing),
    ("POST", "/sign-in/{name}", Need::Nothing),
    ("POST", "/chat/ai-sdk", Need::Pass),
    ("GET", "/chat/ai-sdk/{id}/stream", Need::Pass),
    ("POST", "/chat/ag-ui", Need::Pass),
    ("GET", "/chat/messages", Need::Pass),
    ("POST", "/chat/stop", Need::Pass),
    ("GET", "/chat/files/{id}", Need::Pass),
    ("GET", "/me", Need::Token),
    ("POST", "/files", Need::RoleOrWork(Role::Submit)),
    // Its handler limits the role `work` to the files of its tasks.
    ("GET", "/files/{id}", Need::RoleOrWork(Role::Read)),
    // A replay worker declares only what is missing. The handler limits the role `work` to what it may declare.
    ("GET", "/tools/{name}", Need::RoleOrWork(Role::Read)),
    ("POST", "/runs", SUBMIT),
    ("POST", "/runs/{id}/fork", SUBMIT),
    ("POST", "/runs/{id}/follow", SUBMIT),
    ("POST", "/passes", SUBMIT),
    ("PUT", "/runs/{id}/scores/{name}", SUBMIT),
    // One that approves needs more: its handler checks that.
    ("POST", "/runs/{id}/signals/{name}", SUBMIT),
    ("POST", "/runs/{id}/steps/{address}/answer", SUBMIT),
    ("POST", "/plans/{name}/run", SUBMIT),
    // A run of one step could do the same.
    ("POST", "/tools/{name}/test", SUBMIT),
    ("POST", "/mcp", SUBMIT),
    ("POST", "/runs/{id}/mark-checked", OPERATE),
    ("POST", "/runs/{id}/steps/{address}/approve", Need::Approver),
    ("POST", "/runs/{id}/steps/{address}/reject", Need::Approver),
    ("POST", "/runs/bulk", OPERATE),
    ("POST", "/threads/{name}/stop", OPERATE),
    ("PUT", "/threads/{name}/state", OPERATE),
    ("POST", "/evals", OPERATE),
    // It has all values of the run, also those that no view shows.
    ("GET", "/runs/{id}/case", OPERATE),
    ("POST", "/plans/{name}/pause", OPERATE),
    ("POST", "/plans/{name}/resume", OPERATE),
    // A sample can take the key of a webhook that is still to come.
    ("POST", "/plans/{name}/try-hook", OPERATE),
    ("POST", "/tools/{name}/breaker", OPERATE),
    // It spends money outside of all budgets.
    ("POST", "/models/{name}/try", OPERATE),
    ("POST", "/models/{name}/reset", OPERATE),
    ("POST", "/work", WORK),
    ("POST", "/work/calls", WORK),
    ("POST", "/work/text", WORK),
    ("GET", "/proxy", WORK),
    ("POST", "/proxy/{token}/{parent}/{*route}", Need::Nothing),
    // Its handler limits the role `work` to the sessions of its token.
    ("DELETE", "/workers/{session}", WORK),
    // It has the secrets of the task in clear.
    ("GET", "/work/{task}/input", WORK),
    ("PUT", "/work/{task}/output", WORK),
    ("PUT", "/tools/{name}", WORK),
    ("POST", "/runs/{id}/erase", ADMIN),
    ("POST", "/threads/{name}/erase", ADMIN),
    ("POST", "/tenants/{name}/erase", ADMIN),
    ("DELETE", "/tools/{name}", ADMIN),
    ("PUT", "/caps/{name}", ADMIN),
    ("DELETE", "/caps/{name}", ADMIN),
    ("PUT", "/plans/{name}", ADMIN),
    ("DELETE", "/plans/{name}", ADMIN),
    // The URL of a receiver may be a secret.
    ("GET", "/subscriptions", ADMIN),
    ("GET", "/subscriptions/{name}", ADMIN),
    ("PUT", "/subscriptions/{name}", ADMIN),
    ("DELETE", "/subscriptions/{name}", ADMIN),
    ("POST", "/subscriptions/{name}/rotate", ADMIN),
    ("POST", "/subscriptions/{name}/test", ADMIN),
    ("PUT", "/tenants/{name}", ADMIN),
    ("PUT", "/admin/log-level", ADMIN),
    ("POST", "/admin/drain", ADMIN),
    ("POST", "/admin/backups", ADMIN),
    // It shows paths of the node's machine.
    ("GET", "/admin/backups", ADMIN),
    ("POST", "/cluster/members", ADMIN),
    ("DELETE", "/cluster/members/{name}", ADMIN),
];

/// What a request needs. `route` is the pattern that matched, such as `/api/v1/runs/{id}`, or empty if
/// none did.
pub(super) fn need(method: &Method, route: &str) -> Need {
    let only_reads = method.is_safe();
    let name = if only_reads { "GET" } else { method.as_str() };
    let route = without_base(route);
    let mut lines = TABLE.iter();
    let line = lines.find(|(known, pattern, need)| {
        // A browser asks without the pass whether it may send one.
        let is_preflight = *need == Need::Pass && method == Method::OPTIONS;
        (*known == name || is_preflight) && is_same(pattern, route)
    });
    match line {
        Some((_, _, need)) => *need,
        None if only_reads => READ,
        None if is_command(method, route) => OPERATE,
        None => ADMIN,
    }
}

fn without_base(route: &str) -> &str {
    route.strip_prefix(BASE).unwrap_or(route)
}

fn is_command(method: &Method, route: &str) -> bool {
    commands::patterns(method).any(|pattern| is_same(without_base(pattern), route))
}

/// Whether two patterns match the same paths.
fn is_same(one: &str, other: &str) -> bool {
    parts(one).eq(parts(other))
}

/// The parts of a pattern, with `None` for each parameter.
fn parts(pattern: &str) -> impl Iterator<Item = Option<&str>> {
    let parts = pattern.split('/');
    parts.map(|part| Some(part).filter(|part| !part.starts_with('{')))
}

/// Checks whether a caller has the role `needed`, or one that includes it. Handlers use it where the need
/// depends on more than the route.
///
/// # Errors
/// `forbidden`, with both roles.
pub(super) fn permit(caller: &Caller, needed: Role) -> Result<(), ApiError> {
    permit_token(caller, false, needed)
}

/// The same where it is known whether the token `also_works`, which the error then says.
pub(super) fn permit_token(
    caller: &Caller,
    also_works: bool,
    needed: Role,
) -> Result<(), ApiError> {
    if includes(caller.role, needed) {
        return Ok(());
    }
    let (needed, role) = (needed.as_str(), caller.role.as_str());
    let roles = if also_works { "roles work and" } else { "role" };
    let token = match &caller.name {
        Some(name) => format!("the token \"{name}\""),
        None => "this token".to_owned(),
    };
    let detail =
        format!("this request needs the role {needed}, and {token} has the {roles} {role}");
    Err(ApiError::new(ErrorType::Forbidden, detail).with(json!({ "needed": needed, "role": role })))
}

/// Whether the role `work` meets a need that `role` does not.
pub(super) fn needs_work(need: Need, role: Role) -> bool {
    match need {
        Need::Role(needed) => needed == Role::Work && !includes(role, needed),
        Need::RoleOrWork(needed) => !includes(role, needed),
        Need::Nothing | Need::Pass | Need::Token | Need::Approver => false,
    }
}

fn includes(role: Role, needed: Role) -> bool {
    match role {
        Role::Read | Role::Work => needed == role,
        Role::Submit => matches!(needed, Role::Read | Role::Submit),
        Role::Operate => matches!(needed, Role::Read | Role::Submit | Role::Operate),
        Role::Admin => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn includes_smaller_roles_and_keeps_workers_apart() {
        let included = |role| Role::ALL.map(|needed| includes(role, needed));
        assert_eq!(included(Role::Read), [true, false, false, false, false]);
        assert_eq!(included(Role::Submit), [true, true, false, false, false]);
        assert_eq!(included(Role::Operate), [true, true, true, false, false]);
        assert_eq!(included(Role::Work), [false, false, false, true, false]);
        assert_eq!(included(Role::Admin), [true; 5]);
    }

    #[test]
    fn finds_the_need_by_method_and_route() {
        for (method, route, expected) in [
            (Method::GET, "/api/v1/runs", READ),
            (Method::HEAD, "/api/v1/runs/{id}", READ),
            (Method::GET, "/metrics", READ),
            (Method::GET, "/api/v1/of-a-later-version", READ),
            (Method::GET, "", READ),
            (Method::HEAD, "/docs", Need::Nothing),
            (Method::GET, "/api/v1/docs", Need::Nothing),
            (Method::OPTIONS, "/chat/stop", Need::Pass),
            (Method::OPTIONS, "/api/v1/passes", READ),
            (Method::GET, "/api/v1/me", Need::Token),
            (Method::POST, "/api/v1/runs", SUBMIT),
            (Method::POST, "/api/v1/runs/{run}/retry", OPERATE),
            (Method::POST, "/api/v1/runs/bulk", OPERATE),
            (Method::PUT, "/api/v1/tools/{tool}", WORK),
            (Method::DELETE, "/api/v1/runs/{id}", OPERATE),
            (Method::DELETE, "/api/v1/runs/{id}/pause", ADMIN),
            (Method::PUT, "/api/v1/runs", ADMIN),
            (Method::POST, "/api/v1/runs/{id}", ADMIN),
            (Method::POST, "/api/v1/runs/{id}/of-a-later-version", ADMIN),
            (Method::POST, "/docs", ADMIN),
            (Method::POST, "", ADMIN),
        ] {
            assert_eq!(need(&method, route), expected, "{method} {route}");
        }
    }

    #[test]
    fn every_line_of_the_table_is_found() {
        for (method, route, expected) in TABLE {
            let method = Method::try_from(*method).unwrap();
            let route = format!("{BASE}{route}");
            assert_eq!(need(&method, &route), *expected, "{method} {route}");
        }
    }
}
