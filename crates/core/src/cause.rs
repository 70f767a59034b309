//! The cause of an error, where its [kind](crate::tool::ErrorKind) is too coarse.
//!
//! Errors are stored and sent as a kind and a message, and nodes of earlier releases refuse kinds that they do not know.
//! So a finer cause travels as a fixed phrase in the message. [`Cause::of`] is the only code that reads these phrases.

use crate::budget::{DAILY_BUDGET, EXHAUSTED};
use crate::tool::{
    BREAKER, ErrorKind, INVALID_OUTPUT, NO_EFFECT, OUTCOME_UNKNOWN, RELEASED, ToolError,
    UNAVAILABLE,
};

/// The prefix of the error of a loop, a poll or an agent that used up its iterations or turns.
pub(crate) const NOT_DONE: &str = "not done after";
/// Begins the error of a step that a person has rejected.
pub(crate) const REJECTED: &str = "rejected";
/// Begins the error of a wait whose time is over.
pub(crate) const EXPIRED: &str = "nobody answered within";
/// Ends that error if a call has waited for its approval.
pub(crate) const NOT_MADE: &str = ", so the call was not made";
/// Begins the advice in the error of an `at_most_once` call that a retry did not name.
pub(crate) const REPEAT_ADVICE: &str = "; to call it again, retry with ";

/// What has caused an error. It borrows from the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'a> {
    /// The tool or its worker has reported that the call may have had its effect.
    OutcomeUnknown {
        /// The message without the phrase that says so.
        detail: &'a str,
        /// Whether the call has returned, with an output that cannot be used.
        is_invalid_output: bool,
    },
    /// The tool was not called because its breaker is open.
    BreakerOpen,
    /// The tool was not called for another reason, such as its rate.
    Unavailable,
    /// The budget of a run or a step has no room.
    BudgetExhausted,
    /// The daily budget of a label has no room.
    DailyBudget,
    /// An `at_most_once` call would be repeated, and the retry did not name it.
    RepeatNotAllowed {
        /// The message without its advice.
        detail: &'a str,
    },
    /// A person has rejected the step.
    Rejected {
        /// What follows the word "rejected": ` by NAME: COMMENT`, as far as these are known.
        detail: &'a str,
    },
    /// The worker has given the attempt back.
    Released,
    /// A loop, a poll or an agent has had all its turns.
    OutOfTurns,
    /// The kind of the error says all that is known.
    Other,
}

impl<'a> Cause<'a> {
    /// The cause in a stored message, or in one that a worker has sent.
    ///
    /// The causes that matter to a whole run are also found behind the address that a group or a child run puts in front
    /// of a message.
    pub fn of(message: &'a str) -> Self {
        let is_rejection =
            |rest: &&str| rest.is_empty() || rest.starts_with(" by ") || rest.starts_with(": ");
        if let Some(detail) = message.strip_prefix(OUTCOME_UNKNOWN) {
            Self::OutcomeUnknown {
                detail,
                is_invalid_output: message.starts_with(INVALID_OUTPUT),
            }
        } else if let Some(reason) = message.strip_prefix(UNAVAILABLE) {
            match reason.starts_with(BREAKER) {
                true => Self::BreakerOpen,
                false => Self::Unavailable,
            }
        } else if message.starts_with(EXHAUSTED) {
            Self::BudgetExhausted
        } else if let Some((detail, _)) = message.split_once(REPEAT_ADVICE) {
            Self::RepeatNotAllowed { detail }
        } else if let Some(detail) = message.strip_prefix(REJECTED).filter(is_rejection) {
            Self::Rejected { detail }
        } else if message.contains(DAILY_BUDGET) {
            Self::DailyBudget
        } else if message.contains(RELEASED) {
            Self::Released
        } else if message.contains(NOT_DONE) {
            Self::OutOfTurns
        } else {
            Self::Other
        }
    }

    /// Whether the tool or its worker has reported that the call may have had its effect.
    pub fn is_outcome_unknown(self) -> bool {
        matches!(self, Self::OutcomeUnknown { .. })
    }
}

impl ToolError {
    /// What has caused the error, more precisely than its kind.
    pub fn cause(&self) -> Cause<'_> {
        Cause::of(&self.message)
    }

    /// Whether the call has reported that it had no effect, and can have none any more.
    pub fn had_no_effect(&self) -> bool {
        self.message.starts_with(NO_EFFECT)
    }

    /// Whether an at-most-once attempt that ended with this error may have had its effect. Timeouts need no check here,
    /// since the run has already turned them into unknown outcomes.
    pub fn leaves_doubt(&self) -> bool {
        use ErrorKind::{Limit, OutcomeUnknown, Transient};
        matches!(self.kind, Transient | OutcomeUnknown | Limit) && !self.had_no_effect()
    }

    /// Whether a person has said no, or has let the time for the approval of a call pass.
    pub(crate) fn is_refusal(&self) -> bool {
        let has_expired = self.message.starts_with(EXPIRED) && self.message.ends_with(NOT_MADE);
        self.kind == ErrorKind::Rejected || self.kind == ErrorKind::Timeout && has_expired
    }
}

/// Whether a message already begins with the address of an item of the loop `id`, so that it needs no further prefix.
pub(crate) fn names_item_of(id: &str, message: &str) -> bool {
    message
        .strip_prefix(id)
        .is_some_and(|rest| rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages are literal because stores and other nodes have them in these words.
    #[test]
    fn stored_messages_keep_their_causes() {
        let unknown = |detail, is_invalid_output| Cause::OutcomeUnknown {
            detail,
            is_invalid_output,
        };
        let rejected = |detail| Cause::Rejected { detail };
        for (message, cause) in [
            ("outcome unknown: no reply", unknown("no reply", false)),
            (
                "outcome unknown: released by its worker",
                unknown("released by its worker", false),
            ),
            (
                "outcome unknown: the tool has returned an invalid output: NaN",
                unknown("the tool has returned an invalid output: NaN", true),
            ),
            (
                "tool_unavailable: the breaker of http is open",
                Cause::BreakerOpen,
            ),
            (
                "tool_unavailable: http has asked for a pause",
                Cause::Unavailable,
            ),
            (
                "budget exhausted: planning needs more",
                Cause::BudgetExhausted,
            ),
            (
                "a.1: the daily budget of team=x is exhausted",
                Cause::DailyBudget,
            ),
            (
                "pay: not called again; to call it again, retry with \"repeat\"",
                Cause::RepeatNotAllowed {
                    detail: "pay: not called again",
                },
            ),
            ("rejected", rejected("")),
            (
                "rejected by anna: not done after all",
                rejected(" by anna: not done after all"),
            ),
            (
                "attempt was released by its worker and may have had its effect",
                Cause::Released,
            ),
            ("page.3: not done after 5 turns", Cause::OutOfTurns),
            ("rejected_orders is empty", Cause::Other),
            ("the breaker of the kitchen has tripped", Cause::Other),
            ("the server says: outcome unknown: x", Cause::Other),
        ] {
            assert_eq!(Cause::of(message), cause, "{message}");
        }
    }
}
