//! The reasons for which a run fails.

use crate::names::named;

/// Why a run failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailureReason {
    /// A step failed.
    Step,
    /// No plan could be made of the prompt.
    Planning,
    /// The run crashed its actor or its process too often.
    Poisoned,
    /// The run passed a limit.
    Limit,
    /// The plan's `output` could not be evaluated.
    Output,
    /// A call did not fit into a budget.
    Budget,
    /// A replay has come to a call that its source has not made.
    Diverged,
}

impl FailureReason {
    /// All reasons.
    pub const ALL: [Self; 7] = [
        Self::Step,
        Self::Planning,
        Self::Poisoned,
        Self::Limit,
        Self::Output,
        Self::Budget,
        Self::Diverged,
    ];

    /// The reason as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Step => "step_failed",
            Self::Planning => "planning_failed",
            Self::Poisoned => "poisoned",
            Self::Limit => "limit_exceeded",
            Self::Output => "output_failed",
            Self::Budget => "budget_exhausted",
            Self::Diverged => "diverged",
        }
    }
}

named!(FailureReason, or FailureReason::Step);
