//! Packs an [`ErrorCause`] into a [`ToolError`], which is stored and sent to other nodes as a kind and a message. The
//! type cannot grow, and earlier releases refuse kinds that they do not know. So a cause is packed as a kind together
//! with a fixed phrase, and every release and every released client reads it.
//!
//! Three rules keep a user's text from passing for a cause:
//!
//! 1. A phrase counts only with the kinds that its cause can have, and only at the start of the message.
//! 2. Four causes also matter to the group, the function or the parent run around the step that failed. Those put their
//!    own words in front and may change the kind, so these *inherited* causes count anywhere in the message.
//! 3. Nothing behind [`QUOTE`] counts. It is put in front of any foreign text that the first two rules would misread.

use std::fmt::Display;
use std::time::Duration;

use crate::cause::{ErrorCause, ReportedCause};
use crate::event::FailureReason;
use crate::tool::{ErrorKind, ToolError};
use crate::workflow::RaisedKind;

/// How the message of [`ErrorKind::Unavailable`] begins when a tool or its endpoint could not be called.
pub const UNAVAILABLE: &str = "tool_unavailable: ";
/// The text that follows `UNAVAILABLE` when the cause is an open circuit breaker.
pub const BREAKER: &str = "the breaker of ";
/// The text in the error of an attempt that its worker released.
pub const RELEASED: &str = "released by its worker";
/// How the message of a worker's error begins when the call may have had its effect. It is not a kind of its own,
/// because older nodes refuse unknown kinds.
pub const OUTCOME_UNKNOWN: &str = "outcome unknown: ";
/// How the message begins when the call has had its effect, and its output cannot be used. It continues
/// [`OUTCOME_UNKNOWN`], so that older nodes do not repeat such a call either.
pub const INVALID_OUTPUT: &str = "outcome unknown: the tool has returned an invalid output: ";
/// How the message of an error begins when the call had no effect, and can have none any more. It means nothing in a
/// permanent error, after which no attempt follows.
pub const NO_EFFECT: &str = "no effect: ";
/// The prefix of the error for a call that exceeds the budget of its run or step.
pub const EXHAUSTED: &str = "budget exhausted";
/// The prefix of the error for a call that exceeds the daily budget of a label.
pub const DAILY_BUDGET: &str = "the daily budget of";
/// A part of the error of a call that is refused because a budget limits money, and its model has no price.
pub const NO_PRICE: &str = "has no price, so the usd budget";
pub(crate) const OUT_OF_TURNS: &str = "not done after";
pub(crate) const REJECTED: &str = "rejected";
pub(crate) const REPEAT_ADVICE: &str = "; to call it again, retry with ";
const OUT_OF_TIME: &str = "not done within its timeout";
const EXPIRED: &str = "nobody answered within";
const NOT_MADE: &str = ", so the call was not made";
const UNANSWERED: &str = "attempt was ";
const QUOTE: &str = "the error says: ";

// Unpacking.

impl ToolError {
    /// What has caused the error; `None` if its kind says all that is known.
    #[doc(hidden)]
    pub fn known_cause(&self) -> Option<ErrorCause> {
        use ErrorKind::{
            Budget, Disconnected, InvalidInput, OutcomeUnknown, Permanent, Rejected, Timeout,
            Transient, Unavailable,
        };
        let words = own_words(&self.message);
        let begins = |phrase: &str| words.starts_with(phrase);
        let begins_with_both = |first: &str, second: &str| {
            let rest = words.strip_prefix(first);
            rest.is_some_and(|rest| rest.starts_with(second))
        };
        Some(match self.kind {
            kind if kind != Permanent && begins(NO_EFFECT) => ErrorCause::NoEffect,
            OutcomeUnknown | Disconnected if begins(INVALID_OUTPUT) => ErrorCause::InvalidOutput,
            OutcomeUnknown | Disconnected if begins(OUTCOME_UNKNOWN) => ErrorCause::OutcomeUnknown,
            OutcomeUnknown if begins_with_both(UNANSWERED, RELEASED) => ErrorCause::Released,
            Unavailable if begins_with_both(UNAVAILABLE, BREAKER) => ErrorCause::BreakerOpen,
            Unavailable if begins(UNAVAILABLE) => ErrorCause::Unavailable,
            Timeout if begins(EXPIRED) && words.ends_with(NOT_MADE) => ErrorCause::ApprovalExpired,
            Timeout if begins(EXPIRED) => ErrorCause::WaitExpired,
            Timeout if begins(OUT_OF_TIME) => ErrorCause::OutOfTime,
            Rejected if rejection_in(words).is_some() => ErrorCause::Rejected,
            Budget if begins(EXHAUSTED) => ErrorCause::BudgetExhausted,
            InvalidInput if words.contains(NO_PRICE) => ErrorCause::NoPrice,
            Budget | Rejected | Permanent | Transient => return ErrorCause::inherited_by(words),
            _ => return None,
        })
    }

    /// The message with the phrase of an unknown outcome exactly once in front. Each function that the error passes
    /// through may add another.
    pub(crate) fn told_as_unknown_outcome(&self) -> String {
        let detail = self.message.trim_start_matches(OUTCOME_UNKNOWN);
        format!("{OUTCOME_UNKNOWN}{detail}")
    }
}

