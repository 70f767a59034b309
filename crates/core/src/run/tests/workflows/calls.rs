//! The kinds of calls, their options, and their limits.

use super::*;
use crate::event::{ErrorDetail, FailureReason};

#[test]
fn a_local_call_takes_one_entry_and_stores_its_input_once() {
    let mut flow = Flow::new();
    assert_eq!(flow.started(), ["order:code"]);
    assert_eq!(
        starts(&flow.last).next().unwrap().input.as_str(),
        r#"{"city":"Rome"}"#
    );
    let first = flow.say(json!({"calls": [local("a", "greet")]}));
    let key = format!("{}/order.greet.1/1", flow.bench.run.id);
    assert_eq!(
        first["start"],
        json!([{"id": "a", "attempt": 1, "step": "order.greet.1", "key": key}])
    );
    assert_eq!(first["record"], Value::Null);
    assert_eq!(
        names(&flow.last),
        ["step_taken", "form_added", "call_added", "step_started"]
    );
    assert_eq!(flow.last.records[3].event.value(), Some(&Json::null()));
    assert_eq!(flow.last.effects, [], "neither a task nor a timer");

    let second = flow.say(json!({"results": [done("a")], "calls": [local("b", "greet")]}));
    assert_eq!(
        names(&flow.last),
        ["step_completed", "call_added", "step_started"]
    );
    assert_eq!(
        second["record"],
        json!([{"id": "a", "seq": flow.last.records[0].seq, "same": true}])
    );
    assert_eq!(second["start"][0]["step"], "order.greet.2");
    assert_eq!(flow.last.news, []);

    let last = flow.say(json!({"results": [done("b")], "end": {"output": 7}}));
    assert_eq!(
        (&last["status"], &last["reason"]),
        (&json!("over"), &json!("ended"))
    );
    assert_eq!(flow.view()["result"], 7);
    assert_eq!(flow.view()["spent"]["tool_calls"], 2);
}

#[test]
fn the_end_of_a_tool_is_news_and_has_its_exception() {
    let mut flow = Flow::new();
    let call = json!({"id": "a", "tool": "http", "input": {"id": "${input.city} secret://KEY"}});
    flow.say(json!({"calls": [call]}));
    let start = starts(&flow.last).next().unwrap().clone();
    assert_eq!(
        start.input.as_str(),
        r#"{"id":"${input.city} secret://KEY"}"#
    );
    assert_eq!(start.secrets, []);
    assert_eq!(
        flow.bench.run.called_by(start.step),
        Some(Address::new("order"))
    );
    let detail = ErrorDetail::new(
        Some("shop.Declined".into()),
        Some(Json::from_trusted("[1]")),
    );
    let outcome = Outcome::Raised(ToolError::permanent("declined"), Box::new(detail.unwrap()));
    assert_eq!(
        flow.report("order.http.1", outcome).news,
        [(StepIndex(1), Attempt(1))]
    );
    let error =
        json!({"kind": "permanent", "message": "declined", "type": "shop.Declined", "data": [1]});
    assert_eq!(flow.say(json!({}))["record"][0]["error"], error);
    assert_eq!(flow.say(json!({}))["record"], Value::Null);
}

#[test]
fn a_local_call_is_ready_after_its_backoff() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [local("a", "greet")]}));
    let waiting =
        flow.say(json!({"results": [raised("a", "transient")], "calls": [local("a", "greet")]}));
    assert_eq!(
        (&waiting["start"], &waiting["record"][0]["again"]),
        (&Value::Null, &json!(true))
    );
    assert_eq!(flow.pass(60).news.len(), 1);
    assert_eq!(flow.say(json!({}))["ready"], json!(["a"]));
    assert_eq!(
        flow.say(json!({"calls": [local("a", "greet")]}))["start"][0]["attempt"],
        2
    );
}

