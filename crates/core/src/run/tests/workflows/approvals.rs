//! Calls that are approved on recorded terms. The tool `payout` declares an approval by finance for an id above 500.

use super::super::agents::{agent, answered};
use super::super::approvers::yes_of_finance;
use super::super::notices::{outline, told};
use super::*;
use crate::run::Hold;
use crate::run::view::wait_view;

const PAY: &str = "order.pay.1";
const PAYOUT: &str = "order.payout.1";

fn pay(approve: Value) -> Value {
    option(once("a", "pay"), "approve", approve)
}

pub(super) fn payout(id: u32) -> Value {
    json!({"id": "a", "tool": "payout", "input": {"id": id}})
}

fn yes(step: &str) -> Input {
    answer(step, json!({"approved": true, "comment": "fine"}))
}

pub(super) fn planned(steps: Value) -> Flow {
    Flow::of(&json!({ "steps": steps }), Limits::default())
}

/// An agent with this tool, whose model has called it with this id.
pub(super) fn agent_calling(entry: Value, id: u32) -> Flow {
    let mut flow = Flow::of(&agent(json!({ "tools": [entry] })), Limits::default());
    let (name, input) = (
        entry["name"].as_str().unwrap(),
        json!({ "id": id }).to_string(),
    );
    flow.report("a.1", answered("", &[(name, &input)]));
    flow
}

impl Flow {
    pub(super) fn sending(call: &Value) -> Self {
        let mut flow = Self::new();
        flow.say(json!({ "calls": [call] }));
        flow
    }

    #[track_caller]
    pub(super) fn awaits_approval(&self, step: &str) -> bool {
        self.bench.run.hold(self.bench.index(step)) == Some(Hold::Approval)
    }

    #[track_caller]
    pub(super) fn shown_wait(&self, step: &str) -> Value {
        assert!(self.awaits_approval(step), "{}", self.story());
        json!(wait_view(
            &self.bench.run,
            self.bench.index(step),
            crate::event::WaitKind::Approval
        ))
    }

    #[track_caller]
    fn fail_function(&mut self) {
        self.say(json!({}));
        self.say(json!({"end": {"error": {"kind": "permanent", "message": "no luck"}}}));
    }

    /// Retries the run, whose function then sends this call.
    #[track_caller]
    fn retry_with(&mut self, options: Value, call: &Value) {
        self.turn([retry(options)]);
        assert_eq!(self.say(json!({ "calls": [call] }))["status"], "ok");
    }
}

#[test]
fn every_form_shows_its_arguments_and_names_who_has_approved() {
    let file = json!({"$file": {"id": format!("{:032x}", 7), "name": "a.pdf", "type": "application/pdf", "bytes": 3}});
    let terms = json!({"text": "Pay?", "files": [file], "arguments": {"cents": 7, "headers": {"cookie": "hunter2"}}});
    let plain = json!({"target": "pay", "arguments": {"id": "a"}, "files": [], "editable": false});
    let arguments = json!({"cents": 7, "headers": {"cookie": "***"}});
    let worded = json!({"target": "pay", "text": "Pay?", "arguments": arguments, "files": [file], "editable": false});
    let usual = r#"Call pay with {"id":"a"}?"#;
    for (approve, text, call) in [
        (json!(true), usual, &plain),
        (json!({}), usual, &plain),
        (terms, &format!("Pay? {file}"), &worded),
    ] {
        let mut flow = Flow::sending(&pay(approve.clone()));
        let (wait, step) = (flow.shown_wait(PAY), flow.bench.index(PAY));
        assert_eq!((&wait["text"], &wait["call"]), (&json!(text), call));
        assert_eq!(flow.bench.run.approval(step), None);
        assert_eq!(
            flow.bench.run.approval_terms(step).is_some(),
            approve != true
        );
        flow.turn([yes(PAY)]);
        let approval =
            json!({"approved": true, "by": "anna", "comment": "fine", "at": flow.bench.now});
        assert_eq!(flow.bench.run.approval(step), Some(approval));
        flow.run_local(pay(approve));
        flow.say(json!({"end": {}}));
    }
}

