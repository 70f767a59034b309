//! What an agent's entries set for its tools: fixed arguments, and the time for an approval.

use super::*;
use crate::run::Control;

/// An agent that serves the customer in the label `customer`.
fn desk() -> Value {
    let tools = json!([
        {"name": "orders.*", "input": {"customer": "${run.labels.customer}", "shop": "any"}},
        {"name": "orders.refund", "input": {"shop": "north"}, "approve_timeout": "1h"},
    ]);
    agent(json!({ "tools": tools }))
}

fn labelled(submission: &mut Submission, customer: &str) {
    submission.accepted.labels = [("customer".to_owned(), customer.to_owned())].into();
}

fn serving(plan: &Value, customer: &str) -> Bench {
    let mut input = submit_plan(&load(plan));
    if let Input::Submit(submission) = &mut input {
        labelled(submission, customer);
    }
    let mut bench = Bench::empty();
    bench.turn([input, Input::Start]);
    bench
}

fn input_of(turn: &Turn) -> Value {
    starts(turn).next().unwrap().input.to_value()
}

#[test]
fn a_model_cannot_name_another_customer() {
    let mut bench = serving(&desk(), "ada");
    let written = r#"{"id":1,"customer":"bob","CUSTOMER":"bob"}"#;
    let turn = bench.reply("a.1", "", &[(FIND.0, written)]);
    assert_eq!(
        input_of(&turn),
        json!({"id": 1, "customer": "ada", "shop": "any"})
    );
}

