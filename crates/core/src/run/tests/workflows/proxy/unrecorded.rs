//! Tools that run without a step.

use super::*;
use crate::model::ToolCall;
use crate::proxy::ToolResult;

/// The second request of an agent, with the result of this tool for the order `A-17`.
fn with_result(head: &str, name: &str) -> RequestDigest {
    let result = ToolResult {
        message: 2,
        call_id: None,
        name: name.into(),
        arguments: Json::from_value(&json!({"order": "A-17"})),
        is_error: false,
    };
    RequestDigest {
        tool_results: vec![result],
        ..digest(head, &["Hi", "call", "result"])
    }
}

/// What the run lists if the function does this between its two requests.
fn listed(second: RequestDigest, between: impl FnOnce(&mut Flow)) -> Value {
    let mut flow = opened();
    flow.ask(question("Hi"), "r1");
    between(&mut flow);
    flow.ask(second, "r2");
    let told = flow.say(json!({}))["unrecorded_tools"].clone();
    assert_eq!(flow.view()["unrecorded_tools"], told);
    told
}

#[test]
fn a_result_without_a_step_is_listed() {
    let refund = || with_result("Help.", "refund");
    assert_eq!(listed(refund(), |_| ()), json!(["refund"]));
    assert_eq!(
        listed(refund(), |flow| flow.run_local(local("B-9", "log"))),
        json!(["refund"])
    );
    assert_eq!(
        listed(refund(), |flow| _ = flow.ask(question("Other"), "")),
        json!(["refund"])
    );
}

#[test]
fn steps_agents_and_the_frameworks_own_tools_account_for_results() {
    let step = |id, name| move |flow: &mut Flow| flow.run_local(local(id, name));
    let result = |name| with_result("Help.", name);
    for listed in [
        listed(result("mcp__shop__get_order"), step("x", "getOrder")),
        listed(result("get_order"), step("x", "shop.get_order")),
        listed(result("lookup"), step("A-17", "get_order")),
        listed(result("expert"), |flow| {
            _ = flow.ask(question("About A-17"), "")
        }),
        listed(result("final_result"), |_| ()),
        listed(with_result("Bill.", "ask_billing"), |_| ()),
        listed(with_result(r#"Bill, or "handoff"."#, "handoff"), |_| ()),
    ] {
        assert_eq!(listed, Value::Null);
    }
}

#[test]
fn the_results_in_a_stored_chat_are_not_listed() {
    let mut flow = opened();
    flow.ask(with_result("Help.", "refund"), "");
    assert_eq!(flow.bench.run.unrecorded_tools().count(), 0);
}

#[test]
fn a_result_that_has_only_an_id_gets_the_name_from_the_answer() {
    let mut flow = opened();
    let call = ToolCall {
        name: "refund".to_owned(),
        arguments: "{}".to_owned(),
        ..ToolCall::default()
    };
    let request = flow.request(question("Hi"));
    flow.exchange(
        &request,
        reply_with("r1", 5, |answer| answer.reply.calls.push(call)),
    );
    flow.ask(
        RequestDigest {
            previous_response: Some("r1".into()),
            ..with_result("Help.", "")
        },
        "",
    );
    assert_eq!(flow.view()["unrecorded_tools"], json!(["refund"]));
}

#[test]
fn the_sdk_adds_requests_that_have_missed_the_proxy_up_to_a_limit() {
    let mut flow = Flow::new();
    let missed = json!({"unrecorded": ["llm.example/v1/messages"]});
    assert_eq!(
        flow.say(missed.clone())["unrecorded_tools"],
        missed["unrecorded"]
    );
    flow.say(missed);
    assert_eq!(flow.last.records, []);
    flow.say(json!({"unrecorded": Vec::from_iter((0..500).map(|number| number.to_string()))}));
    assert_eq!(
        flow.bench.run.unrecorded_tools().count(),
        crate::limits::UNRECORDED_TOOLS
    );
}