#[test]
fn any_call_can_wait_for_an_approval() {
    let mut flow = Flow::new();
    let approved = |call| option(call, "approve", json!(true));
    let child = json!({"id": "c", "workflow": "child"});
    let calls = [once("a", "pay"), tool("b", "mail.send"), child].map(approved);
    assert_eq!(flow.say(json!({"calls": calls}))["start"], Value::Null);
    assert_eq!(flow.started(), [""; 0]);
    assert_eq!(
        flow.view()["execution_log"][2]["waiting_for"]["text"],
        r#"Call pay with {"id":"a"}?"#
    );
    let edit = answer("order.pay.1", json!({"approved": true, "input": {}}));
    assert!(matches!(
        flow.try_turn([edit])[0],
        Err(Rejected::UnfitAnswer(_))
    ));

    let yes = json!({"approved": true});
    flow.turn([
        answer("order.pay.1", yes.clone()),
        answer("order.child.1", yes),
    ]);
    assert_eq!(flow.started(), ["order.child.1:code"]);
    flow.turn([answer("order.mail__send.1", json!({"approved": false}))]);
    assert_eq!(flow.say(json!({}))["ready"], json!(["a"]));
    assert_eq!(flow.item("a")["guarded"], true, "it counts as recorded");
    assert_eq!(flow.item("b")["error"]["kind"], "rejected");
    assert_eq!(
        flow.say(json!({"calls": [calls[0]]}))["start"][0]["id"],
        "a"
    );
}

#[test]
fn waits_share_their_forms_and_end_as_in_plans() {
    let mut flow = Flow::new();
    flow.turn([send(
        SignalTo::Name("paid".into()),
        json!(80),
        SignalKind::Data,
    )]);
    let wait = |id, wait| json!({"id": id, "wait": wait});
    let late = |call| option(call, "timeout", json!("1h"));
    let calls = [
        wait("a", json!({"for": "1m"})),
        wait("b", json!({"for": "3d"})),
        wait("c", json!({"signal": "paid"})),
        late(wait("d", json!({"ask": "${which}?", "default": null}))),
        late(wait("e", json!({"approval": "Ship?"}))),
    ];
    assert_eq!(flow.say(json!({"calls": calls}))["record"][0]["output"], 80);
    assert_eq!(flow.bench.run.plan.as_ref().unwrap().form_count(), 4);
    assert_eq!(
        flow.view()["execution_log"][5]["waiting_for"]["text"],
        "${which}?"
    );
    flow.pass(3_600);
    flow.bench.assert_steps(&[
        ("order.sleep.1", StepStatus::Completed),
        ("order.sleep.2", StepStatus::Waiting),
        ("order.ask.1", StepStatus::Completed),
    ]);
    assert_eq!(flow.item("e")["error"]["kind"], "timeout");
}

#[test]
fn a_signal_never_answers_a_question_that_comes_later() {
    let mut flow = Flow::new();
    flow.turn([send(
        SignalTo::Name("approval".into()),
        json!({"approved": true}),
        SignalKind::Data,
    )]);
    flow.say(json!({"calls": [{"id": "a", "wait": {"approval": "Pay?"}}]}));
    assert_eq!(flow.status("order.approval.1"), StepStatus::Waiting);
}

#[test]
fn a_cancelled_wait_takes_no_signal_and_begins_anew() {
    let mut flow = Flow::new();
    let wait = json!({"id": "a", "wait": {"signal": "paid"}});
    flow.say(json!({"calls": [wait, tool("b", "http")]}));
    assert_eq!(
        flow.say(json!({"cancel": ["a", "b"]}))["record"][0]["again"],
        true
    );
    assert_eq!(flow.status("order.http.1"), StepStatus::Running);
    flow.turn([send(
        SignalTo::Name("paid".into()),
        json!(80),
        SignalKind::Data,
    )]);
    assert_eq!(flow.view()["unused_signals"], json!({"paid": 1}));
    let again = flow.say(json!({"calls": [wait]}));
    assert_eq!(
        (&again["record"][0]["step"], &again["record"][0]["output"]),
        (&json!("order.signal.1"), &json!(80))
    );
}

