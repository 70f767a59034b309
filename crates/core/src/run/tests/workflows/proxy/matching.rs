//! Keys, and which recorded call answers a request.

use super::*;
use crate::run::Rest;

#[test]
fn a_request_is_a_step_that_the_function_never_reads() {
    let mut flow = opened();
    let request = flow.request(question("Hi"));
    assert_eq!(flow.begin(&request).address.as_str(), "order.model.1");
    let events = [
        "form_added",
        "call_added",
        "request_received",
        "step_started",
        "model_called",
    ];
    assert_eq!(names(&flow.last), events);
    assert_eq!(flow.report("order.model.1", reply("Hello")).news, []);
    flow.restart(0);
    assert_eq!(flow.say(json!({}))["record"], Value::Null);
    assert_eq!(flow.ask(question("Hi"), ""), "Hello");
    assert_eq!(flow.last.records, []);
    flow.say(json!({"end": {}}));
    let view = flow.view();
    let call = &view["execution_log"][2];
    assert_eq!(
        (&call["model"], &call["usage"]["output"]),
        (&json!("smart"), &json!(50))
    );
    assert_eq!(call["cost_usd"], 0.0003);
    assert_eq!(
        (&view["spent"]["model_calls"], &view["spent"]["tool_calls"]),
        (&json!(1), &json!(0))
    );
}

#[test]
fn a_key_counts_from_its_entry_until_the_next_key_or_the_end_of_the_attempt() {
    let mut flow = Flow::new();
    let first = flow.request(question("Hi"));
    assert_eq!(flow.send(&first), ProxyAnswer::UnknownKey);
    flow.open(0);
    flow.exchange(&first, reply("Hello"));
    flow.open(0);
    assert_eq!(flow.last.records, []);
    flow.say(json!({"proxy": opening("second", 0)}));
    flow.open(0);
    assert_eq!(flow.send(&first), ENDED);
    let second = ProxyInput {
        key_sha256: "SECOND".into(),
        ..flow.request(question("Hi"))
    };
    assert_eq!(flow.exchange(&second, reply("")), "Hello");
    let count = ProxyInput {
        digest: None,
        ..second.clone()
    };
    assert_eq!(flow.send(&count), ProxyAnswer::Allowed);
    flow.kill();
    assert_eq!([flow.send(&second), flow.send(&count)], [ENDED, ENDED]);
    assert_eq!(
        flow.send(&ProxyInput {
            step: StepIndex(99),
            ..second
        }),
        ENDED
    );
}

#[test]
fn a_token_without_models_and_an_unknown_step_are_refused() {
    let mut flow = opened();
    let stray = flow.request_in("nobody", question("Hi"));
    assert!(matches!(
        flow.send(&stray),
        ProxyAnswer::Refused(Refusal::Invalid(_))
    ));
    flow.kill();
    let denied = Opening {
        refusal: Some("no llm".into()),
        ..opening(&flow.key(), 0)
    };
    flow.say(json!({"proxy": denied}));
    let request = flow.request(question("Hi"));
    assert_eq!(
        flow.send(&request),
        ProxyAnswer::Refused(Refusal::Denied("no llm".into()))
    );
}

#[test]
fn equal_requests_get_their_own_answers_in_order() {
    let mut flow = opened();
    assert_eq!(
        ["a", "b"].map(|text| flow.ask(question("Vote"), text)),
        ["new"; 2]
    );
    flow.restart(0);
    assert_eq!(flow.ask(question("Other"), "x"), "new");
    assert_eq!(
        ["c"; 3].map(|text| flow.ask(question("Vote"), text)),
        ["a", "b", "new"]
    );
}

#[test]
fn a_repeat_gets_the_call_of_its_first_try() {
    let mut flow = opened();
    let [first, second] = ["Vote"; 2].map(|text| flow.request(question(text)));
    let call = flow.begin(&first);
    assert_eq!(flow.send(&first), ProxyAnswer::Running(call));
    flow.begin(&second);
    flow.report("order.model.1", error(429));
    flow.report("order.model.2", reply("b"));
    let retry = ProxyInput {
        is_retry: true,
        ..flow.request(question("Vote"))
    };
    let again = flow.begin(&retry);
    assert_eq!(
        (again.address.as_str(), again.attempt),
        ("order.model.1", Attempt(2))
    );
    flow.report("order.model.1", reply("a"));
    let late = ProxyInput {
        is_retry: true,
        ..flow.request(question("Vote"))
    };
    assert_eq!(flow.exchange(&late, reply("")), "a");
    flow.crash();
    assert_eq!(
        [retry, second].map(|request| flow.exchange(&request, reply(""))),
        ["a", "b"]
    );
}