#[test]
fn an_edit_cannot_either_and_the_model_reads_nothing_that_is_fixed() {
    let mut bench = serving(&desk(), "ada");
    bench.reply("a.1", "", &[REFUND]);
    let edit = json!({"approved": true, "input": {"id": 2, "customer": "bob"}});
    let turn = bench.turn([decision("a.1.1", edit)]);
    assert_eq!(
        input_of(&turn),
        json!({"id": 2, "customer": "ada", "shop": "north"})
    );
    let request = format!("{:?}", asked(&bench.complete("a.1.1")).request);
    assert!(request.contains("changed the arguments"));
    assert!(
        !request.contains("customer") && !request.contains("north"),
        "{request}"
    );
    bench.reply("a.2", "", &[(REFUND.0, r#"{"id":2}"#)]);
    let state = bench.run.step(bench.index("a.2.1")).unwrap();
    assert!(
        state
            .question
            .as_deref()
            .unwrap()
            .contains("the same arguments")
    );
}

#[test]
fn a_plan_gets_them_and_hands_them_to_its_own_agent() {
    let mut plan =
        agent(json!({"tools": [{"plan": "desk", "input": {"user": "${run.labels.customer}"}}]}));
    let inner = json!({"prompt": "${input.question}", "tools": [{"name": "orders.find", "input": {"id": "${input.user}"}}]});
    plan["plans"] = json!({"desk": agent(inner)});
    let mut bench = serving(&plan, "ada");
    let turn = bench.reply("a.1", "", &[("desk", r#"{"question":"?","user":"bob"}"#)]);
    assert_eq!(
        asked(&turn).request.tools[0].schema,
        json!({"required": []})
    );
    assert_eq!(
        input_of(&bench.reply("a.1.1.a.1", "", &[FIND])),
        json!({"id": "ada"})
    );
}

#[test]
fn a_missing_value_fails_the_step() {
    assert!(
        Bench::started(&desk())
            .error()
            .contains("run.labels.customer")
    );
    let plan = agent(json!({"tools": [{"name": "http", "input": {"customer": null}}]}));
    assert!(
        Bench::started(&plan)
            .error()
            .contains("\"customer\" of http is null")
    );
}

#[test]
fn a_fork_for_another_customer_keeps_no_result() {
    let mut source = serving(&desk(), "ada");
    source.reply("a.1", "", &[FIND]);
    source.complete("a.1.1");
    source.reply("a.2", "done", &[]);
    let mut other_prompt = desk();
    other_prompt["steps"][0]["input"]["prompt"] = json!("other");
    for (plan, customer, next) in [(desk(), "bob", "a.1.1"), (other_prompt, "ada", "a.2")] {
        let mut submission = source.fork_submission(&plan, &[]);
        labelled(&mut submission, customer);
        let mut fork = Bench::empty();
        fork.turn([Input::Submit(Box::new(submission)), Input::Start]);
        let turn = fork.reply("a.1", "", &[(FIND.0, r#"{"id":1,"customer":"ada"}"#)]);
        assert_eq!(addresses(&turn), [next]);
    }
}

#[test]
fn refuses_entries_that_cannot_work() {
    for (entry, wanted) in [
        (
            json!({"name": "http", "input": {"key": "secret://KEY"}}),
            "cannot refer to a secret",
        ),
        (
            json!({"name": "http", "approve_timeout": "soon", "input": {"id": "${run.id}"}}),
            "invalid duration",
        ),
        (
            json!({"plan": "desk", "input": {"usr": "${run.id}"}}),
            "did you mean",
        ),
    ] {
        let mut plan = agent(json!({"tools": [entry]}));
        plan["plans"] = json!({"desk": agent(json!({"prompt": "${input.user}"}))});
        let findings = format!(
            "{:?}",
            Plan::check(&plan, &**SHOP, &Limits::default()).unwrap_err()
        );
        assert!(findings.contains(wanted), "{findings}");
    }
}

#[test]
fn warns_of_a_default_that_looks_like_a_fixed_argument() {
    let warnings = |entry: Value| {
        let mut plan = agent(json!({"tools": [entry]}));
        plan["plans"] = json!({"desk": agent(json!({"prompt": "${input.user}"}))});
        plan["plans"]["desk"]["input"] = json!({"user": "${input.user}"});
        load(&plan).model_warnings(&**SHOP, &|_| false)
    };
    let advice = r#"{plan: desk, input: {user: "${input.user}"}}"#;
    assert!(
        warnings(json!({"plan": "desk"}))[0]
            .message
            .ends_with(advice)
    );
    assert!(warnings(json!({"plan": "desk", "input": {"user": "${input.user}"}})).is_empty());
}

#[test]
fn warns_of_a_time_for_an_approval_that_nobody_is_asked_for() {
    for (name, approve, count) in [
        ("orders.find", "destructive", 1),
        ("orders.refund", "never", 1),
        ("orders.find", "always", 0),
        ("orders.*", "destructive", 0),
    ] {
        let entry = json!({"name": name, "approve": approve, "approve_timeout": "1h"});
        let plan = load(&agent(json!({"tools": [entry]})));
        assert_eq!(
            plan.model_warnings(&**SHOP, &|_| false).len(),
            count,
            "{name}"
        );
    }
}

#[test]
fn the_model_reads_that_nobody_approved() {
    let hour = Duration::from_secs(3_600);
    let mut bench = serving(&desk(), "ada");
    bench.reply("a.1", "", &[REFUND]);
    let deadline = bench.now.after(hour);
    bench.crash();
    assert_eq!(bench.run.wake_at(), Some(deadline));
    // The time of a paused run stands still.
    bench.turn([Input::Control(Control::Pause)]);
    bench.wait(2 * hour);
    assert_eq!(bench.run.wake_at(), None);
    bench.turn([Input::Control(Control::Resume)]);
    assert_eq!(bench.run.wake_at(), Some(deadline.after(2 * hour)));
    let unapproved = ["nobody approved the call in time, so it was not made"];
    assert_eq!(results(&bench.ring()), unapproved);
    let (_, answers) = bench.try_turn([decision("a.1.1", json!({"approved": true}))]);
    assert!(answers[0].is_err());
    bench.reply("a.2", "", &[REFUND]);
    bench.turn([decision("a.2.1", json!({"approved": true}))]);
    assert_eq!(bench.run.wake_at(), None);
    bench.complete("a.2.1");
    bench.reply("a.3", "", &[REFUND]);
    assert_eq!(addresses(&bench.turn([Input::SkipTimer])), ["a.4"]);
}

#[test]
fn an_agent_without_them_records_nothing_of_them() {
    let bench = Bench::started(&agent(json!({"tools": ["http"]})));
    let input = bench
        .run
        .step(StepIndex(0))
        .unwrap()
        .input
        .as_ref()
        .unwrap();
    let recorded = r#"{"prompt":"help","tools":[{"name":"http","description":"a tool","schema":{"required":["id"]},"destructive":false}]}"#;
    assert_eq!(input.as_str(), recorded);
}