impl ErrorCause {
    /// The cause that a message has inherited from a step inside of the one that failed with it.
    pub fn inherited_by(message: &str) -> Option<Self> {
        let words = own_words(message);
        let behind = |phrase| words.split_once(phrase).map(|(_, rest)| rest);
        if behind(REPEAT_ADVICE).is_some() {
            Some(Self::RepeatNotAllowed)
        } else if behind(DAILY_BUDGET).is_some_and(|rest| rest.contains(" is exhausted")) {
            Some(Self::DailyBudget)
        } else if behind(OUT_OF_TURNS).is_some_and(counts_turns) {
            Some(Self::OutOfTurns)
        } else if behind(NO_PRICE).is_some() {
            Some(Self::NoPrice)
        } else {
            None
        }
    }
}

impl FailureReason {
    /// Why a run fails whose planner ended with this message.
    pub(crate) fn of_planner(message: &str) -> Self {
        if message.starts_with(EXHAUSTED) {
            Self::Budget
        } else {
            Self::Planning
        }
    }
}

/// What follows the word "rejected" in the message of a rejection: ` by NAME: COMMENT`, as far as these are known.
#[doc(hidden)]
pub fn rejection_in(message: &str) -> Option<&str> {
    let rest = message.strip_prefix(REJECTED)?;
    (rest.is_empty() || rest.starts_with(" by ") || rest.starts_with(": ")).then_some(rest)
}

/// What follows the phrase of an unknown outcome in a text that begins with it.
#[doc(hidden)]
pub fn unknown_outcome_in(text: &str) -> Option<&str> {
    text.strip_prefix(OUTCOME_UNKNOWN)
}

/// The part of a message in which phrases count.
fn own_words(message: &str) -> &str {
    message.split_once(QUOTE).map_or(message, |(own, _)| own)
}

/// Whether a text begins like ` 5 turns`.
fn counts_turns(text: &str) -> bool {
    let Some(number_onward) = text.strip_prefix(' ') else {
        return false;
    };
    let unit = number_onward.trim_start_matches(|next: char| next.is_ascii_digit());
    unit.len() < number_onward.len() && unit.starts_with(" turn")
}

// The errors that workers report.

impl ReportedCause {
    /// The cause that a worker has stated. One that states none uses the phrases, as earlier SDKs do.
    pub fn of(stated: Option<Self>, message: &str) -> Self {
        let phrased = [Self::InvalidOutput, Self::OutcomeUnknown, Self::NoEffect];
        let mut phrased = phrased.into_iter();
        stated
            .or_else(|| phrased.find(|cause| message.starts_with(cause.phrase())))
            .unwrap_or(Self::None)
    }

    /// The message with which a worker reports this cause to a node of any release.
    pub fn message(self, detail: impl Display) -> String {
        format!("{}{detail}", self.phrase())
    }

    fn phrase(self) -> &'static str {
        match self {
            Self::None => "",
            Self::NoEffect => NO_EFFECT,
            Self::OutcomeUnknown => OUTCOME_UNKNOWN,
            Self::InvalidOutput => INVALID_OUTPUT,
        }
    }
}

impl ToolError {
    /// The error that a worker has reported. An at-most-once step later turns `Disconnected` into `OutcomeUnknown`.
    #[doc(hidden)]
    pub fn reported(kind: RaisedKind, stated: Option<ReportedCause>, message: &str) -> Self {
        let cause = ReportedCause::of(stated, message);
        let kind = match kind {
            RaisedKind::Timeout => ErrorKind::Timeout,
            RaisedKind::Permanent if cause.is_outcome_unknown() => ErrorKind::OutcomeUnknown,
            RaisedKind::Transient if cause.is_outcome_unknown() => ErrorKind::Disconnected,
            RaisedKind::Permanent => ErrorKind::Permanent,
            RaisedKind::Transient => ErrorKind::Transient,
        };
        // The SDKs write the phrase themselves, since people read it too.
        let detail = message.strip_prefix(cause.phrase()).unwrap_or(message);
        let error = Self::new(kind, cause.message(detail));
        let is_misread = match cause {
            // The timeout of an at-most-once call gets the kind in which this phrase counts.
            ReportedCause::None
                if kind == ErrorKind::Timeout && detail.starts_with(OUTCOME_UNKNOWN) =>
            {
                true
            }
            ReportedCause::None => error.had_no_effect(),
            ReportedCause::OutcomeUnknown => error.message.starts_with(INVALID_OUTPUT),
            ReportedCause::NoEffect | ReportedCause::InvalidOutput => false,
        };
        if is_misread {
            return Self::new(kind, cause.message(format_args!("{QUOTE}{detail}")));
        }
        error
    }

    /// A cause that only the node can give, and that a reader would find in this error of a call, perhaps behind the
    /// address of its step.
    pub(crate) fn imitated_cause(&self) -> Option<ErrorCause> {
        match self.kind {
            ErrorKind::Permanent | ErrorKind::Transient => ErrorCause::inherited_by(&self.message),
            ErrorKind::Timeout if !self.had_no_effect() => self.known_cause(),
            _ => None,
        }
    }

