//! The at-most-once calls that a fork would make again. Child runs are in `tests/e2e/effects`.

use super::*;
use crate::run::tests::retries::retry;
use crate::run::{StandingCall, Trail};

impl Bench {
    /// The calls that a fork may repeat, each with an exclamation mark if `from` names it.
    pub(in crate::run::tests) fn repeated_by_fork(
        &mut self,
        plan: &Value,
        from: &[&str],
    ) -> Vec<String> {
        let calls = self.standing_for_fork(plan, from).into_iter();
        calls
            .map(|call| format!("{}{}", call.at.via, if call.named { "!" } else { "" }))
            .collect()
    }

    fn standing_for_fork(&mut self, plan: &Value, from: &[&str]) -> Vec<StandingCall> {
        let (id, fork) = (self.run.id, self.fork_submission(plan, from));
        let catalog = agents::SHOP.clone() as _;
        let (preview, reuse) = Preview::with_reuse(id, fork, &catalog, self.now, &self.limits);
        let from = Vec::from_iter(from.iter().map(ToString::to_string));
        let (mut calls, _) = self.run.standing_calls(&Trail::new(id, &from), &reuse);
        let may_call = preview.may_call();
        calls.retain(|call| may_call(call.at.via.as_str()));
        calls
    }
}

fn payment(input: Value) -> Value {
    json!({"id": "pay", "tool": "orders.refund", "delivery": "at_most_once", "input": {"id": input}})
}

fn claim(amount: u32) -> Value {
    let mut pay = payment(json!("${steps.check.output.amount}"));
    pay["depends_on"] = json!(["check"]);
    json!({"steps": [
        {"id": "check", "tool": "echo", "input": {"amount": amount}},
        pay,
        {"id": "mail", "depends_on": ["pay"], "tool": "orders.find", "input": {"id": 1}},
    ]})
}

fn payroll(items: Value) -> Value {
    let mut pay = payment(json!("${item}"));
    (pay["for_each"], pay["max_parallel"]) = (items, json!(1));
    json!({"steps": [pay]})
}

#[test]
fn a_payment_counts_behind_from_and_with_another_input() {
    let mut source = done(&claim(40));
    assert_eq!(source.repeated_by_fork(&claim(40), &[]), NONE);
    assert_eq!(source.repeated_by_fork(&claim(40), &["mail"]), NONE);
    assert_eq!(source.repeated_by_fork(&claim(40), &["check"]), ["pay"]);
    assert_eq!(source.repeated_by_fork(&claim(40), &["pay"]), ["pay!"]);
    assert_eq!(source.repeated_by_fork(&claim(50), &[]), ["pay"]);
    assert_eq!(
        source.repeated_by_fork(&echoes(&[("other", &[])]), &[]),
        NONE
    );
}

#[test]
fn only_the_items_that_are_not_kept_count() {
    let mut source = done(&payroll(json!([1, 2, 2])));
    let mut repeated = |items, from| source.repeated_by_fork(&payroll(items), from);
    assert_eq!(repeated(json!([3, 2, 1, 2]), &[]), NONE);
    assert_eq!(repeated(json!([1]), &[]), NONE);
    assert_eq!(repeated(json!([1, 2, 3]), &[]), ["pay.2"]);
    assert_eq!(repeated(json!([1, 2, 2]), &["pay.0"]), ["pay.0!"]);
    assert_eq!(
        repeated(json!([1, 2, 2]), &["pay"]),
        ["pay.0!", "pay.1!", "pay.2!"]
    );
}

#[test]
fn a_payment_counts_until_its_undo_has_completed() {
    let undo = json!({"tool": "orders.refund", "input": {"id": 1}, "delivery": "at_most_once"});
    let plan = with(claim(40), &[("pay", json!({"undo": undo}))]);
    for (refund, expected) in [
        (ok(&json!(1)), &[][..]),
        (failed(ErrorKind::Timeout), &["pay"][..]),
    ] {
        let mut source = Bench::empty();
        let turn = source.start(&plan);
        source.finish_with(&turn, |start| match start.address.as_str() {
            "mail" => failed(ErrorKind::Permanent),
            "pay:undo" => refund.clone(),
            _ => Outcome::Completed(start.input.clone()),
        });
        assert_eq!(source.repeated_by_fork(&plan, &[]), expected);
    }
}

/// A run whose payment has ended like this, or is still running.
fn paying(plan: &Value, end: Option<ErrorKind>) -> Bench {
    let mut source = Bench::empty();
    let turn = source.start(plan);
    if let Some(kind) = end {
        source.finish_with(&turn, |_| failed(kind));
    }
    source
}

#[test]
fn a_payment_without_a_result_counts_unless_it_was_declined() {
    let plan = json!({"steps": [payment(json!(1))]});
    for end in [None, Some(ErrorKind::Transient), Some(ErrorKind::Timeout)] {
        assert_eq!(paying(&plan, end).repeated_by_fork(&plan, &[]), ["pay"]);
    }
    let mut declined = paying(&plan, Some(ErrorKind::Permanent));
    assert_eq!(declined.repeated_by_fork(&plan, &[]), NONE);
}

#[test]
fn a_fork_warns_of_its_repeats_once_even_if_it_is_reloaded_or_cancelled_before_it_starts() {
    let plan = json!({"steps": [payment(json!(1))]});
    let mut source = paying(&plan, Some(ErrorKind::Transient));
    for is_cancelled in [false, true] {
        let mut submission = source.fork_submission(&plan, &[]);
        let calls = source.standing_for_fork(&plan, &[]);
        submission
            .inheritance
            .as_mut()
            .unwrap()
            .foresee_repeats(calls);
        let mut fork = Bench::empty();
        fork.turn([Input::Submit(Box::new(submission))]);
        fork.crash();
        if is_cancelled {
            fork.turn([Input::Cancel]);
        }
        let turn = fork.turn([if is_cancelled { retry() } else { Input::Start }]);
        fork.finish_with(&turn, |_| failed(ErrorKind::Permanent));
        fork.turn([retry()]);
        let warnings = Vec::from_iter(fork.run.warnings().map(|it| (&*it.kind, it.count)));
        assert_eq!(warnings, [("repeated_effect", 1)]);
    }
}
