//! Which calls a page sees, with which arguments, and which approvals it may answer.

use super::*;
use crate::limits::CHAT_VALUE_BYTES;

fn refund(id: &str) -> Value {
    option(once(id, "refund"), "approve", json!(true))
}

fn decide(step: &str, is_yes: bool) -> Input {
    answer(
        step,
        json!({"approved": is_yes, "comment": "not for the page"}),
    )
}

impl Page {
    /// The id of the first approval that it is asked for.
    fn approval(&self) -> String {
        let asked = self.parts().into_iter().find_map(|part| match part {
            Part::Call(chat::Call {
                state: CallState::Asking { approval, .. },
                ..
            }) => Some(approval.clone()),
            Part::Call(_) | Part::Text(_) => None,
        });
        asked.unwrap()
    }
}

#[test]
fn only_listed_calls_are_shown_at_any_depth_and_without_their_errors() {
    let mut flow = turn();
    let inner = member(member(local("b", "read"), "name", "stock"), "parent", "a");
    flow.say(json!({"calls": [local("a", "plan"), inner, tool("c", "orders.find")]}));
    flow.say(json!({"results": [raised("b", "permanent")]}));
    for (tools, wanted) in [
        (json!([]), ""),
        (json!(["order", "sleep", "llm"]), ""),
        (json!(["stock"]), "stock{id:b} failed"),
        (
            json!(["orders.find", "read"]),
            "read{id:b} failed|orders.find{id:c}",
        ),
    ] {
        let wanted = format!("<Hi> running[{wanted}]");
        assert_eq!(seen(&flow, json!({ "tools": tools })), wanted);
    }
}

#[test]
fn a_call_that_may_have_taken_effect_has_not_failed() {
    let sight = json!({"tools": ["pay"]});
    let [mut lost, mut stopped] = [turn(), turn()];
    for flow in [&mut lost, &mut stopped] {
        flow.say(json!({"calls": [once("a", "pay")]}));
    }
    lost.kill();
    stopped.turn([Input::Cancel]);
    stopped.report("order:code", Outcome::Aborted);
    for flow in [lost, stopped] {
        let seen = seen(&flow, sight.clone());
        assert!(seen.ends_with("[pay{id:a} unanswered]"), "{seen}");
    }
}

#[test]
fn an_undo_is_not_shown_and_an_ended_turn_has_no_open_call() {
    let (mut flow, mut page) = (
        turn(),
        Page::with(json!({"tools": ["orders.find", "book"]})),
    );
    let undo = json!({"tool": "orders.find", "input": {"id": 9}});
    flow.run_local(option(local("a", "book"), "undo", undo));
    flow.say(json!({"calls": [option(local("b", "book"), "approve", json!(true))]}));
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "no luck"}}}));
    flow.report("order.book.1:undo", ok(&json!("undone")));
    assert_eq!(
        page.sees(&flow),
        "<Hi> failed[book{id:a}=a done|book{id:b} failed]"
    );
}

#[test]
fn arguments_have_no_fixed_input_and_no_credential_and_outputs_no_class() {
    let mut flow = turn();
    let input = json!({
        "customer": "ada", "to": {"customer": "ada"}, "cc": {"customer": "bob"},
        "headers": {"cookie": "hunter2"}, "tool_call_id": "call_1",
    });
    let order = json!({"$class": "shop:Order", "value": {"fields": {"id": 7}, "given": null}});
    let output = json!({"$packed": [order, {"$class": "undefined"}]});
    flow.say(json!({"calls": [{"id": "a", "step": "find", "input": input}]}));
    flow.say(json!({"results": [{"id": "a", "attempt": 1, "output": output}]}));
    let rest = "cc:{customer:bob},headers:{cookie:***}}=[{id:7},null]]";
    assert_eq!(
        seen(
            &flow,
            json!({"tools": ["find"], "fixed": {"customer": "ada"}})
        ),
        format!("<Hi> running[find{{to:{{}},{rest}")
    );
    assert_eq!(
        seen(&flow, json!({"tools": ["find"]})),
        format!("<Hi> running[find{{to:{{}},{rest}")
    );
    let other = json!({"tools": ["find"], "fixed": {"customer": "bob"}});
    assert!(seen(&flow, other).contains("find{to:{},cc:{},"));
}

#[test]
fn the_id_that_stands_for_the_context_of_a_framework_is_no_argument() {
    let find = |id| json!({"id": id, "step": "find", "input": {"ctx": "7", "order": "7"}});
    let mut flow = turn();
    flow.say(json!({"proxy": proxy::opening("key1", 0), "calls": [find("a")]}));
    let request = flow.request(proxy::digest("Help.", &["Where is it?"]));
    flow.begin(&request);
    flow.report("order.model.1", proxy::reply_with("", 5, |_| ()));
    flow.say(json!({"calls": [find("b")]}));
    let wanted = "<Hi> running[find{ctx:7,order:7}|find{order:7}]";
    assert_eq!(seen(&flow, json!({"tools": ["find"]})), wanted);
}

