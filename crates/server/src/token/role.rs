//! The roles that a token can have.

use serde::Serialize;

/// What a token allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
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
    /// Only to list and decide the approvals of the token's groups.
    Approve,
}

impl Role {
    /// All roles, in the order in which messages list them.
    pub(crate) const ALL: [Self; 6] = [
        Self::Read,
        Self::Submit,
        Self::Operate,
        Self::Work,
        Self::Admin,
        Self::Approve,
    ];

    /// The role as it is configured.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Submit => "submit",
            Self::Operate => "operate",
            Self::Work => "work",
            Self::Admin => "admin",
            Self::Approve => "approve",
        }
    }
}

/// All roles of a token. Apart from `work` and `approve`, the roles are ordered: of any two, one includes the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Roles {
    /// The role that allows the most.
    pub(crate) widest: Role,
    /// Whether the token has the role `work` beside a wider one.
    pub(crate) also_works: bool,
    /// Whether the token has the role `approve`, alone or beside others.
    pub(crate) approves: bool,
}

impl Roles {
    /// Combines the roles that a token was given; `None` if it was given none.
    pub(crate) fn of(given: &[Role]) -> Option<Self> {
        let by_width = [
            Role::Admin,
            Role::Operate,
            Role::Submit,
            Role::Read,
            Role::Work,
            Role::Approve,
        ];
        let widest = by_width.into_iter().find(|role| given.contains(role))?;
        Some(Self {
            widest,
            also_works: widest != Role::Work && given.contains(&Role::Work),
            approves: given.contains(&Role::Approve),
        })
    }

    /// The roles of a token that has just this one.
    pub(crate) fn only(role: Role) -> Self {
        Self {
            widest: role,
            also_works: false,
            approves: role == Role::Approve,
        }
    }

    /// Whether the token has the role `approve` and none that reads runs.
    pub(crate) fn only_approves(self) -> bool {
        self.approves && matches!(self.widest, Role::Approve | Role::Work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approver_is_kept_to_its_approvals_unless_another_role_reads_runs() {
        for (given, widest, only_approves) in [
            (vec![Role::Approve], Role::Approve, true),
            (vec![Role::Approve, Role::Work], Role::Work, true),
            (vec![Role::Approve, Role::Read], Role::Read, false),
            (vec![Role::Work], Role::Work, false),
        ] {
            let roles = Roles::of(&given).unwrap();
            assert_eq!(roles.widest, widest, "{given:?}");
            assert_eq!(roles.only_approves(), only_approves, "{given:?}");
        }
        assert_eq!(Roles::of(&[]), None);
    }
}
