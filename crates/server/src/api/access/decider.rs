//! `Decider`, the extractor for the caller of a request that lists or decides approvals. It has the caller's identity,
//! groups and tenant.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use crane_core::approvers::{IdentifiedSender, Sender};

use super::bound::Scope;
use crate::api::http::error::ApiError;
use crate::api::state::Api;
use crate::token::principal::Principal;

/// A caller who views or decides approvals, with its scope if it is bound to a tenant.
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
    /// Whether the caller may see nothing of runs except the approvals of its groups.
    pub(in crate::api) fn only_approves(&self) -> bool {
        self.caller.roles.only_approves()
    }

    pub(in crate::api) fn groups(&self) -> &[Arc<str>] {
        self.caller.groups.as_deref().unwrap_or_default()
    }

    /// The caller's groups and identity, in the form that is sent to the run.
    pub(in crate::api) fn sender(&self) -> Sender {
        self.sender_with(None, None)
    }

    /// The caller as a [`Sender`], with its warning that its data arrives changed, and the classes that it names in that data.
    pub(in crate::api) fn sender_with(
        &self,
        changed_value: Option<std::sync::Arc<str>>,
        classes: Option<crane_core::warning::value_classes::ValueClasses>,
    ) -> Sender {
        let sender = Sender {
            groups: self.groups().to_vec(),
            ..Sender::default()
        };
        let identified = IdentifiedSender {
            changed_value,
            classes,
            sender,
            aliases: self.caller.aliases().to_vec(),
            is_owner: self.caller.is_owner(),
        };
        identified.pack()
    }
}