#[test]
fn a_slip_in_the_terms_fails_the_call() {
    for approve in [
        json!("yes"),
        json!({"group": "a"}),
        json!({"groups": "a"}),
        json!({"groups": []}),
        json!({"when": false}),
        json!({"timeout": "0s"}),
        json!({"files": ["a.pdf"]}),
        json!({"text": 1}),
    ] {
        let error = Flow::sending(&pay(approve)).item("a")["error"].to_string();
        assert!(error.contains("options.approve: "), "{error}");
    }
}

#[test]
fn the_timeout_covers_only_the_wait() {
    let call = pay(json!({"timeout": "2s"}));
    let mut flow = Flow::sending(&call);
    flow.pass(2);
    let error = &flow.item("a")["error"];
    assert_eq!(error["kind"], "timeout");
    assert_eq!(
        error["message"],
        "nobody answered within 2s, so the call was not made"
    );
    assert!(!flow.bench.run.is_outcome_unknown(flow.bench.index(PAY)));

    let mut flow = Flow::sending(&call);
    flow.turn([yes(PAY)]);
    flow.say(json!({ "calls": [call] }));
    flow.pass(2);
    assert_eq!(flow.status(PAY), StepStatus::Running);
}

#[test]
fn an_edit_does_not_release_a_call_that_has_asked() {
    let edited = once("a", "pay");
    for (call, step) in [
        (edited.clone(), PAY),
        (option(edited, "timeout", json!("9s")), "order.pay.2"),
    ] {
        let mut flow = Flow::sending(&pay(
            json!({"text": "Pay?", "groups": ["finance"], "timeout": "1m"}),
        ));
        flow.kill();
        flow.say(json!({ "calls": [call] }));
        assert!(flow.awaits_approval(PAY));
        flow.turn([Input::SkipTimer]);
        flow.fail_function();
        flow.retry_with(json!({}), &call);
        assert_eq!(
            flow.shown_wait(step)["approvers"]["groups"],
            json!(["finance"])
        );
    }
}

#[test]
fn a_repeat_asks_again_unless_the_form_is_short() {
    for approve in [json!({}), json!(true)] {
        for end in ["raised", "undone", "lost"] {
            let mut call = pay(approve.clone());
            if end == "undone" {
                call = option(call, "undo", json!({"tool": "orders.refund"}));
            }
            let mut flow = Flow::sending(&call);
            flow.turn([yes(PAY)]);
            flow.say(json!({ "calls": [call] }));
            match end {
                "raised" => _ = flow.say(json!({"results": [raised("a", "transient")]})),
                "undone" => _ = flow.say(json!({"results": [done("a")]})),
                _ => flow.kill(),
            }
            flow.fail_function();
            if end == "undone" {
                flow.report("order.pay.1:undo", ok(&json!(1)));
            }
            flow.retry_with(
                json!({"repeat": Vec::from_iter((end == "lost").then_some(PAY))}),
                &call,
            );
            if approve != true {
                assert!(flow.awaits_approval(PAY), "{end}");
                flow.turn([yes(PAY)]);
                flow.say(json!({ "calls": [call] }));
            }
            assert_eq!(flow.status(PAY), StepStatus::Running, "{end}");
        }
    }
}

#[test]
fn attempts_under_one_key_share_their_approval() {
    let mut flow = Flow::sending(&payout(700));
    flow.turn([yes_of_finance(PAYOUT)]);
    flow.report(PAYOUT, Outcome::Lost);
    assert_eq!(flow.status(PAYOUT), StepStatus::Running);
    flow.turn([Input::Cancel]);
    flow.report(PAYOUT, Outcome::Aborted);
    flow.report("order:code", Outcome::Aborted);
    flow.retry_with(json!({}), &payout(700));
    assert_eq!(flow.status(PAYOUT), StepStatus::Running);
}

