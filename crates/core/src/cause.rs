//! The cause of an error, where its [kind](crate::tool::ErrorKind) is too coarse.
//!
//! Logic asks an error for its cause, and never reads its message. `codec/causes.rs` makes the errors that have a cause,
//! and keeps it in the released [`ToolError`].

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::codec::causes::{foreign_text, rejection_in, unknown_outcome_in};
pub use crate::compat::causes::Cause;
use crate::tool::{ErrorKind, ToolError};

/// What has caused an error. A workflow's function gets it under these names.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCause {
    /// The call had no effect, and can have none any more.
    NoEffect,
    /// The tool or its worker reported that the call may have had its effect.
    OutcomeUnknown,
    /// The call returned, so it had its effect, but its output cannot be used.
    InvalidOutput,
    /// The worker gave an at-most-once attempt back.
    Released,
    /// The tool was not called because its breaker is open.
    BreakerOpen,
    /// The tool was not called for another reason, such as its rate.
    Unavailable,
    /// The budget of a run or a step has no room.
    BudgetExhausted,
    /// The daily budget of a label has no room.
    DailyBudget,
    /// A budget limits money, and the model has no price.
    NoPrice,
    /// An at-most-once call would be repeated, and the retry did not name it.
    RepeatNotAllowed,
    /// A person rejected the step.
    Rejected,
    /// Nobody answered a wait in time.
    WaitExpired,
    /// Nobody approved a call in time, so it was not made.
    ApprovalExpired,
    /// A loop, a poll or an agent used up its turns.
    OutOfTurns,
    /// A step with steps or a child run of its own exceeded its timeout.
    OutOfTime,
}

/// What a worker says about the effect of a call that failed.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportedCause {
    /// Nothing beyond the kind of the error, whatever its message says.
    None,
    /// As [`ErrorCause::NoEffect`].
    NoEffect,
    /// As [`ErrorCause::OutcomeUnknown`].
    OutcomeUnknown,
    /// As [`ErrorCause::InvalidOutput`].
    InvalidOutput,
}

impl ReportedCause {
    /// Whether the worker cannot say how the call ended.
    pub fn is_outcome_unknown(self) -> bool {
        matches!(self, Self::OutcomeUnknown | Self::InvalidOutput)
    }
}

impl ToolError {
    /// Whether the call has reported that it had no effect, and can have none any more.
    pub fn had_no_effect(&self) -> bool {
        self.known_cause() == Some(ErrorCause::NoEffect)
    }

    /// Whether this is an [`Self::invalid_output`], also one that a worker has reported.
    pub fn is_invalid_output(&self) -> bool {
        self.kind == ErrorKind::OutcomeUnknown
            && self.known_cause() == Some(ErrorCause::InvalidOutput)
    }

    /// Whether the call itself reported that its outcome is unknown. Unlike after a timeout or a loss, its body is over.
    #[doc(hidden)]
    pub fn reports_unknown_outcome(&self) -> bool {
        matches!(
            self.known_cause(),
            Some(ErrorCause::OutcomeUnknown | ErrorCause::InvalidOutput)
        )
    }

    /// Whether an at-most-once attempt that ended with this error may have had its effect. Timeouts need no check here,
    /// since the run has already turned them into unknown outcomes.
    pub fn leaves_doubt(&self) -> bool {
        use ErrorKind::{Limit, OutcomeUnknown, Transient};
        matches!(self.kind, Transient | OutcomeUnknown | Limit) && !self.had_no_effect()
    }

    /// Whether a person has said no, or has let the time for the approval of a call pass.
    pub(crate) fn is_refusal(&self) -> bool {
        self.kind == ErrorKind::Rejected || self.known_cause() == Some(ErrorCause::ApprovalExpired)
    }
}