#[test]
fn plans_agents_and_workflows_are_calls() {
    let mut flow = Flow::new();
    let stored = |tool| json!({"ship": {"input": {"to": "x", "by": "air"}, "steps": [{"id": "s", "tool": tool, "input": {"id": "${input.to} ${input.by}"}}]}});
    let plan = |id, tool| json!({"id": id, "plan": "ship", "input": {"to": "Rome"}, "_plans": stored(tool)});
    let agent = json!({"id": "c", "tool": "agent", "input": {"prompt": "help", "tools": [{"plan": "ship"}]}, "_plans": stored("http")});
    let llm = json!({"id": "d", "tool": "llm", "input": {"prompt": "hello"}});
    let child = json!({"id": "e", "workflow": "child", "input": {"n": 1}});
    flow.say(json!({"calls": [plan("a", "http"), plan("b", "orders.find"), agent, llm, child]}));
    let started = BTreeMap::from_iter(starts(&flow.last).map(|start| {
        (
            start.address.as_str(),
            (start.tool.as_str(), start.input.as_str()),
        )
    }));
    assert_eq!(started["order.ship.1.s"], ("http", r#"{"id":"Rome air"}"#));
    assert_eq!(
        started["order.ship.2.s"].0, "orders.find",
        "the stored plan has changed in between"
    );
    assert_eq!(started["order.child.1:code"], ("child", r#"{"n":1}"#));
    assert_eq!(
        (started["order.agent.1.1"].0, started["order.llm.1"].0),
        ("llm", "llm")
    );

    flow.complete_all(&["order.ship.1.s"]);
    assert_eq!(flow.item("a")["output"], "done");
    flow.say_as(
        "order.child.1",
        json!({"end": {"error": {"kind": "permanent", "message": "no", "type": "Declined"}}}),
    );
    assert_eq!(
        flow.item("e")["error"],
        json!({"kind": "permanent", "message": "no", "type": "Declined"})
    );
}

impl Flow {
    #[track_caller]
    pub(super) fn complete_all(&mut self, steps: &[&str]) {
        for step in steps {
            self.report(step, ok(&json!("done")));
        }
    }
}

#[test]
fn a_child_run_gets_a_plan_that_stands_for_its_workflow() {
    let mut flow = Flow::new();
    let child =
        json!({"id": "a", "workflow": "child", "input": {"n": 1}, "options": {"child_runs": true}});
    flow.say(json!({"calls": [child]}));
    let Some(Effect::OrderChild(_, order)) = flow.last.effects.first() else {
        panic!("{:?}", flow.last);
    };
    let new = order.new.as_ref().unwrap();
    assert_eq!(new.input.as_str(), r#"{"n":1}"#);
    assert!(load(&new.plan).root.steps[0].is_workflow());
}

#[test]
fn a_wrong_call_fails_alone() {
    let cases = [
        (tool("x", "nothing"), "unknown tool \"nothing\""),
        (tool("x", "child"), "is a workflow"),
        (json!({"id": "x", "workflow": "http"}), "is a tool"),
        (json!({"id": "x", "plan": "ship"}), "unknown plan \"ship\""),
        (json!({"id": "x"}), "exactly one of"),
        (
            json!({"id": "x", "tool": "http", "input": 3}),
            "must be an object",
        ),
        (json!({"id": "x", "wait": {"for": "soon"}}), "wait:"),
        (json!({"id": "x", "wait": {"signal": ""}}), "1 to 255 bytes"),
        (
            option(local("x", "a"), "tiemout", json!("1s")),
            "unknown field `tiemout`",
        ),
        (
            option(local("x", "a"), "retry", json!({"max_attempts": 101})),
            "from 1 to 100",
        ),
        (
            option(local("x", "a"), "undo", json!({"tool": "nothing"})),
            "options.undo: unknown tool",
        ),
        (
            member(local("x", "a"), "parent", "y"),
            "no local call has the id",
        ),
        (
            member(tool("x", "nothing"), "_refusal", "not for this token"),
            "not for this token",
        ),
    ];
    for (call, problem) in cases {
        let answer = Flow::new().say(json!({"calls": [call, local("b", "greet")]}));
        let error = &answer["record"][0]["error"];
        assert_eq!(error["kind"], "invalid_input", "{call}");
        assert!(
            error["message"].as_str().unwrap().contains(problem),
            "{call}: {error}"
        );
        assert_eq!(answer["start"][0]["id"], "b");
    }
}

#[test]
fn any_name_gives_an_address_that_leads_to_its_call() {
    let mut flow = Flow::new();
    let inner = member(member(local("b", "x"), "name", "7 größe"), "parent", "a");
    let started = flow.say(json!({"calls": [local("a", "Shop.pack"), inner]}));
    assert_eq!(started["start"][1]["step"], "order.Shop__pack.1._7_gr__e.1");
    assert_eq!(
        flow.status("order.Shop__pack.1._7_gr__e.1"),
        StepStatus::Running
    );
}

#[test]
fn functions_and_local_calls_need_no_place() {
    let mut flow = Flow::of(
        &order(json!({})),
        Limits {
            parallel_steps: 1,
            ..Limits::default()
        },
    );
    let mut address = "order".to_owned();
    for _ in 0..5 {
        flow.say_as(
            &address,
            json!({"calls": [{"id": "c", "workflow": "child"}]}),
        );
        address += ".child.1";
    }
    let calls = [
        tool("a", "http"),
        tool("b", "http"),
        local("c", "x"),
        local("d", "x"),
    ];
    assert_eq!(
        flow.say_as(&address, json!({"calls": calls}))["start"][1]["id"],
        "d"
    );
    assert_eq!(flow.started().len(), 1);
}

#[test]
fn the_limit_of_steps_counts_calls() {
    let mut flow = Flow::of(
        &order(json!({})),
        Limits {
            steps: 3,
            ..Limits::default()
        },
    );
    flow.say(json!({"values": [{"id": "v", "value": 1}]}));
    for id in ["a", "b", "c"] {
        flow.run_local(local(id, "greet"));
    }
    assert_eq!(
        flow.say(json!({"calls": [local("d", "greet")]}))["reason"],
        "ended"
    );
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Limit));
}

#[test]
fn too_many_levels_or_forms_fail_the_workflow() {
    let nested = (0..9).map(|level: u32| match level.checked_sub(1) {
        Some(parent) => member(
            local(&level.to_string(), "x"),
            "parent",
            &parent.to_string(),
        ),
        None => local("0", "x"),
    });
    let signals = (0..=1_000)
        .map(|number| json!({"id": number.to_string(), "wait": {"signal": format!("s{number}")}}));
    for (mut calls, problem) in [
        (Vec::from_iter(nested), "8 levels"),
        (Vec::from_iter(signals), "1000 different"),
    ] {
        let (mut flow, last) = (Flow::new(), calls.pop());
        flow.is_checked = false;
        assert_eq!(flow.say(json!({"calls": calls}))["status"], "ok");
        flow.say(json!({"calls": [last]}));
        flow.pass(0);
        assert_eq!(flow.bench.run.failure, Some(FailureReason::Limit));
        assert!(
            flow.bench.error().contains(problem),
            "{}",
            flow.bench.error()
        );
    }
}

#[test]
fn no_workflow_around_can_catch_a_limit() {
    let (mut flow, mut address) = (Flow::new(), "order".to_owned());
    for _ in 0..8 {
        flow.say_as(
            &address,
            json!({"calls": [{"id": "c", "workflow": "child"}]}),
        );
        address += ".child.1";
    }
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Limit));
    assert!(flow.bench.error().contains("8 levels"));
}

#[test]
fn a_function_cannot_catch_the_end_of_its_budget() {
    let mut flow = Flow::of(
        &order(json!({"budget": {"tool_calls": 1}})),
        Limits::default(),
    );
    flow.run_local(local("a", "greet"));
    assert_eq!(
        flow.say(json!({"calls": [local("b", "greet")]}))["status"],
        "over"
    );
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Budget));
}

