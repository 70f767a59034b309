//! Converts between the node's [`Principal`] and the released [`Caller`], whose role has no variant for `approve`.

use crane_api_types::Role as ReleasedRole;
use crane_core::ToolName;

use crate::token::principal::{Grant, Principal};
use crate::token::role::{Role, Roles};
use crate::token::{Caller, Known, StaticToken, TokenHash, Tokens};

impl From<ReleasedRole> for Role {
    fn from(role: ReleasedRole) -> Self {
        match role {
            ReleasedRole::Read => Self::Read,
            ReleasedRole::Submit => Self::Submit,
            ReleasedRole::Operate => Self::Operate,
            ReleasedRole::Work => Self::Work,
            ReleasedRole::Admin => Self::Admin,
        }
    }
}

impl Role {
    /// The role as clients are told it. Released clients refuse a role that they do not know, so `approve` is shown as
    /// `read`. That allows more, so no check may use the result.
    pub(crate) fn for_clients(self) -> ReleasedRole {
        match self {
            Self::Read | Self::Approve => ReleasedRole::Read,
            Self::Submit => ReleasedRole::Submit,
            Self::Operate => ReleasedRole::Operate,
            Self::Work => ReleasedRole::Work,
            Self::Admin => ReleasedRole::Admin,
        }
    }
}

impl From<Caller> for Principal {
    fn from(caller: Caller) -> Self {
        Self {
            name: caller.name,
            tools: caller.tools,
            calls: caller.calls,
            groups: caller.groups,
            ..Self::new(Roles::only(caller.role.into()))
        }
    }
}

impl From<Known> for StaticToken {
    fn from(known: Known) -> Self {
        let caller = &known.caller;
        let released = (caller.role != Role::Approve).then(|| Caller {
            name: caller.name.clone(),
            role: caller.role.for_clients(),
            tools: caller.tools.clone(),
            calls: caller.calls.clone(),
            groups: caller.groups.clone(),
        });
        Self { known, released }
    }
}

impl Caller {
    /// A caller without a name who may do everything.
    pub fn admin() -> Self {
        Self {
            name: None,
            role: ReleasedRole::Admin,
            tools: None,
            calls: None,
            groups: None,
        }
    }

    /// Whether the token is valid for this tool, for a caller whose role allows to declare tools and to
    /// work for them.
    pub fn may_serve(&self, tool: &ToolName) -> bool {
        Principal::from(self.clone()).may_serve(tool)
    }

    /// Whether the caller's workflows may call the tool, workflow or stored plan of this name.
    pub fn may_call(&self, name: &str) -> bool {
        Principal::from(self.clone()).may_call(name)
    }
}

impl Tokens {
    /// Accepts one more token.
    pub fn add(&mut self, hash: TokenHash, caller: Caller) {
        self.push(Known {
            hash,
            caller: caller.into(),
            bound: None,
        });
    }

    /// Accepts the token of an embedded node that knows no other caller. It may decide any approval.
    pub fn add_owner(&mut self, hash: TokenHash, caller: Caller) {
        let caller = Principal {
            grant: Some(Grant::Owner),
            ..caller.into()
        };
        self.push(Known {
            hash,
            caller,
            bound: None,
        });
    }

    /// The caller with this static token; `None` if it is unknown. The time it takes does not depend on which
    /// token it is, or how close it is to one. A token with `work` and another role has the other one here.
    /// One with only the role `approve` counts as unknown, since every [role](ReleasedRole) would allow it too much.
    pub fn admit(&self, token: &[u8]) -> Option<&Caller> {
        self.find_static(token)?.released.as_ref()
    }
}

impl FromIterator<(TokenHash, Caller)> for Tokens {
    fn from_iter<I: IntoIterator<Item = (TokenHash, Caller)>>(tokens: I) -> Self {
        let mut all = Self::default();
        for (hash, caller) in tokens {
            all.add(hash, caller);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_that_only_approves_is_no_released_caller() {
        let tokens = Tokens::of(vec![Known {
            hash: TokenHash::of(b"one"),
            caller: Principal::new(Roles::only(Role::Approve)),
            bound: None,
        }]);
        assert!(tokens.find(b"one").is_some());
        assert_eq!(tokens.admit(b"one"), None);
    }
}
