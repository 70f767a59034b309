//! What the run remembers of a step that reads its `reference`.

use super::*;

fn has_read(flow: &Flow, step: &str) -> bool {
    flow.bench.run.has_read_reference(flow.bench.index(step))
}

#[test]
fn a_read_is_remembered_for_its_step_alone_while_that_runs_and_afterwards() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [local("a", "pay"), local("b", "mail"), local("c", "book")]}));
    flow.say(json!({"referenced": ["a", "unknown"]}));
    assert_eq!(flow.status("order.pay.1"), StepStatus::Running);
    assert!(has_read(&flow, "order.pay.1"));
    flow.say(json!({"referenced": ["c"], "results": [done("a"), done("b"), done("c")]}));
    flow.crash();
    let steps = ["order.pay.1", "order.mail.1", "order.book.1"];
    assert_eq!(steps.map(|it| has_read(&flow, it)), [true, false, true]);
}

#[test]
fn a_second_read_and_that_of_an_at_most_once_call_record_nothing() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [local("a", "pay"), once("b", "mail")]}));
    flow.say(json!({"referenced": ["a"]}));
    flow.say(json!({"referenced": ["a", "b"]}));
    assert!(flow.last.records.is_empty());
}

#[test]
fn a_report_does_not_keep_a_cancelled_run_from_ending() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [local("a", "pay")]}));
    flow.turn([Input::Cancel]);
    flow.say(json!({"referenced": ["a"], "results": [done("a")]}));
    assert_eq!(flow.bench.run.status(), RunStatus::Cancelled);
}