    /// The error with its text quoted, so that it imitates no cause. It still says whether the call had no effect.
    pub(crate) fn quoted(self) -> Self {
        let phrase = if self.had_no_effect() { NO_EFFECT } else { "" };
        let message = format!("{phrase}{QUOTE}{}", &self.message[phrase.len()..]).into();
        Self { message, ..self }
    }
}

// The errors that the node makes.

impl ToolError {
    /// The call has returned, so it has had its effect, but its output cannot be used.
    pub fn invalid_output(reason: impl Display) -> Self {
        let message = ReportedCause::InvalidOutput.message(reason);
        Self::new(ErrorKind::OutcomeUnknown, message)
    }

    /// The call had no effect, so another attempt is safe.
    #[doc(hidden)]
    pub fn no_effect(reason: impl Display) -> Self {
        Self::transient(ReportedCause::NoEffect.message(reason))
    }

    /// The tool was not called.
    #[doc(hidden)]
    pub fn unavailable(reason: impl Display) -> Self {
        Self::new(ErrorKind::Unavailable, format!("{UNAVAILABLE}{reason}"))
    }

    /// The tool was not called because of its breaker. `state` completes the sentence "the breaker of TOOL …".
    #[doc(hidden)]
    pub fn breaker_open(tool: impl Display, state: impl Display) -> Self {
        Self::unavailable(format_args!("{BREAKER}{tool} {state}"))
    }

    /// The daily budget of `account` has no room for a call.
    #[doc(hidden)]
    pub fn over_daily_budget(account: impl Display, detail: impl Display) -> Self {
        let message = format!("{DAILY_BUDGET} {account} is exhausted: {detail}");
        Self::new(ErrorKind::Budget, message)
    }

    /// A budget is used up, and a person did not raise it.
    pub(crate) fn raise_refused(limit: &str, rejection: &Self) -> Self {
        let message = format!("{EXHAUSTED} ({limit}), and a higher one was {rejection}");
        Self::new(ErrorKind::Budget, message)
    }

    /// A person has rejected the step.
    pub(crate) fn rejected(by: Option<&str>, comment: Option<&str>) -> Self {
        let mut message = REJECTED.to_owned();
        if let Some(by) = by {
            message += &format!(" by {}", foreign_text(by));
        }
        if let Some(comment) = comment {
            message += &format!(": {}", foreign_text(comment));
        }
        Self::new(ErrorKind::Rejected, message)
    }

    /// Nobody has answered a wait in time.
    pub(crate) fn wait_expired(limit: Duration) -> Self {
        Self::new(ErrorKind::Timeout, format!("{EXPIRED} {limit:?}"))
    }

    /// Nobody has approved a call in time.
    pub(crate) fn approval_expired(limit: impl Display) -> Self {
        Self::new(ErrorKind::Timeout, format!("{EXPIRED} {limit}{NOT_MADE}"))
    }

    /// A loop, a poll or an agent has had all its turns.
    pub(crate) fn out_of_turns(turns: u32) -> Self {
        let unit = if turns == 1 { "turn" } else { "turns" };
        Self::permanent(format!("{OUT_OF_TURNS} {turns} {unit}"))
    }

    /// A step with steps or a child run of its own has exceeded its timeout.
    pub(crate) fn out_of_time(limit: Duration) -> Self {
        Self::new(ErrorKind::Timeout, format!("{OUT_OF_TIME} of {limit:?}"))
    }

    /// An at-most-once attempt has ended without an outcome. `how` completes the sentence "attempt was …".
    pub(crate) fn unanswered_once(how: &str) -> Self {
        let message = format!(
            "{UNANSWERED}{how} and may have had its effect; it is not repeated because the step is at_most_once"
        );
        Self::new(ErrorKind::OutcomeUnknown, message)
    }
}

/// The words of a person or a model as they go into one of the node's messages: quoted if they imitate a cause.
#[doc(hidden)]
pub fn foreign_text(text: &str) -> String {
    let quote = ErrorCause::inherited_by(text).map_or("", |_| QUOTE);
    format!("{quote}{text}")
}

/// The message about a model without a price under a budget of money. `rest` follows the words "the usd budget".
pub(crate) fn no_price(model: &str, rest: impl Display) -> String {
    format!("model \"{model}\" {NO_PRICE} {rest}")
}

/// The message about a budget that has no room.
pub(crate) fn exhaustion(detail: impl Display) -> String {
    format!("{EXHAUSTED}: {detail}")
}

/// The message of an at-most-once call that a retry did not name, with the advice to name `step`. Any earlier advice in
/// `problem` is dropped.
pub(crate) fn repeat_not_allowed(problem: &str, step: &str) -> String {
    let problem = problem
        .split_once(REPEAT_ADVICE)
        .map_or(problem, |(problem, _)| problem);
    format!("{problem}{REPEAT_ADVICE}\"repeat\": [{step:?}] (--repeat {step})")
}

#[cfg(test)]
mod tests;