#[test]
fn a_tool_asks_every_caller_where_its_condition_holds() {
    for id in [500, 700] {
        let call = json!({"tool": "payout", "input": {"id": id}});
        let mut undoing = planned(
            json!([{"id": "a", "tool": "http", "undo": call}, {"id": "b", "tool": "http", "depends_on": ["a"]}]),
        );
        undoing.report("a", ok(&json!(1)));
        undoing.report("b", Outcome::Failed(ToolError::permanent("no luck")));
        for (mut flow, step) in [
            (planned(json!([payout(id)])), "a"),
            (Flow::sending(&payout(id)), PAYOUT),
            (agent_calling(json!({"name": "payout"}), id), "a.1.1"),
            (
                agent_calling(json!({"name": "payout", "approve": "never"}), id),
                "a.1.1",
            ),
            (undoing, "a:undo"),
        ] {
            if id > 500 {
                flow.crash();
                assert_eq!(flow.shown_wait(step)["text"], "Pay 700?");
                assert!(flow.try_turn([yes(step)])[0].is_err());
                flow.turn([yes_of_finance(step)]);
            }
            assert_eq!(flow.status(step), StepStatus::Running, "{step}");
            flow.report(step, ok(&json!(1)));
        }
    }
    assert!(planned(json!([{"id": "a", "tool": "payout"}])).awaits_approval("a"));
}

#[test]
fn each_call_of_a_poll_asks() {
    let mut flow = planned(
        json!([{"id": "a", "tool": "payout", "input": {"id": 700}, "until": "output == 2", "every": "1s"}]),
    );
    flow.turn([yes_of_finance("a")]);
    flow.report("a", ok(&json!(1)));
    flow.pass(1);
    assert!(flow.awaits_approval("a"));
    flow.turn([yes_of_finance("a")]);
    flow.report("a", ok(&json!(2)));
    assert_eq!(flow.status("a"), StepStatus::Completed);
}

#[test]
fn a_caller_adds_to_the_terms_of_a_tool_and_cannot_replace_them() {
    let flow = Flow::sending(&option(
        payout(700),
        "approve",
        json!({"text": "Pay 7?", "not_submitter": true}),
    ));
    let wait = flow.shown_wait(PAYOUT);
    assert_eq!(wait["text"], "Pay 700?");
    assert_eq!(
        wait["approvers"],
        json!({"groups": ["finance"], "not_submitter": true})
    );

    let mut flow = Flow::sending(&option(
        payout(700),
        "approvers",
        json!({"groups": ["support"]}),
    ));
    for group in ["support", "finance"] {
        assert_eq!(
            flow.shown_wait(PAYOUT)["approvers"]["groups"],
            json!([group])
        );
        flow.turn([yes_of_finance(PAYOUT)]);
    }
    assert_eq!(flow.started(), [PAYOUT]);
}

