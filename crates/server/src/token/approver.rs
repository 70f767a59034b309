//! What a token has for approvals beside its [`Caller`](super::Caller), which is released and cannot grow.

use std::sync::Arc;

use crane_api_types::Role;

use super::widest;

/// The name of the role that [`Role`] lacks.
pub(crate) const APPROVE: &str = "approve";
/// The variable in which a testing kit gives its node a token with [`Grant::Kit`].
pub(crate) const KIT_VARIABLE: &str = "_CRANE_KIT_TOKEN";

/// A caller as approvals see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Approver {
    pub(crate) grant: Grant,
    /// The name and the subject that an issuer gives it.
    pub(crate) aliases: Option<Arc<[Arc<str>]>>,
}

/// What a caller may do with approvals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Grant {
    /// What its [`Role`] allows.
    #[default]
    ByRole,
    /// It has the role `approve` beside one that reads runs.
    Also,
    /// It has the role `approve` and none that reads runs. If its [`Role`] is `read`, that only fills the field.
    Only,
    /// It owns an embedded node that knows no other caller, and decides any approval.
    Owner,
    /// It is a testing kit, and says for whom it decides.
    Kit,
}

impl Approver {
    pub(crate) fn with(grant: Grant) -> Self {
        let aliases = None;
        Self { grant, aliases }
    }

    pub(crate) fn aliases(&self) -> &[Arc<str>] {
        self.aliases.as_deref().unwrap_or_default()
    }
}

/// As [`widest`], for a token that may also have the role `approve`.
pub(crate) fn combine(given: &[Role], approves: bool) -> Option<((Role, bool), Grant)> {
    match widest(given) {
        roles if !approves => Some((roles?, Grant::ByRole)),
        None => Some(((Role::Read, false), Grant::Only)),
        Some(roles @ (Role::Work, _)) => Some((roles, Grant::Only)),
        Some(roles) => Some((roles, Grant::Also)),
    }
}
