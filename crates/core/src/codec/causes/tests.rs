//! The messages are literal, because stores and other nodes have them in these words.

use proptest::prelude::*;

use super::*;

const STORED: [(ErrorKind, &str, ErrorCause); 17] = {
    use ErrorCause as Cause;
    use ErrorKind as Kind;
    [
        (Kind::Transient, "no effect: busy", Cause::NoEffect),
        (Kind::RateLimited, "no effect: busy", Cause::NoEffect),
        (
            Kind::InvalidInput,
            "ask: model \"m\" has no price, so the usd budget cannot hold",
            Cause::NoPrice,
        ),
        (
            Kind::OutcomeUnknown,
            "outcome unknown: lost",
            Cause::OutcomeUnknown,
        ),
        (
            Kind::Disconnected,
            "outcome unknown: lost",
            Cause::OutcomeUnknown,
        ),
        (
            Kind::OutcomeUnknown,
            "outcome unknown: the tool has returned an invalid output: NaN",
            Cause::InvalidOutput,
        ),
        (
            Kind::OutcomeUnknown,
            "attempt was released by its worker and may have had its effect",
            Cause::Released,
        ),
        (
            Kind::Unavailable,
            "tool_unavailable: the breaker of http is open",
            Cause::BreakerOpen,
        ),
        (
            Kind::Unavailable,
            "tool_unavailable: http is at its rate limit",
            Cause::Unavailable,
        ),
        (
            Kind::Budget,
            "budget exhausted: the run has spent $1 of $1 (usd)",
            Cause::BudgetExhausted,
        ),
        (
            Kind::Budget,
            "a.1: the daily budget of team=x is exhausted: $0 of $1 is left",
            Cause::DailyBudget,
        ),
        (
            Kind::Rejected,
            "pay: not called again; to call it again, retry with \"repeat\"",
            Cause::RepeatNotAllowed,
        ),
        (
            Kind::Rejected,
            "rejected by anna: not done after all",
            Cause::Rejected,
        ),
        (
            Kind::Timeout,
            "nobody answered within 5s",
            Cause::WaitExpired,
        ),
        (
            Kind::Timeout,
            "nobody answered within 5s, so the call was not made",
            Cause::ApprovalExpired,
        ),
        (
            Kind::Permanent,
            "page.3: not done after 5 turns",
            Cause::OutOfTurns,
        ),
        (
            Kind::Timeout,
            "not done within its timeout of 5s",
            Cause::OutOfTime,
        ),
    ]
};

#[test]
fn stored_errors_keep_their_causes() {
    for (kind, message, cause) in STORED {
        let error = ToolError::new(kind, message);
        assert_eq!(error.known_cause(), Some(cause), "{message}");
    }
}

#[test]
fn the_errors_of_the_node_have_their_causes() {
    let second = Duration::from_secs(1);
    let advice = repeat_not_allowed("not called again", "pay");
    let rejection = ToolError::rejected(Some("anna"), Some(&advice));
    for (error, cause) in [
        (ToolError::no_effect("busy"), ErrorCause::NoEffect),
        (ToolError::invalid_output("NaN"), ErrorCause::InvalidOutput),
        (ToolError::unanswered_once(RELEASED), ErrorCause::Released),
        (
            ToolError::breaker_open("http", "is open"),
            ErrorCause::BreakerOpen,
        ),
        (ToolError::unavailable("busy"), ErrorCause::Unavailable),
        (
            ToolError::raise_refused("usd", &rejection),
            ErrorCause::BudgetExhausted,
        ),
        (
            ToolError::over_daily_budget("a=b", "none left"),
            ErrorCause::DailyBudget,
        ),
        (
            ToolError::new(ErrorKind::Rejected, advice),
            ErrorCause::RepeatNotAllowed,
        ),
        (rejection.clone(), ErrorCause::Rejected),
        (ToolError::wait_expired(second), ErrorCause::WaitExpired),
        (
            ToolError::approval_expired("1s"),
            ErrorCause::ApprovalExpired,
        ),
        (ToolError::out_of_turns(1), ErrorCause::OutOfTurns),
        (ToolError::out_of_time(second), ErrorCause::OutOfTime),
    ] {
        assert_eq!(error.known_cause(), Some(cause), "{error}");
    }
    assert_eq!(ErrorCause::inherited_by(&rejection.message), None);
}

#[test]
fn a_worker_that_states_no_cause_is_read_by_its_phrases() {
    use RaisedKind::{Permanent, Transient};
    for (sent, message, kind) in [
        (
            Permanent,
            "outcome unknown: lost",
            ErrorKind::OutcomeUnknown,
        ),
        (Transient, "outcome unknown: lost", ErrorKind::Disconnected),
        (
            Permanent,
            "outcome unknown: the tool has returned an invalid output: NaN",
            ErrorKind::OutcomeUnknown,
        ),
        (Transient, "no effect: busy", ErrorKind::Transient),
        (
            Permanent,
            "it says outcome unknown: lost",
            ErrorKind::Permanent,
        ),
    ] {
        let error = ToolError::reported(sent, None, message);
        assert_eq!(error, ToolError::new(kind, message));
    }
}

#[test]
fn a_text_is_quoted_only_if_its_kind_does_not_rule_out_the_cause() {
    let plain = |kind, text: &str| ToolError::reported(kind, Some(ReportedCause::None), text);
    assert_eq!(
        plain(RaisedKind::Permanent, "outcome unknown: ask the bank"),
        ToolError::permanent("outcome unknown: ask the bank")
    );
    assert_eq!(
        plain(RaisedKind::Transient, "no effect: on the patient"),
        ToolError::transient("the error says: no effect: on the patient")
    );
}

/// A text made of the stored messages, and of the mark of a quote.
fn imitation() -> impl Strategy<Value = String> {
    let mut pieces = Vec::from_iter(STORED.map(|(_, message, _)| message));
    pieces.extend([
        QUOTE,
        NO_EFFECT,
        "the tool has returned an invalid output: ",
        "x: ",
    ]);
    prop::collection::vec(prop::sample::select(pieces), 1..4).prop_map(|pieces| pieces.concat())
}

proptest! {
    #[test]
    fn a_stated_cause_is_read_back_whatever_the_text_says(text in imitation()) {
        use RaisedKind::{Permanent, Timeout, Transient};
        for (kind, stated, cause) in [
            (Timeout, ReportedCause::None, None),
            (Permanent, ReportedCause::None, None),
            (Transient, ReportedCause::None, None),
            (Transient, ReportedCause::NoEffect, Some(ErrorCause::NoEffect)),
            (Permanent, ReportedCause::OutcomeUnknown, Some(ErrorCause::OutcomeUnknown)),
            (Transient, ReportedCause::OutcomeUnknown, Some(ErrorCause::OutcomeUnknown)),
            (Permanent, ReportedCause::InvalidOutput, Some(ErrorCause::InvalidOutput)),
        ] {
            let mut error = ToolError::reported(kind, Some(stated), &text);
            if error.imitated_cause().is_some() {
                error = error.quoted();
            }
            prop_assert_eq!(error.known_cause(), cause, "{}", error);
            let of_parent = ToolError::new(error.kind, format!("pay: {error} (child run 1)"));
            prop_assert_eq!(of_parent.known_cause(), None, "{}", of_parent);
        }
    }
}