#[test]
fn an_edited_input_is_judged_anew() {
    let mut flow = agent_calling(json!({"name": "payout", "approve": "always"}), 7);
    assert_eq!(flow.shown_wait("a.1.1")["call"]["editable"], true);
    let edit = |id: u32| answer("a.1.1", json!({"approved": true, "input": {"id": id}}));
    flow.turn([edit(900)]);
    assert_eq!(flow.shown_wait("a.1.1")["text"], "Pay 900?");
    assert!(matches!(
        flow.try_turn([edit(901)])[..],
        [Err(Rejected::UnfitAnswer(_))]
    ));
    let turn = flow.turn([yes_of_finance("a.1.1")]);
    assert_eq!(starts(turn).next().unwrap().input.as_str(), r#"{"id":900}"#);
}

#[test]
fn the_tool_of_an_agent_has_the_same_terms() {
    let entry = json!({"name": "http", "approve": {"when": "input.id > 5", "text": "Send $${input.id}?", "timeout": "1s"}});
    assert_eq!(agent_calling(entry.clone(), 5).started(), ["a.1.1"]);
    let mut flow = agent_calling(entry, 6);
    assert_eq!(flow.shown_wait("a.1.1")["text"], "Send 6?");
    flow.pass(1);
    assert_eq!(flow.started(), ["a.2"]);
}

#[test]
fn a_fork_asks_for_a_call_that_it_makes_again_and_a_replay_asks_nobody() {
    let mut source = Flow::sending(&payout(700));
    source.turn([yes_of_finance(PAYOUT)]);
    source.report(PAYOUT, ok(&json!("paid")));
    source.say(json!({}));
    source.say(json!({"end": {}}));
    let plan = order(json!({}));
    for (mut flow, status) in [
        (source.fork(&plan, &[]), StepStatus::Completed),
        (source.fork(&plan, &[PAYOUT]), StepStatus::Waiting),
        (
            source.replay(&crate::replay::Options::default()),
            StepStatus::Completed,
        ),
    ] {
        flow.say(json!({"calls": [payout(700)]}));
        assert_eq!(flow.status(PAYOUT), status);
    }
}

#[test]
fn an_expired_approval_stands_against_other_calls_in_a_fork_too() {
    let mut source = Flow::sending(&pay(json!({"timeout": "1s"})));
    source.pass(1);
    source.say(json!({}));
    source.say(json!({"end": {}}));
    let mut fork = source.fork(&order(json!({})), &[]);
    fork.say(json!({"unreached": ["a"], "calls": [once("b", "wire")]}));
    assert_eq!(
        fork.bench.run.hold(fork.bench.index("order:code")),
        Some(Hold::Diverged)
    );
}

#[test]
fn large_arguments_are_shown_whole() {
    let mut call = payout(700);
    call["input"]["note"] = json!("x".repeat(300_000));
    let mut flow = Flow::sending(&call);
    flow.crash();
    let shown = flow.bench.run.call_to_approve(flow.bench.index(PAYOUT));
    assert!(json!(shown.unwrap().arguments) == call["input"]);
}

#[test]
fn a_repeat_of_a_call_in_doubt_asks_again_and_one_without_effect_does_not() {
    let call = option(pay(json!({"text": "Pay?"})), "reconcile", json!("ask"));
    let mut flow = Flow::sending(&call);
    flow.turn([yes(PAY)]);
    for (attempt, message) in [(1, "no effect: refused"), (2, "no luck")] {
        flow.pass(2);
        assert_eq!(
            flow.say(json!({ "calls": [call] }))["start"][0]["attempt"],
            attempt
        );
        let error = json!({"kind": "transient", "message": message});
        flow.say(json!({"results": [{"id": "a", "attempt": attempt, "error": error}]}));
    }
    flow.turn([answer(PAY, json!({"outcome": "repeat"}))]);
    flow.say(json!({"calls": [once("a", "pay")]}));
    assert_eq!(flow.shown_wait(PAY)["text"], "Pay?");
    flow.turn([yes(PAY)]);
    assert_eq!(
        flow.say(json!({ "calls": [call] }))["start"][0]["attempt"],
        3
    );
}

#[test]
fn subscribers_get_the_sentence_and_no_link_past_the_approvers() {
    let (mut bench, plan) = (
        Bench::limited(Limits::default()),
        load(&json!({"steps": [payout(700)]})),
    );
    bench.turn([submit_plan(&plan)]);
    let opened = told(&mut bench, [Input::Start]);
    assert_eq!(outline(&opened), ["wait.opened a -"]);
    assert_eq!(
        (opened[0].data.text.as_deref(), &opened[0].data.link),
        (Some("Pay 700?"), &None)
    );
    assert_eq!(
        outline(&told(&mut bench, [Input::SkipTimer]))[0],
        "wait.closed a expired"
    );
}