#[test]
fn the_next_attempt_joins_a_running_call() {
    let mut flow = opened();
    let request = flow.request(question("Hi"));
    let call = flow.begin(&request);
    flow.restart(0);
    let request = flow.request(question("Hi"));
    assert_eq!(flow.send(&request), ProxyAnswer::Running(call));
    assert_eq!(flow.last.effects, []);
}

#[test]
fn only_times_that_were_now_in_both_runs_may_differ() {
    // The first run starts in hour 1, and the second in hour 2.
    for (recorded, asked, answer) in [
        ("It is @3600", "It is @7200", "a"),
        ("Sales of @60", "Sales of @120", "new"),
        ("It is @3600", "It is @60", "new"),
        ("It is @60", "It is @7200", "new"),
        ("It is @3600", "It is @9000", "new"),
        ("It is @3600 since @3600", "It is @7200 since @3600", "a"),
        ("It is @3600 since @60", "It is @7200 since @120", "new"),
    ] {
        let mut flow = Flow::new();
        flow.open(HOUR);
        flow.ask(question(recorded), "a");
        flow.restart(2 * HOUR);
        assert_eq!(flow.ask(question(asked), ""), answer, "{recorded}, {asked}");
    }
}

#[test]
fn the_clock_rule_knows_the_zone_and_can_be_switched_off() {
    for (utc_offset_s, exact, answer) in
        [(3_600, false, "a"), (0, false, "new"), (3_600, true, "new")]
    {
        let mut flow = Flow::new();
        let open = |flow: &mut Flow, second| {
            let opening = Opening {
                utc_offset_s,
                exact,
                ..opening(&flow.key(), second)
            };
            flow.say(json!({"proxy": opening}));
        };
        open(&mut flow, 0);
        flow.ask(question("It is @3600"), "a");
        flow.kill();
        open(&mut flow, 2 * HOUR);
        assert_eq!(flow.ask(question("It is @10800"), ""), answer);
    }
}

#[test]
fn each_attempt_of_a_local_call_uses_its_own_calls_again() {
    let mut flow = opened();
    flow.say(json!({"calls": [local("a", "agent"), local("b", "agent")]}));
    let ask = |flow: &mut Flow, parent, text| {
        let request = flow.request_in(parent, question("Balance?"));
        flow.exchange(&request, reply(text))
    };
    assert_eq!(
        [ask(&mut flow, "a", "Ada"), ask(&mut flow, "b", "Bob")],
        ["new"; 2]
    );
    assert_eq!(flow.status("order.agent.2.model.1"), StepStatus::Completed);
    flow.say(json!({"results": [raised("b", "transient")]}));
    flow.pass(60);
    flow.say(json!({"calls": [local("b", "agent")]}));
    assert_eq!(
        [ask(&mut flow, "b", ""), ask(&mut flow, "b", "")],
        ["Bob", "new"]
    );
    assert_eq!(flow.bench.run.rest(), Rest::Busy);
}

#[test]
fn an_actor_that_cannot_know_what_is_used_lets_the_function_run_again() {
    let mut flow = opened();
    flow.ask(question("Vote"), "a");
    assert_ne!(flow.bench.run.rest(), Rest::Busy);
    flow.crash();
    assert_eq!(flow.ask(question("Vote"), "b"), "new");
    flow.restart(0);
    assert_eq!(flow.bench.run.rest(), Rest::Busy);
    assert_eq!(flow.ask(question("Vote"), ""), "a");
    flow.crash();
    assert_eq!(flow.ask(question("Other"), ""), "new");
    let request = flow.request(question("Vote"));
    assert_eq!(flow.send(&request), ENDED);
    assert_eq!(flow.started(), ["order:code"]);
    flow.open(0);
    assert_eq!(
        [""; 2].map(|text| flow.ask(question("Vote"), text)),
        ["a", "b"]
    );
}

#[test]
fn a_held_run_shows_where_the_requests_differ() {
    let mut flow = opened();
    flow.ask(digest("It is @0", &["Hi", "Ticket 17"]), "a");
    flow.run_local(once("a", "refund"));
    flow.restart(HOUR);
    flow.ask(digest("It is @3600", &["Hi", "Ticket 42"]), "b");
    flow.say(json!({"calls": [once("b", "refund")], "unreached": ["a"]}));
    let reason = &flow.bench.run.divergence(StepIndex(1)).unwrap().reason;
    let difference = "order.model.2 differs from the recorded order.model.1 in message 2: \
                      it has `\"Ticket 42\"` in place of `\"Ticket 17\"`";
    assert!(reason.ends_with(difference), "{reason}");
}
