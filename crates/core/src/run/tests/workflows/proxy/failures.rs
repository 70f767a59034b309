//! What is recorded of failures, and what lost nodes, pauses, cancels and retries do to proxied calls.

use super::*;
use crate::event::FailureReason;

#[test]
fn only_errors_about_the_request_are_given_again() {
    let recorded = [400, 413, 422].map(|status| (status, "no"));
    let others = [302, 401, 402, 403, 404, 408, 409, 429, 500, 529].map(|status| (status, "new"));
    for (status, answer) in recorded.into_iter().chain(others) {
        let mut flow = opened();
        let request = flow.request(question("Hi"));
        flow.exchange(&request, error(status));
        assert_eq!(flow.status("order.model.1"), StepStatus::Failed);
        assert_eq!(
            (flow.started().len(), flow.spent(BudgetKind::ModelCalls)),
            (0, Some(0))
        );
        flow.restart(0);
        assert_eq!(flow.ask(question("Hi"), ""), answer, "{status}");
        assert_eq!(flow.bench.run.find("order.model.2"), None);
    }
}

#[test]
fn a_failure_of_the_function_forgets_the_errors_that_it_has_not_handled() {
    for kind in ["transient", "permanent"] {
        let mut flow = opened();
        for text in ["Long", "Short"] {
            let request = flow.request(question(text));
            flow.exchange(&request, error(400));
        }
        flow.say(json!({"end": {"error": {"kind": kind}}}));
        flow.pass(60);
        if kind == "permanent" {
            flow.turn([retry(json!({}))]);
        }
        flow.open(0);
        assert_eq!(
            ["Long", "Short"].map(|text| flow.ask(question(text), "")),
            ["no", "new"]
        );
        flow.say(json!({"end": {}}));
        assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    }
}

#[test]
fn a_retry_keeps_the_error_of_a_step_that_a_model_has_read() {
    let mut flow = opened();
    flow.say(json!({"calls": [local("a", "find")]}));
    flow.say(json!({"results": [raised("a", "permanent")]}));
    flow.ask(question("It has failed"), "Sorry");
    flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
    flow.turn([retry(json!({}))]);
    assert_eq!(flow.item("a")["error"]["message"], "no luck");
}

#[test]
fn a_call_that_is_lost_with_its_node_costs_its_reservation_and_waits_for_its_request() {
    let mut flow = opened();
    let request = flow.request(question("Hi"));
    for attempt in 1..=4 {
        assert_eq!(flow.begin(&request).attempt, Attempt(attempt));
        flow.bench.run = flow.bench.replayed();
        flow.turn([Input::Recovered { alone: true }]);
        assert_eq!(names(&flow.last), ["step_attempt_lost", "step_failed"]);
    }
    assert_eq!(flow.spent(BudgetKind::Tokens), Some(4_400));
    assert_eq!(flow.view()["spent"]["estimated"], true);
    assert_eq!(flow.bench.run.unknown_calls().count(), 0);
}

#[test]
fn a_step_whose_agent_gets_further_is_not_poisoned() {
    let mut flow = opened();
    for turn in 0..7 {
        flow.say(json!({"calls": [local("a", "agent")]}));
        assert_eq!(flow.status("order.agent.1"), StepStatus::Running);
        // From the fifth attempt on, the record answers.
        let request = flow.request_in("a", question(&turn.min(4).to_string()));
        flow.exchange(&request, reply(""));
        flow.kill();
        if turn < 6 {
            flow.open(0);
        }
    }
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Poisoned));
}

#[test]
fn a_cancel_aborts_a_call_and_a_retry_keeps_the_finished_ones() {
    let mut flow = opened();
    flow.ask(question("First"), "a");
    let request = flow.request(question("Second"));
    flow.begin(&request);
    assert_eq!(flow.turn([Input::Cancel]).effects.len(), 2);
    assert_eq!(flow.send(&request), ENDED);
    flow.report("order.model.2", Outcome::Aborted);
    flow.report("order:code", Outcome::Aborted);
    flow.turn([retry(json!({}))]);
    assert_eq!(flow.started(), ["order:code"]);
    flow.open(0);
    assert_eq!(
        ["First", "Second"].map(|text| flow.ask(question(text), "")),
        ["a", "new"]
    );
}

#[test]
fn a_pause_ends_the_attempt_unless_the_request_is_in_a_step_that_is_at_most_once() {
    for (call, started) in [
        (local("a", "agent"), "order:code"),
        (once("a", "agent"), "order.agent.1.model.1"),
    ] {
        let mut flow = opened();
        flow.say(json!({"calls": [call]}));
        let request = Box::new(flow.request_in("a", question("Hi")));
        flow.turn([Input::Control(Control::Pause), Input::Proxy(request)]);
        assert_eq!(flow.started(), [""; 0]);
        flow.turn([Input::Control(Control::Resume)]);
        assert_eq!(flow.started(), [started]);
    }
}

#[test]
fn a_function_is_not_suspended_until_it_has_been_idle_since_its_last_answer() {
    let mut flow = opened();
    flow.say(json!({"calls": [{"id": "a", "wait": {"for": "1h"}}]}));
    let request = flow.request(question("Hi"));
    flow.begin(&request);
    let suspend = |flow: &mut Flow| flow.say(json!({"suspend": true}))["status"].clone();
    assert_eq!([suspend(&mut flow), suspend(&mut flow)], ["ok", "ok"]);
    flow.report("order.model.1", reply(""));
    assert_eq!([suspend(&mut flow), suspend(&mut flow)], ["ok", "over"]);
}

#[test]
fn a_request_past_a_limit_of_the_run_fails_the_workflow() {
    let limits = Limits {
        steps: 2,
        ..Limits::default()
    };
    let mut flow = Flow::of(&order(json!({})), limits);
    flow.open(0);
    assert_eq!(
        ["a", "b"].map(|text| flow.ask(question(text), "")),
        ["new"; 2]
    );
    let request = flow.request(question("c"));
    assert_eq!(flow.send(&request), ENDED);
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Limit));
}