#[test]
fn a_local_call_can_ask_for_a_higher_budget() {
    let budget = json!({"budget": {"tool_calls": 1, "on_exhausted": "ask"}});
    let mut flow = Flow::of(&order(budget), Limits::default());
    flow.run_local(local("a", "greet"));
    assert_eq!(
        flow.say(json!({"calls": [local("b", "greet")]}))["start"],
        Value::Null
    );
    flow.turn([answer("order.greet.2", json!({"approved": true}))]);
    assert_eq!(flow.say(json!({}))["ready"], json!(["b"]));
    flow.run_local(local("b", "greet"));
}

#[test]
fn a_step_of_a_plan_gets_the_declared_budget() {
    let plan = json!({"steps": [{"id": "order", "workflow": "child"}]});
    let flow = Flow::of(&plan, Limits::default());
    assert_eq!(flow.view()["execution_log"][0]["budget"]["tool_calls"], 50);
}

#[test]
fn plans_tell_workflows_from_tools() {
    let check = |step: Value| {
        let checked = Plan::check(
            &json!({"steps": [step]}),
            &**agents::SHOP,
            &Limits::default(),
        );
        checked
            .err()
            .map(|findings| findings[0].message.clone())
            .unwrap_or_default()
    };
    assert_eq!(
        check(json!({"id": "a", "workflow": "order", "retry": {"max_attempts": 2}})),
        ""
    );
    assert!(check(json!({"id": "a", "tool": "order"})).contains("write \"workflow\""));
    assert!(check(json!({"id": "a", "workflow": "http"})).contains("write \"tool\""));
    assert!(check(json!({"id": "a", "workflow": "ordre"})).contains("did you mean \"order\""));
    assert!(
        check(json!({"id": "a", "workflow": "order", "pure": true})).contains("in the function")
    );
    let agent =
        json!({"id": "a", "tool": "agent", "input": {"prompt": "help", "tools": ["order"]}});
    assert!(check(agent).contains("cannot call the workflow"));
}
