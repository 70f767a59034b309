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

#[test]
fn a_tool_that_has_read_its_reference_is_called_again_with_a_warning() {
    const FIND: &str = "order.orders__find.1";
    let find = |id| option(tool(id, "orders.find"), "retry", json!({"max_attempts": 1}));
    for (error, may_hide_effect) in [
        (ToolError::new(ErrorKind::Transient, "lost"), true),
        (ToolError::permanent("declined"), false),
    ] {
        for has_read in [false, true] {
            let mut flow = Flow::dropping();
            flow.say(json!({"calls": [find("claim7.1")]}));
            if has_read {
                let step = flow.bench.index(FIND);
                let read = || vec![Command::ReferenceRead(step)];
                flow.try_commands(read());
                assert!(flow.bench.run.has_read_reference(step));
                flow.try_commands(read());
                assert!(flow.last.records.is_empty());
            }
            flow.report(FIND, Outcome::Failed(error.clone()));
            flow.say(json!({"calls": [find("claim7.2")]}));
            let expected = (may_hide_effect && has_read).then_some("repeated_effect");
            assert_eq!(flow.warned("kind"), Vec::from_iter(expected));
        }
    }
}
