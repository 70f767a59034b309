//! A step or a function that is retried around a recorded call. Each case without the warning differs in one thing from
//! the first test.

use super::*;

const NONE: [&str; 0] = [];

fn outer() -> Value {
    let retry = json!({"max_attempts": 3, "initial": "1s"});
    option(local("w", "wait_for_job"), "retry", retry)
}

fn inside(call: Value) -> Value {
    member(call, "parent", "w")
}

/// A run in the first attempt of the outer step, which has got the result of this call.
fn polling(call: Value, output: Value) -> Flow {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [outer(), inside(call)]}));
    flow.say(json!({"results": [{"id": "s", "attempt": 1, "output": output}]}));
    flow
}

fn pending() -> Flow {
    polling(local("s", "status"), json!("pending"))
}

impl Flow {
    /// Ends the outer step's attempt with an error, and starts the next one if there is one.
    fn raise_in_outer(&mut self, message: &str) {
        let error = json!({"kind": "transient", "message": message});
        self.end_outer("error", error);
        self.pass(5);
        self.say(json!({"calls": [outer()]}));
    }

    fn end_outer(&mut self, member: &str, value: Value) {
        let step = self.bench.index("order.wait_for_job.1");
        let attempt = self.bench.run.last_attempt(step);
        self.say(json!({"results": [{"id": "w", "attempt": attempt, member: value}]}));
    }

    /// The kinds of the warnings after the outer step has failed with these messages.
    #[track_caller]
    fn warned_after(mut self, messages: &[&str]) -> Vec<Value> {
        for message in messages {
            assert_eq!(self.warned("kind"), NONE);
            self.raise_in_outer(message);
        }
        assert_eq!(self.status("order.wait_for_job.1"), StepStatus::Failed);
        self.warned("kind")
    }
}

#[test]
fn attempts_that_all_fail_alike_on_a_recorded_answer_are_warned_of() {
    assert_eq!(pending().warned_after(&["not yet"; 3]), ["stale_answer"]);

    let mut flow = pending();
    flow.raise_in_outer("not yet");
    flow.bench.run = flow.bench.replayed();
    flow.kill();
    flow.say(json!({}));
    flow.pass(5);
    flow.say(json!({"calls": [outer()]}));
    assert_eq!(flow.warned_after(&["not yet"; 2]), ["stale_answer"]);
}

#[test]
fn a_step_that_succeeds_in_the_end_is_not() {
    let mut flow = pending();
    flow.raise_in_outer("refused");
    flow.raise_in_outer("refused");
    flow.end_outer("output", json!(1));
    assert_eq!(flow.status("order.wait_for_job.1"), StepStatus::Completed);
    assert_eq!(flow.warned("kind"), NONE);
}

#[test]
fn errors_that_differ_show_that_the_step_has_news_of_its_own() {
    for messages in [["a", "b", "b"], ["a", "b", "a"], ["a", "a", "b"]] {
        assert_eq!(pending().warned_after(&messages), NONE);
    }
}

#[test]
fn a_new_call_in_a_later_attempt_is_news() {
    let mut flow = pending();
    flow.raise_in_outer("not yet");
    flow.run_local(inside(local("t", "status")));
    assert_eq!(flow.warned_after(&["not yet"; 2]), NONE);
}

#[test]
fn a_call_that_is_made_for_its_effect_is_meant_to_be_reused() {
    let undo = json!({"tool": "orders.refund", "input": {"id": 7}});
    for (call, output) in [
        (once("s", "pay"), json!("paid")),
        (option(local("s", "book"), "undo", undo), json!("seat 1")),
        (local("s", "mail"), json!(null)),
    ] {
        assert_eq!(polling(call, output).warned_after(&["refused"; 3]), NONE);
    }
}

#[test]
fn a_function_that_polls_by_its_retries_is_warned_of_too() {
    let mut flow = Flow::new();
    flow.run_local(local("s", "status"));
    while !flow.bench.run.status().is_ended() {
        assert_eq!(flow.warned("kind"), NONE);
        flow.say(json!({"end": {"error": {"kind": "transient", "message": "not yet"}}}));
        if !flow.bench.run.status().is_ended() {
            flow.pass(60);
        }
    }
    let messages = flow.warned("message");
    let [Value::String(message)] = &messages[..] else {
        panic!("{messages:?}");
    };
    let expected = r#"the workflow "order" failed with the same error. "status" ran only"#;
    assert!(message.contains(expected), "{message}");
}
