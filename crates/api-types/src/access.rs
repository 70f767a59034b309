//! What tokens allow.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a token allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// To read everything.
    Read,
    /// Also to start runs, send signals and answer questions.
    Submit,
    /// Also to approve, cancel, retry and pause, and to force breakers.
    Operate,
    /// Only what workers do: declare tools, and work for them.
    Work,
    /// Everything.
    Admin,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 5] = [
        Self::Read,
        Self::Submit,
        Self::Operate,
        Self::Work,
        Self::Admin,
    ];

    /// The role as it is sent and configured.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Submit => "submit",
            Self::Operate => "operate",
            Self::Work => "work",
            Self::Admin => "admin",
        }
    }
}

/// The caller as the node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Identity {
    /// The name of the token; null if it has no name, or if the node requires no token.
    pub name: Option<String>,
    /// What the caller may do; `admin` if the node requires no token.
    pub role: Role,
    /// The only tools that the caller may declare and work for; null for no limit.
    pub tools: Option<Vec<String>>,
    /// What the caller's workflows may call besides these tools.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<Vec<String>>,
    /// The groups of the token, for approvals with approvers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// The label whose values are the tenants, if the node has `[tenants]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_label: Option<String>,
    /// Whether the node requires a token.
    pub token_required: bool,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn roles_are_sent_by_their_names() {
        for role in Role::ALL {
            assert_eq!(serde_json::to_value(role).unwrap(), json!(role.as_str()));
        }
    }
}
