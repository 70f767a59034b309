//! What tokens allow, and how people get one.

use crane_core::Timestamp;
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
    /// The only tenant whose runs the caller can see, if it is bound to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The workflows and stored plans that a caller with a tenant may start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Vec<String>>,
    /// When the token expires, if it comes from an identity provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub expires_at: Option<Timestamp>,
    /// Whether the node requires a token.
    pub token_required: bool,
}

/// An identity provider with which people can sign in, by the code flow with PKCE.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SignInProvider {
    /// The name of its entry in `api.issuers`.
    pub name: String,
    /// What the provider calls itself; absent while the node has not reached it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// Where the page sends the person; absent while the node has not reached the provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization_endpoint: Option<String>,
    /// The client as which the page asks.
    pub client_id: String,
    /// The scopes to ask for, separated by spaces; absent while the node has not reached the provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
}

impl SignInProvider {
    /// One that the node has not reached.
    pub fn new(name: String, client_id: String) -> Self {
        Self {
            name,
            issuer: None,
            authorization_endpoint: None,
            client_id,
            scope: None,
        }
    }
}

/// The code with which a provider has sent a person back, and what the page has chosen for this sign-in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SignInCode {
    /// The code.
    pub code: String,
    /// The secret whose hash the page has sent as `code_challenge`.
    pub code_verifier: String,
    /// The `redirect_uri` that the page has sent.
    pub redirect_uri: String,
    /// The `nonce` that the page has sent.
    pub nonce: String,
}

impl SignInCode {
    /// One with these members.
    pub fn new(code: String, code_verifier: String, redirect_uri: String, nonce: String) -> Self {
        Self {
            code,
            code_verifier,
            redirect_uri,
            nonce,
        }
    }
}

impl std::fmt::Debug for SignInCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SignInCode(***)")
    }
}

/// The result of a sign-in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SignedIn {
    /// The page sends it as `Authorization: Bearer TOKEN` until it expires.
    pub id_token: String,
}

impl SignedIn {
    /// One with this token.
    pub fn new(id_token: String) -> Self {
        Self { id_token }
    }
}

impl std::fmt::Debug for SignedIn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SignedIn(***)")
    }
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
