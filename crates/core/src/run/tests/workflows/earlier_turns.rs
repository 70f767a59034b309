//! A turn that makes a call which an earlier turn of its thread has made.

use super::*;
use crate::concurrency::thread::{Handover, Opening, Thread};

fn pay(input: Value) -> Value {
    json!({"id": "p", "step": "pay", "input": input, "options": {"reconcile": "ask"}})
}

fn claim() -> Value {
    json!({"claim": 7, "cents": 40})
}

fn turn_after(earlier: Option<&Run>) -> Flow {
    let opening = Opening {
        thread: Some(Thread::named("order", "c-7", None)),
        ..Opening::default()
    };
    let handover = Handover {
        earlier_turns: Vec::from_iter(earlier.map(|run| run.id)),
        ..Handover::default()
    };
    let mut flow = Flow::on(Bench::empty());
    let submit = submit_plan(&load(&order(json!({}))));
    flow.turn([submit, Input::Open(Box::new(opening)), Input::Start]);
    flow.turn([Input::AdmitTurn(Round(1), Box::new(handover))]);
    assert_eq!(flow.bench.run.earlier_turns().len(), earlier.iter().len());
    let calls = earlier.map(Run::calls_for_later_turns);
    (flow.bench.run).use_earlier_calls(calls.unwrap_or_default(), flow.bench.now);
    flow
}

/// A turn that was stopped after its call had this result.
fn stopped(call: Value, result: Value) -> Run {
    let mut flow = turn_after(None);
    flow.say(json!({"calls": [call]}));
    flow.say(json!({"results": [result]}));
    flow.turn([Input::Cancel]);
    flow.report("order:code", Outcome::Aborted);
    assert_eq!(flow.bench.run.status(), RunStatus::Cancelled);
    flow.bench.run
}

/// The state of a call that a turn makes after this earlier one.
fn calling(earlier: &Run, call: Value) -> crate::run::StepState {
    let mut flow = turn_after(Some(earlier));
    flow.say(json!({"calls": [call]}));
    flow.bench.run.steps.last().unwrap().clone()
}

#[test]
fn an_equal_call_raises_while_the_earlier_one_is_in_doubt() {
    let earlier = stopped(pay(claim()), raised("p", "timeout"));
    let approved = option(pay(claim()), "approve", json!(true));
    for call in [
        pay(claim()),
        pay(json!({"cents": 40, "claim": 7})),
        approved,
    ] {
        let state = calling(&earlier, call);
        assert_eq!(state.attempt, Attempt(0));
        assert_eq!(state.error.unwrap().kind, ErrorKind::OutcomeUnknown);
    }
    for call in [
        pay(json!({"claim": 8, "cents": 40})),
        member(pay(claim()), "step", "tip"),
    ] {
        assert_eq!(calling(&earlier, call).status, StepStatus::Running);
    }
}

#[test]
fn a_call_that_was_done_or_declined_blocks_nothing() {
    for result in [done("p"), raised("p", "permanent")] {
        let earlier = stopped(pay(claim()), result);
        assert_eq!(calling(&earlier, pay(claim())).status, StepStatus::Running);
    }
}

#[test]
fn the_refused_call_is_not_in_doubt_itself_and_a_retry_makes_it_after_the_settlement() {
    let earlier = stopped(pay(claim()), raised("p", "timeout"));
    let mut flow = turn_after(Some(&earlier));
    flow.say(json!({"calls": [pay(claim())]}));
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "not paid"}}}));
    assert!(flow.bench.run.calls_for_later_turns().is_empty() && !flow.bench.run.needs_check());
    (flow.bench.run).use_earlier_calls(Vec::new(), flow.bench.now);
    flow.turn([retry(json!({}))]);
    flow.turn([Input::AdmitTurn(Round(2), Box::default())]);
    assert_eq!(flow.bench.run.earlier_turns(), [earlier.id]);
    assert_eq!(
        flow.say(json!({"calls": [pay(claim())]}))["start"][0]["id"],
        "p"
    );
}

#[test]
fn an_approver_is_told_of_the_call_of_a_stopped_turn() {
    for (result, told) in [
        (done("p"), Some("and completed.")),
        (
            raised("p", "transient"),
            Some("and may have had its effect."),
        ),
        (raised("p", "permanent"), None),
    ] {
        let earlier = stopped(once("p", "pay"), result);
        let asking = calling(&earlier, option(once("p", "pay"), "approve", json!(true)));
        let question = asking.question.unwrap();
        assert_eq!(
            question.starts_with("Warning: the call order.pay.1 of the earlier turn"),
            told.is_some()
        );
        assert!(question.contains(told.unwrap_or("Call pay")), "{question}");
    }
}

#[test]
fn an_agent_s_call_raises_or_warns_in_the_same_way() {
    use crate::run::tests::agents::{MAIL, agent};
    let options = json!({"reconcile": "ask"});
    let mail = json!({"id": "p", "step": "mail.send", "input": {"id": 1}, "options": options});
    let tools = json!([{"name": "mail.send", "approve": "always"}]);
    let asking_after = |result| {
        let calls = stopped(mail.clone(), result).calls_for_later_turns();
        let mut bench = Bench::started(&agent(json!({ "tools": tools })));
        bench.run.use_earlier_calls(calls, bench.now);
        bench.reply("a.1", "", &[MAIL]);
        bench.run.step(bench.index("a.1.1")).unwrap().clone()
    };
    let refused = asking_after(raised("p", "timeout"));
    assert_eq!(refused.error.unwrap().kind, ErrorKind::OutcomeUnknown);
    let question = asking_after(done("p")).question.unwrap();
    assert!(
        question.contains("same arguments and completed"),
        "{question}"
    );
}

#[test]
fn earlier_turns_are_read_again_only_while_a_call_is_in_doubt() {
    for (result, is_read_again) in [(raised("p", "timeout"), true), (done("p"), false)] {
        let flow = turn_after(Some(&stopped(pay(claim()), result)));
        let reads = |at| flow.bench.run.runs_to_read([].iter(), || at).is_some();
        assert!(!reads(flow.bench.now));
        let later = flow.bench.now.after(Duration::from_secs(1));
        assert_eq!(reads(later), is_read_again);
    }
}

#[test]
fn an_ordinary_run_reads_no_other_run_and_not_even_the_clock() {
    for flow in [Flow::new(), turn_after(None)] {
        let clock = || panic!("the clock was read");
        assert!(flow.bench.run.runs_to_read([].iter(), clock).is_none());
    }
}
