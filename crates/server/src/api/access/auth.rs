//! Authenticates and authorizes every request except health checks. It refuses requests from pages of other origins
//! (see [`Doors`]). If tokens are configured, it also requires `Authorization: Bearer TOKEN` with the role that the
//! request needs (see [`roles`]).
//!
//! The *inbox* is the set of routes that the role `approve` may use. On these routes, the token of an SDK's testing
//! *kit* is accepted too, if such a kit started the node.

use axum::body::Body;
use axum::extract::MatchedPath;
use axum::http::{Extensions, HeaderMap, Request, header};
use crane_api_types::{BASE, ErrorType};
use serde_json::json;

use super::doors::Doors;
use super::issuers::{Expiry, Issuers};
use super::roles::{self, Need};
use crate::api::http::error::ApiError;
use crate::config::ApiConfig;
use crate::token::principal::{Grant, Principal};
use crate::token::role::Role;
use crate::token::{self, Bound, Known, TokenHash, Tokens};

/// Marks a request that the node sends to itself for a caller whose token it has checked.
#[derive(Clone, Debug)]
pub(in crate::api) struct OnBehalfOf(
    pub(in crate::api) Principal,
    pub(in crate::api) Option<Bound>,
);

/// Refuses foreign pages and, where there are tokens, requests without one that allows them.
#[derive(Debug)]
pub(in crate::api) struct Access {
    doors: Doors,
    tokens: Tokens,
}

/// The result of the first check, for a request that it did not refuse.
pub(in crate::api) enum Checked {
    /// The node uses tokens, but this route needs none.
    Anonymous,
    Admitted(Admitted),
    Unverified(Unverified),
}

/// A caller who has the role that its request needs.
pub(in crate::api) struct Admitted {
    caller: Principal,
    /// The tenant to which the caller is bound, if any. The request then still has to pass `bound::gate`.
    pub(in crate::api) bound: Option<Bound>,
    expiry: Option<Expiry>,
}

/// A token that an identity provider may have signed, and whose signature is not checked yet.
pub(in crate::api) struct Unverified {
    token: Box<[u8]>,
    route: Route,
}

/// What the table of roles says of a request.
#[derive(Clone, Copy)]
struct Route {
    need: Need,
    is_of_inbox: bool,
}

impl Route {
    fn of(request: &Request<Body>) -> Self {
        let route = request.extensions().get::<MatchedPath>();
        let route = route.map_or("", MatchedPath::as_str);
        Self {
            need: roles::need(request.method(), route),
            is_of_inbox: roles::is_of_inbox(request.method(), route),
        }
    }
}

impl Access {
    pub(in crate::api) fn new(config: &ApiConfig) -> Self {
        Self {
            doors: Doors::new(config),
            tokens: config.tokens.clone(),
        }
    }

    /// Checks a request as far as that is possible without waiting.
    ///
    /// # Errors
    /// `forbidden` or `unauthorized`. A health check is served despite such an error, but with fewer details.
    pub(in crate::api) fn check(
        &self,
        request: &Request<Body>,
        issuers: Option<&Issuers>,
    ) -> Result<Checked, ApiError> {
        self.doors.check(request)?;
        if let Some(kit) = self.tokens.kit
            && token_of(request.headers()).map(TokenHash::of) == Ok(kit)
            && Route::of(request).is_of_inbox
        {
            let caller = Principal {
                grant: Some(Grant::Kit),
                ..Principal::admin()
            };
            return Ok(Checked::Admitted(Admitted::new(caller, None)));
        }
        if self.tokens.is_empty() {
            return Ok(Checked::Admitted(Admitted::new(Principal::admin(), None)));
        }
        let route = Route::of(request);
        if matches!(route.need, Need::Nothing | Need::Pass) {
            return Ok(Checked::Anonymous);
        }
        if let Some(OnBehalfOf(caller, bound)) = request.extensions().get() {
            let caller = permit(caller, false, route)?;
            let admitted = Admitted::new(caller, bound.clone());
            return Ok(Checked::Admitted(admitted));
        }
        let refuse = |reason: &str| ApiError::new(ErrorType::Unauthorized, reason);
        let token = token_of(request.headers()).map_err(refuse)?;
        let issuers = issuers.filter(|issuers| issuers.may_know(token));
        if let Some(found) = issuers.and_then(|issuers| issuers.remembered(token)) {
            return Admitted::of(&found.known, Some(found.expiry), route).map(Checked::Admitted);
        }
        match (self.tokens.find(token), issuers) {
            (Some(known), _) => Admitted::of(known, None, route).map(Checked::Admitted),
            (None, Some(_)) => {
                let token = token.into();
                Ok(Checked::Unverified(Unverified { token, route }))
            }
            (None, None) => Err(refuse(token::UNKNOWN)),
        }
    }
}

