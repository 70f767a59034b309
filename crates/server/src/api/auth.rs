//! Access control on everything but the health of the node: no pages of other origins (see
//! [`Doors`]), and where there are tokens, `Authorization: Bearer TOKEN` with the role that the request
//! needs (see [`roles`]).

use axum::body::Body;
use axum::extract::MatchedPath;
use axum::http::{HeaderMap, Request, header};
use crane_api_types::{BASE, ErrorType, Role};

use super::doors::Doors;
use super::error::ApiError;
use super::roles::{self, Need};
use crate::config::ApiConfig;
use crate::token::{Bound, Caller, Known, Tokens};

/// Marks a request that the node sends to itself for a caller whose token it has checked.
#[derive(Clone, Debug)]
pub(super) struct OnBehalfOf(pub(super) Caller, pub(super) Option<Bound>);

/// Refuses foreign pages and, where there are tokens, requests without one that allows them.
#[derive(Debug)]
pub(super) struct Access {
    doors: Doors,
    tokens: Tokens,
}

impl Access {
    pub(super) fn new(config: &ApiConfig) -> Self {
        Self {
            doors: Doors::new(config),
            tokens: config.tokens.clone(),
        }
    }

    /// The caller of a request that may pass; `None` if it needs no token where others do. A request for
    /// the health of the node passes all the same, and gets less.
    ///
    /// # Errors
    /// `forbidden` or `unauthorized`.
    pub(super) fn check(&self, request: &Request<Body>) -> Result<Option<Caller>, ApiError> {
        self.doors.check(request)?;
        if self.tokens.is_empty() {
            return Ok(Some(Caller::admin()));
        }
        let route = request.extensions().get::<MatchedPath>();
        let need = roles::need(request.method(), route.map_or("", MatchedPath::as_str));
        if matches!(need, Need::Nothing | Need::Pass) {
            return Ok(None);
        }
        let (caller, also_works) = match request.extensions().get() {
            Some(OnBehalfOf(caller, _)) => (caller, false),
            None => admit(&self.tokens, request.headers())
                .map(|token| (&token.caller, token.also_works))
                .map_err(|reason| ApiError::new(ErrorType::Unauthorized, reason))?,
        };
        // A token with two roles acts in the one that the request needs.
        if also_works && roles::needs_work(need, caller.role) {
            let role = Role::Work;
            return Ok(Some(Caller {
                role,
                ..caller.clone()
            }));
        }
        let permit = |needed| roles::permit_token(caller, also_works, needed);
        match need {
            Need::RoleOrWork(_) if caller.role == Role::Work => {}
            Need::Role(role) | Need::RoleOrWork(role) => permit(role)?,
            Need::Approver if caller.groups.is_some() => permit(Role::Submit)?,
            Need::Approver => permit(Role::Operate)?,
            Need::Nothing | Need::Pass | Need::Token => {}
        }
        Ok(Some(caller.clone()))
    }
}

/// Balancers and service managers ask for the health of a node, by any name and without a token.
pub(super) fn is_health(path: &str) -> bool {
    let health = path
        .strip_prefix(BASE)
        .and_then(|path| path.strip_prefix("/health"));
    health.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn admit<'t>(tokens: &'t Tokens, headers: &HeaderMap) -> Result<&'t Known, &'static str> {
    let known = tokens.find(token_of(headers)?);
    known.ok_or("the token is not known to this node")
}

/// The bearer token of a request, or what is wrong with its header.
pub(super) fn token_of(headers: &HeaderMap) -> Result<&[u8], &'static str> {
    let mut given = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (given.next(), given.next()) else {
        return Err("one header is needed: Authorization: Bearer TOKEN");
    };
    bearer(value.as_bytes()).ok_or("it must be: Authorization: Bearer TOKEN")
}

/// The token of a header's value; the scheme is written in any case.
fn bearer(value: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = value.split_at_checked("Bearer ".len())?;
    scheme
        .eq_ignore_ascii_case(b"Bearer ")
        .then(|| rest.trim_ascii())
}