#[test]
fn an_agent_shows_no_fixed_argument_also_after_an_edit_and_its_approval_expires() {
    let (mut flow, sight) = (
        turn(),
        json!({"confirm": ["orders.refund"], "tools": ["agent"]}),
    );
    let mut page = Page::with(sight);
    let entry =
        json!({"name": "orders.refund", "input": {"shop": "north"}, "approve_timeout": "1h"});
    let input = json!({"prompt": "p", "tools": [entry]});
    flow.say(json!({"calls": [{"id": "a", "tool": "agent", "input": input}]}));
    let calls = [
        (agents::REFUND.0, r#"{"id":1,"shop":"south"}"#),
        agents::REFUND,
    ];
    flow.report("order.agent.1.1", agents::answered("", &calls));
    let around = |status: &str, calls: &str| format!("<Hi> {status}[agent{{prompt:p}}|{calls}]");
    let asked = "orders.refund{id:1}?";
    assert_eq!(
        page.sees(&flow),
        around("asking", &format!("{asked}|{asked}"))
    );
    let edit = json!({"approved": true, "input": {"id": 2, "shop": "north"}});
    flow.turn([answer("order.agent.1.1.1", edit)]);
    assert_eq!(
        page.sees(&flow),
        around("running", &format!("orders.refund{{id:2}}|{asked}"))
    );
    flow.report("order.agent.1.1.1", ok(&json!("paid")));
    assert!(page.sees(&flow).contains("asking"));
    flow.pass(3_600);
    let ended = "orders.refund{id:2}=paid|orders.refund{id:1} denied";
    assert!(page.sees(&flow).contains(ended));
    let made = page.run.step(flow.bench.index("order.agent.1.1.1"));
    let recorded = made.unwrap().input.as_ref().unwrap();
    assert_eq!(recorded.to_value(), json!({"id": 2, "shop": "north"}));
}

#[test]
fn a_page_confirms_only_what_both_its_pass_and_the_workflow_name() {
    let mut large = refund("a");
    large["input"]["id"] = json!("x".repeat(CHAT_VALUE_BYTES));
    let guarded = option(refund("a"), "approvers", json!({"groups": ["finance"]}));
    let other = option(once("a", "payout"), "approve", json!(true));
    let both = json!({"confirm": ["refund", "payout"]});
    let mut allowed = (turn(), Page::with(both.clone()));
    allowed.0.say(json!({"calls": [refund("a")]}));
    assert_eq!(allowed.1.sees(&allowed.0), "<Hi> asking[refund{id:a}?]");
    let (id, run) = (allowed.1.approval(), &allowed.0.bench.run);
    let open = allowed.1.sight.open_approvals(run);
    assert_eq!(open, [allowed.1.sight.approval(run, &id).unwrap()]);
    let note = "refund{note:This value is too large to show.}";
    for (call, sight, wanted) in [
        (refund("a"), json!({}), ""),
        (refund("a"), json!({"tools": ["refund"]}), "refund{id:a}"),
        (other, both.clone(), "payout{id:a}"),
        (guarded.clone(), both.clone(), ""),
        (guarded, json!({"tools": ["refund"]}), "refund{id:a}"),
        (large, both, note),
    ] {
        let (mut flow, mut page) = (turn(), Page::with(sight));
        flow.say(json!({"calls": [call]}));
        assert_eq!(page.sees(&flow), format!("<Hi> waiting[{wanted}]"));
        assert_eq!(page.sight.open_approvals(&flow.bench.run), []);
        assert_eq!(page.sight.approval(&flow.bench.run, &id), None);
    }
}

#[test]
fn an_approval_keeps_its_id_once_it_is_decided() {
    for (is_yes, wanted) in [(true, "refund{id:a}"), (false, "refund{id:a} denied")] {
        let (mut flow, mut page) = (turn(), Page::with(json!({"confirm": ["refund"]})));
        flow.say(json!({"calls": [refund("a")]}));
        page.follow(&flow);
        let id = page.approval();
        let asked = page.sight.approval(&page.run, &id).unwrap();
        flow.pass(1);
        flow.turn([decide("order.refund.1", is_yes)]);
        flow.say(json!({"calls": [refund("a")]}));
        assert_eq!(page.sees(&flow), format!("<Hi> running[{wanted}]"));
        assert_eq!(page.sight.approval(&flow.bench.run, &id), Some(asked));
        assert_eq!(
            page.sight.approval(&flow.bench.run, &format!("{id}0")),
            None
        );
    }
}

#[test]
fn a_question_about_a_budget_is_never_the_pages() {
    let (mut flow, mut page) = (turn(), Page::with(json!({"confirm": ["refund"]})));
    flow.say(json!({"calls": [refund("a")]}));
    page.follow(&flow);
    let (id, step) = (page.approval(), flow.bench.index("order.refund.1"));
    let mut run = flow.bench.replayed();
    assert!(page.sight.approval(&run, &id).is_some());
    let hold = crate::run::Hold::Raise(None, crate::budget::BudgetKind::Usd);
    run.steps[step.position()].set_waiting(Some(crate::run::StepWait::Held(hold)));
    assert_eq!(page.sight.approval(&run, &id), None);
    assert_eq!(page.sight.open_approvals(&run), []);
}

#[test]
fn an_approval_that_stands_alone_is_a_call_only_if_the_page_may_answer_it() {
    let mut call = json!({"id": "a", "wait": {"approval": "Pay?", "default": {"approved": false}}});
    call = option(call, "timeout", json!("1h"));
    for (input, wanted) in [
        (decide("order.approval.1", true), "={approved:true}"),
        (decide("order.approval.1", false), " denied"),
        (Input::TimerFired, " denied"),
    ] {
        let (mut flow, mut page) = (turn(), Page::with(json!({"confirm": ["approval"]})));
        flow.say(json!({"calls": [call]}));
        assert_eq!(page.sees(&flow), "<Hi> asking[approval{text:Pay?}?]");
        assert_eq!(
            seen(&flow, json!({"tools": ["approval"]})),
            "<Hi> waiting[]"
        );
        if matches!(input, Input::TimerFired) {
            flow.bench.wait(Duration::from_secs(3_600));
        }
        flow.turn([input]);
        assert_eq!(
            page.sees(&flow),
            format!("<Hi> running[approval{{text:Pay?}}{wanted}]")
        );
    }
}

#[test]
fn a_page_is_asked_when_nothing_that_it_sees_is_in_progress() {
    let sight = json!({"confirm": ["refund"], "tools": ["settle", "find"]});
    let (mut flow, mut page) = (turn(), Page::with(sight));
    let calls = [
        local("a", "settle"),
        local("b", "find"),
        member(refund("c"), "parent", "a"),
    ];
    flow.say(json!({ "calls": calls }));
    assert_eq!(
        page.sees(&flow),
        "<Hi> running[settle{id:a}|find{id:b}|refund{id:c}?]"
    );
    flow.say(json!({"results": [done("b")]}));
    assert_eq!(
        page.sees(&flow),
        "<Hi> asking[settle{id:a}|find{id:b}=b done|refund{id:c}?]"
    );

    // The next attempt of the function does not come back to the call that was lost with its worker.
    let mut lost = turn();
    lost.say(json!({"calls": [option(local("b", "find"), "pure", json!(true))]}));
    lost.kill();
    lost.say(json!({"calls": [refund("c")]}));
    let sight = json!({"confirm": ["refund"], "tools": ["find"]});
    assert_eq!(seen(&lost, sight), "<Hi> asking[find{id:b}|refund{id:c}?]");
}

#[test]
fn a_withdrawn_call_has_failed_until_its_function_asks_for_it_again() {
    let (mut flow, mut page) = (turn(), Page::with(json!({"confirm": ["refund"]})));
    flow.say(json!({"calls": [refund("a")]}));
    page.follow(&flow);
    let first = page.approval();
    flow.say(json!({"cancel": ["a"]}));
    assert_eq!(page.sees(&flow), "<Hi> running[refund{id:a} failed]");
    flow.pass(1);
    flow.say(json!({"calls": [refund("a")]}));
    assert_eq!(page.sees(&flow), "<Hi> asking[refund{id:a}?]");
    assert_ne!(page.approval(), first);
}

#[test]
fn a_page_confirms_a_call_with_terms_unless_they_name_approvers() {
    let sight = json!({"confirm": ["refund"]});
    let asking = |approve| {
        let mut flow = turn();
        flow.say(json!({"calls": [option(once("a", "refund"), "approve", approve)]}));
        flow
    };
    let (mut short, mut flow) = (
        asking(json!(true)),
        asking(json!({"text": "Refund?", "timeout": "1s"})),
    );
    assert_eq!(seen(&flow, sight.clone()), seen(&short, sight.clone()));
    short.turn([decide("order.refund.1", false)]);
    flow.pass(1);
    assert_eq!(seen(&flow, sight.clone()), seen(&short, sight.clone()));
    assert!(!seen(&asking(json!({"groups": ["finance"]})), sight).contains("refund"));
}