impl Unverified {
    /// Finishes [`Access::check`] by verifying the token, which may wait for its provider's keys.
    pub(in crate::api) async fn verify(self, issuers: &Issuers) -> Result<Admitted, ApiError> {
        let is_of_worker = matches!(
            self.route.need,
            Need::Role(Role::Work) | Need::RoleOrWork(_)
        );
        let verified = issuers.verify(&self.token).await.map_err(|error| {
            // A worker exits if its first token is refused. Report `unavailable` instead, so that it waits for the next
            // fetch of keys.
            let is_refusal = error.error_type == ErrorType::Unauthorized;
            match is_of_worker && is_refusal && error.retry_after.is_some() {
                true => ApiError::new(ErrorType::Unavailable, error.detail.clone()),
                false => error,
            }
        })?;
        Admitted::of(&verified.known, Some(verified.expiry), self.route)
    }
}

impl Admitted {
    fn new(caller: Principal, bound: Option<Bound>) -> Self {
        let expiry = None;
        Self {
            caller,
            bound,
            expiry,
        }
    }

    fn of(known: &Known, expiry: Option<Expiry>, route: Route) -> Result<Self, ApiError> {
        // This is checked before the role, since another role would not help.
        if known.bound.is_some() && route.need == Need::Role(Role::Work) {
            let detail = "a token that is bound to a tenant cannot run a worker, which serves all tenants; give the worker a token of its own";
            return Err(ApiError::new(ErrorType::Forbidden, detail));
        }
        Ok(Self {
            caller: permit(&known.caller, known.caller.roles.also_works, route)?,
            bound: known.bound.clone(),
            expiry,
        })
    }

    /// Tells the handler of a request who has sent it, and returns when the token expires.
    pub(in crate::api) fn enter(self, extensions: &mut Extensions) -> Option<Expiry> {
        extensions.insert(self.caller);
        if let Some(bound) = self.bound {
            extensions.insert(bound);
        }
        if let Some(expiry) = self.expiry {
            extensions.insert(expiry);
        }
        self.expiry
    }
}

/// Checks that the caller may use the route, and returns the caller in the role that allows it.
fn permit(caller: &Principal, also_works: bool, route: Route) -> Result<Principal, ApiError> {
    let Route { need, is_of_inbox } = route;
    if caller.roles.approves && is_of_inbox {
        return Ok(caller.clone());
    }
    if caller.role == Role::Approve {
        let needed = match need {
            Need::Role(role) | Need::RoleOrWork(role) => role.as_str(),
            Need::Nothing | Need::Pass | Need::Token | Need::Approver => Role::Read.as_str(),
        };
        let detail = format!(
            "this request needs the role {needed}; the role approve only lists and decides the approvals of its groups"
        );
        let details = json!({ "needed": needed, "role": Role::Approve });
        return Err(ApiError::new(ErrorType::Forbidden, detail).with(details));
    }
    // A token with two roles acts in the one that the request needs.
    if also_works && roles::needs_work(need, caller.role) {
        let role = Role::Work;
        return Ok(Principal {
            role,
            ..caller.clone()
        });
    }
    let permit = |needed| roles::permit_token(caller, also_works, needed);
    match need {
        Need::RoleOrWork(_) if caller.role == Role::Work => {}
        Need::Role(role) | Need::RoleOrWork(role) => permit(role)?,
        Need::Approver if caller.groups.is_some() => permit(Role::Submit)?,
        Need::Approver => permit(Role::Operate)?,
        Need::Nothing | Need::Pass | Need::Token => {}
    }
    Ok(caller.clone())
}

/// Balancers and service managers ask for the health of a node, by any name and without a token.
pub(in crate::api) fn is_health(path: &str) -> bool {
    let health = path
        .strip_prefix(BASE)
        .and_then(|path| path.strip_prefix("/health"));
    health.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The bearer token of a request, or what is wrong with its header.
pub(in crate::api) fn token_of(headers: &HeaderMap) -> Result<&[u8], &'static str> {
    let mut given = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (given.next(), given.next()) else {
        return Err(
            "the request had no token, or several; one header is needed: Authorization: Bearer TOKEN",
        );
    };
    bearer(value.as_bytes()).ok_or(
        "the header with the token had the wrong form; it must be: Authorization: Bearer TOKEN",
    )
}

/// Extracts the token from the value of an `Authorization` header. The scheme is case-insensitive.
fn bearer(value: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = value.split_at_checked("Bearer ".len())?;
    scheme
        .eq_ignore_ascii_case(b"Bearer ")
        .then(|| rest.trim_ascii())
}
