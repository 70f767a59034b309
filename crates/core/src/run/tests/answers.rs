//! Waits and what is sent to them, case by case. The tests are in [`super::waits`], [`super::links`] and here; those
//! of requests are in `crates/server/tests/api`.
//!
//! | case | test |
//! |---|---|
//! | a signal comes before its wait, or to a pending run | `a_signal_ends_one_wait_and_may_come_before_it` |
//! | several come early | `early_signals_are_taken_in_their_order`, `a_run_keeps_a_thousand_signals` |
//! | two signals, one wait | `a_signal_ends_one_wait_and_may_come_before_it` |
//! | two people answer, or one clicks twice | `an_approval_has_an_output_and_a_rejection_fails`, `a_second_click_never_answers_the_next_turn`, `of_answers_at_the_same_instant_the_first_counts` |
//! | a request is repeated | `a_repeated_request_counts_once`, `a_repeated_answer_gets_the_same_response_after_the_end` |
//! | answer and timeout in one turn | `when_the_time_is_over_the_default_counts_or_the_step_fails` |
//! | the timer of an answered wait | `an_answer_takes_the_timer_of_its_wait_along` |
//! | a link is opened, and not answered | API: `a_page_asks_and_only_its_form_answers` |
//! | rejected | `a_rejection_is_an_error_that_the_plan_can_look_at` |
//! | the time is over | `when_the_time_is_over_the_default_counts_or_the_step_fails`, `a_timeout_is_an_error_that_the_plan_can_look_at` |
//! | an empty body | API: `a_signal_without_a_body_is_an_object_and_counts_once` |
//! | the data misses the schema | API: `invalid_data_is_refused_and_the_wait_continues` |
//! | waits in items, groups and turns | `several_waits_of_one_name_are_told_apart_by_their_address`, `a_link_names_its_item_and_no_turn` |
//! | the run is cancelled or has ended | `unknown_names_are_refused_with_the_known_ones`, `a_page_of_an_earlier_round_answers_nothing` |
//! | the owner of the run is another node | API: `every_node_accepts_an_answer_through_a_link` |
//! | answers to more runs than there are slots | `the_first_answer_counts_also_while_nothing_can_follow`, runtime: `answers_are_recorded_on_a_full_node` |
//! | the time of a wait is fixed when it begins | `a_time_is_waited_for_without_an_actor` |
//! | the node is down when the time is over | `a_time_that_passes_while_the_node_is_down_counts_once` |
//! | the clock jumps | runtime: `a_run_that_waits_long_has_no_actor_and_wakes_by_its_timer` |
//! | more than a year | `no_wait_is_longer_than_a_year` |

use super::waits::{answer, got, signal, wait};
use super::*;
use crate::limits;

#[test]
fn early_signals_are_taken_in_their_order() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "call", "tool": "echo"},
        {"id": "first", "wait": {"signal": "paid"}, "depends_on": ["call"]},
        {"id": "second", "wait": {"signal": "paid"}, "depends_on": ["first"]},
        {"id": "after", "tool": "echo", "input": {"got": ["${steps.first.output}", "${steps.second.output}"]}},
    ]}));
    for number in 1..=3 {
        bench.turn([signal("paid", json!(number))]);
    }
    let turn = bench.complete("call");
    assert_eq!(got(&turn), json!([1, 2]));
    // The third is left over, and the run ends all the same.
    bench.complete("after");
    assert_eq!(bench.run.unused_signals(), [("paid", 1)].into());
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_run_keeps_a_thousand_signals() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "call", "tool": "echo"},
        {"id": "w", "wait": {"signal": "paid"}, "depends_on": ["call"]},
    ]}));
    bench.turn((0..limits::KEPT_SIGNALS).map(|number| signal("paid", json!(number))));
    let (turn, answers) = bench.try_turn([signal("paid", json!("one more"))]);
    assert_eq!(answers, [Err(Rejected::TooManySignals)]);
    assert_eq!(turn.records, []);
    bench.complete("call");
    assert_eq!(bench.run.result, Some(Json::from_value(&json!(0))));
}

#[test]
fn an_answer_takes_the_timer_of_its_wait_along() {
    let question = json!({"wait": {"ask": "well?"}, "timeout": "1h"});
    let mut bench = Bench::started(&wait(question));
    let until = bench.now.after(Duration::from_secs(3_600));
    assert_eq!(bench.run.wake_at(), Some(until));
    bench.turn([answer("w", json!("yes"))]);
    assert_eq!(bench.run.wake_at(), None);
}

/// What the plan sees of the error of a wait that may fail.
#[track_caller]
fn error_after(fields: &Value, end: impl FnOnce(&mut Bench) -> Turn) -> Value {
    let mut step = json!({"id": "w", "on_error": "continue"});
    for (key, value) in fields.as_object().unwrap() {
        step[key] = value.clone();
    }
    let error = json!(["${steps.w.error.kind}", "${steps.w.error.message}"]);
    let mut bench = Bench::started(&json!({"steps": [
        step, {"id": "after", "tool": "echo", "input": {"got": error}},
    ]}));
    let turn = end(&mut bench);
    bench.assert_steps(&[("w", StepStatus::Failed)]);
    got(&turn)
}

#[test]
fn a_rejection_is_an_error_that_the_plan_can_look_at() {
    let error = error_after(&json!({"wait": {"approval": "Pay?"}}), |bench| {
        bench.turn([answer("w", json!({"approved": false}))])
    });
    assert_eq!(error, json!(["rejected", "rejected by anna"]));
}

#[test]
fn a_timeout_is_an_error_that_the_plan_can_look_at() {
    let fields = json!({"wait": {"approval": "Pay?"}, "timeout": "3d"});
    let error = error_after(&fields, |bench| {
        bench.wait(Duration::from_secs(3 * 24 * 3_600));
        bench.turn([Input::TimerFired])
    });
    assert_eq!(error[0], "timeout");
}

#[test]
fn of_answers_at_the_same_instant_the_first_counts() {
    let mut bench = Bench::started(&wait(json!({"wait": {"ask": "well?"}})));
    let answers = ["yes", "no", "yes"].map(|text| answer("w", json!(text)));
    let (turn, answers) = bench.try_turn(answers);
    assert_eq!(got(&turn), json!("yes"));
    assert_eq!((&answers[0], &answers[2]), (&Ok(()), &Ok(())));
    assert!(
        matches!(&answers[1], Err(Rejected::Answered { by: Some(by), .. }) if &**by == "anna"),
        "{answers:?}"
    );
}

#[test]
fn a_time_that_passes_while_the_node_is_down_counts_once() {
    let mut bench = Bench::started(&wait(json!({"wait": "1h"})));
    bench.wait(Duration::from_secs(2 * 3_600));
    assert_eq!(names(&bench.crash()), ["step_completed", "step_started"]);
    assert_eq!(bench.turn([Input::TimerFired]).records, []);
}

#[test]
fn no_wait_is_longer_than_a_year() {
    for (time, problem) in [
        (json!("${200 * 2}d"), "the longest is 365d"),
        (
            json!({"until": "${'1972-01-01T00:00:00Z'}"}),
            "is more than 365 days ahead",
        ),
        (
            json!({"until": "${'tomorrow'}"}),
            "\"tomorrow\" is not a time such as",
        ),
    ] {
        let bench = Bench::started(&wait(json!({ "wait": time })));
        let error = bench.error();
        assert!(
            error.starts_with("w: wait: ") && error.contains(problem),
            "{error}"
        );
    }
}
