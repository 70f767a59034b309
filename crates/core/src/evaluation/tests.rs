//! Judging, and the division of the budget.

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::event::FailureReason;
use crate::replay::{Call, CallKind, Record};
use crate::{Json, RunStatus};

fn id(number: usize) -> RunId {
    RunId::from_key("", &number.to_string())
}

fn call(kind: CallKind, input: &Value) -> Call {
    Call {
        step: "a".to_owned(),
        tool: "t".into(),
        kind,
        model: None,
        input: Json::from_value(input),
        output: Json::null(),
        error: None,
        kept: false,
        approximate: false,
        is_abandoned: false,
    }
}

fn record(result: &str, calls: Vec<Call>) -> Record {
    Record {
        run_id: id(0),
        source: None,
        status: RunStatus::Completed,
        reason: None,
        error: None,
        labels: BTreeMap::new(),
        input: Json::null(),
        result: Some(Json::from_trusted(result)),
        calls,
        turns: 1,
        cost_usd: None,
        spent_usd: None,
        is_approximate: false,
        miss: None,
    }
}

#[test]
fn only_results_and_calls_outside_make_a_case_changed() {
    let calls = |prompt, argument| {
        vec![
            call(CallKind::Model, &json!(prompt)),
            call(CallKind::Tool, &json!(argument)),
        ]
    };
    let source = record(r#"{"a":1,"b":2}"#, calls("p", 1));
    let judge = |replay: Record| {
        (
            Outcome::of(&source, &replay),
            first_difference(&source, &replay),
        )
    };
    let reordered = |calls| record(r#"{"b":2,"a":1}"#, calls);
    assert_eq!(judge(reordered(calls("p", 1))), (Outcome::Same, None));
    assert_eq!(judge(reordered(calls("q", 1))), (Outcome::Same, Some(0)));
    assert_eq!(judge(reordered(calls("p", 2))), (Outcome::Changed, Some(1)));
    assert_eq!(judge(reordered(Vec::new())), (Outcome::Changed, Some(0)));
    assert_eq!(judge(record("3", calls("p", 1))), (Outcome::Changed, None));
    let mut replay = source.clone();
    replay.is_approximate = true;
    assert_eq!(judge(replay.clone()).0, Outcome::Approximate);
    (replay.status, replay.reason) = (RunStatus::Failed, Some(FailureReason::Step));
    assert_eq!(judge(replay.clone()).0, Outcome::Failed);
    replay.reason = Some(FailureReason::Diverged);
    assert_eq!(judge(replay).0, Outcome::Diverged);
}

#[test]
fn a_scorer_must_return_numbers_under_names_of_its_own() {
    let mut scores = Scores::new();
    add_scores(&mut scores, &json!({"a": 1, "b": 0.5})).unwrap();
    let many = Value::from_iter((0..20).map(|number| (format!("s{number}"), number)));
    for (result, problem) in [
        (json!(0.5), "returned a number;"),
        (json!({"c": "0.5"}), "returned a string as a score"),
        (json!({"c": null}), "as a score"),
        (json!({"c": -1}), "0 must be the worst"),
        (json!({"c": 1e308}), "not from 0 to 1e15"),
        (json!({"a": 1}), "as another scorer did"),
        (json!({"": 1}), "1 to 64 bytes"),
        (many, "more than 16 scores"),
    ] {
        let error = add_scores(&mut scores.clone(), &result).unwrap_err();
        assert!(error.contains(problem), "{error}");
        assert!(!error.contains("\"a\"") && !error.contains("\"c\""));
    }
}

/// The report of cases that are each an outcome, a score after, and a cost after. Each had the score 1 and the cost 100.
fn report(order: Order, cases: &[(Outcome, Option<f64>, u64)]) -> Report {
    let side = |score: Option<f64>, cost| Side {
        scores: Scores::from_iter(score.map(|score| ("good".to_owned(), score))),
        turns: 1,
        cost_usd: Some(Usd(cost)),
    };
    let finished = cases.iter().enumerate().map(|(index, case)| Finished {
        index,
        case: Some(Case {
            outcome: case.0,
            before: side(Some(1.0), 100),
            after: side(case.1, case.2),
            ..Case::left_out(id(index), "")
        }),
        ..Finished::default()
    });
    let order = Order {
        cases: (0..cases.len().max(order.cases.len())).map(id).collect(),
        ..order
    };
    Report::of(&order, &Vec::from_iter(finished))
}

fn order(settings: Value) -> Order {
    serde_json::from_value(settings).unwrap()
}

const GOOD: (Outcome, Option<f64>, u64) = (Outcome::Changed, Some(0.9), 100);
const DIVERGED: (Outcome, Option<f64>, u64) = (Outcome::Diverged, None, 0);

#[test]
fn a_case_without_a_score_counts_as_zero() {
    let min = || order(json!({"min": {"good": 0.9}}));
    assert!(report(min(), &[GOOD; 10]).passed);
    for outcome in [Outcome::Diverged, Outcome::Failed, Outcome::Changed] {
        let report = report(min(), &[GOOD, (outcome, None, 0)]);
        assert!(report.complete && !report.passed);
        let change = report.scores["good"];
        assert_eq!((change.before, change.after, change.worse), (1.0, 0.45, 2));
    }
}

#[test]
fn cases_that_stop_early_do_not_help_a_threshold() {
    let value = |settings, cases: &[_]| {
        let report = report(order(settings), cases);
        (report.thresholds[0].value, report.passed)
    };
    let ratio = |limit: f64, cases: &[_]| value(json!({"max_cost_ratio": limit}), cases);
    let costing = |cost| (Outcome::Changed, None, cost);
    assert_eq!(ratio(0.5, &[costing(50)]), (Some(0.5), true));
    assert_eq!(ratio(0.5, &[costing(50), DIVERGED]), (Some(0.75), false));
    assert_eq!(ratio(1.5, &[costing(200), DIVERGED]), (Some(2.0), false));
    assert_eq!(ratio(1.5, &[DIVERGED]), (None, false));
    let cases = [GOOD, GOOD, DIVERGED, (Outcome::Failed, None, 0)];
    let share = |limit: f64| value(json!({"max_diverged": limit}), &cases);
    assert_eq!(share(0.5), (Some(0.5), true));
    assert_eq!(share(0.25), (Some(0.5), false));
}

#[test]
fn what_was_not_measured_is_an_error() {
    for (settings, cases, error) in [
        (json!({}), &[][..], "no cases"),
        (json!({"min": {"god": 0}}), &[GOOD], "they gave good"),
        (json!({"models": {"a": "b"}}), &[GOOD], "the model \"a\""),
        (
            json!({"usd": 1, "cases": [id(0), id(1)]}),
            &[GOOD],
            "$1.00 was not enough for 1 of 2",
        ),
    ] {
        let report = report(order(settings), cases);
        assert!(!report.complete && !report.passed);
        assert!(report.errors[0].contains(error), "{:?}", report.errors);
    }
}

proptest! {
    /// A case that does not fit spends all of its share, which is the worst that it can do.
    #[test]
    fn shares_never_exceed_what_is_left(
        costs in prop::collection::vec(prop_oneof![9 => 0..100_u64, 1 => 0..5_000_u64], 1..300),
        budget in prop_oneof![0..20_000_u64, Just(10_000_000)],
    ) {
        let cases = (0..costs.len()).map(id).collect();
        let order = Order { usd: Some(Usd(budget)), cases, ..Order::default() };
        let (mut waves, mut spent, mut judged) = (Waves::default(), 0, Vec::new());
        let mut last = Vec::new();
        while !waves.done {
            last = waves.deal(&order);
            let shares: u64 = last.iter().map(|task| task.usd.unwrap().0).sum();
            prop_assert!(!last.is_empty() && spent + shares <= budget);
            let finished = Vec::from_iter(last.iter().map(|task| {
                let (cost, share) = (costs[task.index], task.usd.unwrap().0);
                spent += cost.min(share);
                judged.extend((cost <= share).then_some(task.index));
                let case = (cost <= share).then(|| Case::left_out(id(0), ""));
                Finished { index: task.index, spent: Usd(cost.min(share)), case, ..Finished::default() }
            }));
            waves.settle(&order, &finished);
        }
        judged.sort_unstable();
        prop_assert!(judged.windows(2).all(|pair| pair[0] != pair[1]));
        // It gives up only on a case that has had all that was left.
        prop_assert!(judged.len() == costs.len() || (last.len() == 1 && spent == budget));
    }
}
