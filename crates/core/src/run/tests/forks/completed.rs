//! The completed at-most-once calls that a fork would make again. Child runs are in `tests/e2e/effects`.

use super::*;
use crate::run::Trail;

impl Bench {
    /// The calls that a fork may repeat, each with an exclamation mark if `from` names it.
    pub(in crate::run::tests) fn repeated_by_fork(
        &mut self,
        plan: &Value,
        from: &[&str],
    ) -> Vec<String> {
        let (id, fork) = (self.run.id, self.fork_submission(plan, from));
        let catalog = agents::SHOP.clone() as _;
        let (preview, reuse) = Preview::with_reuse(id, fork, &catalog, self.now, &self.limits);
        let from = Vec::from_iter(from.iter().map(ToString::to_string));
        let (calls, _) = self.run.completed_calls(&Trail::new(id, &from), &reuse);
        let may_call = preview.may_call();
        let calls = calls.iter().filter(|call| may_call(call.via.as_str()));
        calls
            .map(|call| format!("{}{}", call.via, if call.named { "!" } else { "" }))
            .collect()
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
