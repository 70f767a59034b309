//! The caller of a request that shows or decides approvals.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use crane_core::approvers::{IdentifiedSender, Sender};

use super::bound::Scope;
use crate::api::http::error::ApiError;
use crate::api::state::Api;
use crate::token::principal::Principal;

/// All that is known of such a caller.
#[derive(Clone, Debug)]
pub(in crate::api) struct Decider {
    pub(in crate::api) caller: Principal,
    pub(in crate::api) scope: Option<Scope>,
}

impl FromRequestParts<Api> for Decider {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let caller = parts.extensions.get::<Principal>().cloned();
        Ok(Self {
            caller: caller.ok_or_else(|| ApiError::internal("the request has no caller"))?,
            scope: Scope::of(parts, api)?,
        })
    }
}

impl Decider {
    /// Whether it may learn nothing of runs but the approvals of its groups.
    pub(in crate::api) fn only_approves(&self) -> bool {
        self.caller.roles.only_approves()
    }

    pub(in crate::api) fn groups(&self) -> &[Arc<str>] {
        self.caller.groups.as_deref().unwrap_or_default()
    }

    /// What a run is told of it.
    pub(in crate::api) fn sender(&self) -> Sender {
        let sender = Sender {
            groups: self.groups().to_vec(),
            ..Sender::default()
        };
        let identified = IdentifiedSender {
            sender,
            aliases: self.caller.aliases().to_vec(),
            is_owner: self.caller.is_owner(),
        };
        identified.pack()
    }
}
