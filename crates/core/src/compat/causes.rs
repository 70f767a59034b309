//! The released [`Cause`], which is read from a message alone. Crane itself works with
//! [`ErrorCause`](crate::cause::ErrorCause), which a user's text cannot imitate.

use crate::codec::causes::{
    BREAKER, DAILY_BUDGET, EXHAUSTED, INVALID_OUTPUT, OUT_OF_TURNS, OUTCOME_UNKNOWN, REJECTED,
    RELEASED, REPEAT_ADVICE, UNAVAILABLE,
};
use crate::run::Run;
use crate::tool::ToolError;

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
        } else if message.contains(OUT_OF_TURNS) {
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
}

impl Run {
    /// What has caused the failure of the run; `None` unless it has failed.
    pub fn failure_cause(&self) -> Option<Cause<'_>> {
        let of_step = self.error_of_failed_step().map(|error| &error.message);
        let message = of_step.or(self.error.as_ref());
        message.map(|message| Cause::of(message))
    }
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
