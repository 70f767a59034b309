//! The authenticated sender of a request: its name, roles and restrictions, as its token states them.

use std::sync::Arc;

use crane_core::ToolName;
use crane_core::approvers::identity;

use super::role::{Role, Roles};

/// The environment variable in which a testing kit gives its node a token with [`Grant::Kit`].
pub(crate) const KIT_VARIABLE: &str = "_CRANE_KIT_TOKEN";

/// The sender of a request. Handlers find it among the extensions of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Principal {
    /// The name of the token, as events record it in `by`. Tokens that are configured as a plain list have no name.
    pub(crate) name: Option<Arc<str>>,
    /// The name and the subject that an issuer gives the caller.
    pub(crate) aliases: Option<Arc<[Arc<str>]>>,
    /// All roles of the token.
    pub(crate) roles: Roles,
    /// The role in which the caller acts: its widest one, or `work` in a request that needs that.
    pub(crate) role: Role,
    /// The only tools that the caller may declare and work for; `None` for no limit.
    pub(crate) tools: Option<Arc<[ToolName]>>,
    /// If `tools` is set: the further tools, workflows and stored plans that the caller's workflows may call.
    pub(crate) calls: Option<Arc<[ToolName]>>,
    /// The groups for which the caller may decide approvals.
    pub(crate) groups: Option<Arc<[Arc<str>]>>,
    /// What the caller may do with approvals beyond its roles.
    pub(crate) grant: Option<Grant>,
}

/// A right to decide approvals that neither a role nor a setting can give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Grant {
    /// The caller owns an embedded node that knows no other caller, and decides any approval.
    Owner,
    /// The caller is a testing kit, which names the person on whose behalf it decides.
    Kit,
}

impl Principal {
    /// A caller with these roles, and without a name, limits or groups.
    pub(crate) fn new(roles: Roles) -> Self {
        Self {
            name: None,
            aliases: None,
            roles,
            role: roles.widest,
            tools: None,
            calls: None,
            groups: None,
            grant: None,
        }
    }

    /// A caller without a name who may do everything.
    pub(crate) fn admin() -> Self {
        Self::new(Roles::only(Role::Admin))
    }

    pub(crate) fn aliases(&self) -> &[Arc<str>] {
        self.aliases.as_deref().unwrap_or_default()
    }

    /// Whether the caller owns an embedded node.
    pub(crate) fn is_owner(&self) -> bool {
        self.grant == Some(Grant::Owner)
    }

    /// The identity that distinguishes this caller from others, even after a person's name changes. It contains no
    /// slash.
    pub(crate) fn identity(&self) -> &str {
        self.name.as_deref().map_or("", identity)
    }

    /// Whether the token may declare and serve this tool. The caller's role is not checked here.
    pub(crate) fn may_serve(&self, tool: &ToolName) -> bool {
        let tools = self.tools.as_deref();
        tools.is_none_or(|tools| tools.contains(tool))
    }

    /// Whether the caller's workflows may call the tool, workflow or stored plan of this name.
    pub(crate) fn may_call(&self, name: &str) -> bool {
        let mut allowed = self
            .tools
            .iter()
            .chain(&self.calls)
            .flat_map(|names| names.iter());
        self.tools.is_none() || allowed.any(|allowed| allowed.as_str() == name)
    }
}
