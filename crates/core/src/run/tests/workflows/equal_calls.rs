//! A function that makes a call again, although the first may have had its effect. Each rule is also tried with a call
//! that is not equal, or without the drop.

use super::*;
use crate::run::EffectState;

/// The ids of three equal calls.
const A: &str = "claim7.1";
const B: &str = "claim7.2";
const C: &str = "claim7.3";

const FIRST: &str = "order.pay.1";
const SECOND: &str = "order.pay.2";

/// A payment of claim 7 that has no look-up.
fn charge(id: &str) -> Value {
    let undo = json!({"tool": "orders.refund", "input": {"id": 7}});
    json!({"id": id, "step": "pay", "input": {"claim": 7}, "options": {"undo": undo}})
}

fn pay(id: &str) -> Value {
    option(charge(id), "reconcile", json!("ask"))
}

fn settle(outcome: Value) -> Input {
    answer(FIRST, outcome)
}

/// A run that is making this call, and has dropped it.
fn dropped(call: Value) -> Flow {
    let mut flow = Flow::dropping();
    assert!(flow.starts(call));
    flow.say(json!({"drop": [A]}));
    flow
}

impl Flow {
    /// Sends a local call, and says whether its body is to run.
    #[track_caller]
    fn starts(&mut self, call: Value) -> bool {
        !self.say(json!({"calls": [call]}))["start"].is_null()
    }
}

#[test]
fn an_equal_call_joins_a_dropped_one_and_any_other_is_made() {
    let mut flow = dropped(pay(A));
    assert!(flow.starts(pay("claim8.1")));
    assert_eq!(flow.warned("kind"), [""; 0]);

    let mut flow = dropped(pay(A));
    assert!(!flow.starts(pay(B)));
    assert_eq!(flow.status(SECOND), StepStatus::Waiting);
    flow.say(json!({"results": [done(A)]}));
    assert_eq!(flow.item(B)["output"], "claim7.1 done");
    assert_eq!(flow.warned("kind"), ["joined_call"]);
    flow.say(json!({"end": {}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
}

#[test]
fn an_aborted_call_is_joined_and_made_anew_if_it_had_no_effect() {
    for (member, is_joined) in [("aborted", true), ("cancel", false)] {
        let mut flow = Flow::dropping();
        flow.starts(pay(A));
        flow.say(json!({ member: [A] }));
        assert_eq!(flow.starts(pay(B)), !is_joined);
    }
    let mut flow = Flow::dropping();
    flow.starts(pay(A));
    flow.say(json!({"aborted": [A], "calls": [pay(B)]}));
    flow.say(json!({"aborted": [B], "cancel": [B], "calls": [pay(C)]}));
    flow.say(json!({"results": [raised(A, "transient")]}));
    flow.turn([settle(json!({"outcome": "repeat"}))]);
    assert_eq!(flow.status(SECOND), StepStatus::Cancelled);
    assert!(flow.starts(pay(C)));
    flow.say(json!({"results": [done(C)]}));
    assert_eq!(flow.warned("kind"), ["joined_call"]);
    flow.say(json!({"end": {}}));
}

#[test]
fn a_call_is_abandoned_only_if_no_joined_call_wants_its_outcome() {
    for (drop, kinds) in [
        (vec![], vec!["joined_call"]),
        (vec![B], vec!["joined_call", "abandoned_effect"]),
    ] {
        let mut flow = dropped(pay(A));
        flow.starts(pay(B));
        flow.say(json!({"drop": drop}));
        let warning = json!({"kind": "abandoned_effect", "step": FIRST, "message": "m"});
        flow.say(json!({"warnings": [warning], "results": [done(A)]}));
        assert_eq!(flow.warned("kind"), kinds);
    }
}

#[test]
fn a_join_outlives_the_worker_and_the_node() {
    let mut flow = dropped(pay(A));
    flow.starts(pay(B));
    flow.kill();
    flow.crash();
    assert!(flow.item(B)["again"].is_null() && flow.item(B)["seq"].is_null());
    flow.say(json!({"suspend": true}));
    assert_ne!(flow.bench.run.rest(), crate::run::Rest::Busy);
    flow.turn([settle(json!({"outcome": "assume", "output": 5}))]);
    assert_eq!(flow.item(B)["output"], 5);
    flow.say(json!({"end": {}}));
}

#[test]
fn a_tool_is_joined_like_a_step() {
    let call = |id: &str| json!({"id": id, "tool": "orders.refund", "input": {}, "options": {"delivery": "at_most_once"}});
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [call(A)]}));
    let first = flow.started()[0].to_owned();
    flow.say(json!({"drop": [A], "calls": [call(B)]}));
    assert_eq!(flow.started(), [""; 0]);
    flow.report(&first, ok(&json!(5)));
    assert_eq!(flow.started(), [""; 0]);
    assert_eq!(flow.item(B)["output"], 5);
    assert_eq!(flow.warned("kind"), ["joined_call"]);
    flow.say(json!({"end": {}}));

    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [call(A)]}));
    flow.say(json!({"drop": [A], "calls": [call(B)]}));
    flow.say(json!({"drop": [B]}));
    flow.report(&first, ok(&json!(5)));
    assert_eq!(flow.warned("kind"), ["joined_call", "abandoned_effect"]);
}

#[test]
fn a_completed_call_is_joined_for_an_hour_even_if_its_drop_came_after_its_end() {
    for (seconds, is_made, warning) in [
        (3_600, false, "joined_call"),
        (3_601, true, "repeated_effect"),
    ] {
        let mut flow = Flow::dropping();
        flow.starts(pay(A));
        flow.say(json!({"results": [done(A)], "drop": [A]}));
        flow.pass(seconds);
        assert_eq!(flow.starts(pay(B)), is_made);
        assert_eq!(flow.warned("kind"), [warning]);
    }
}

#[test]
fn a_call_can_be_joined_until_one_caller_has_read_its_outcome() {
    for (is_ended, drops) in [(false, true), (true, true), (false, false), (true, false)] {
        let mut flow = dropped(pay(A));
        flow.starts(pay(B));
        if is_ended {
            flow.say(json!({"results": [done(A)]}));
        }
        flow.say(json!({"drop": Vec::from_iter(drops.then_some(B))}));
        assert_eq!(flow.starts(pay(C)), !drops, "{is_ended} {drops}");
        assert!(flow.item(B)["again"].is_null(), "no replay sends it again");
    }
}

#[test]
fn each_of_many_dropped_calls_is_joined_once() {
    let mut flow = Flow::dropping();
    let ids = |first: u8| Vec::from_iter((first..first + 5).map(|n| format!("claim7.{n}")));
    let calls = |first| Vec::from_iter(ids(first).iter().map(|id| pay(id)));
    flow.say(json!({"calls": calls(1)}));
    assert_eq!(flow.warned("kind"), [""; 0]);
    assert!(flow.say(json!({"drop": ids(1), "calls": calls(6)}))["start"].is_null());
    flow.say(json!({"results": Vec::from_iter(ids(1).iter().map(|id| done(id)))}));
    let outputs = ids(6)
        .into_iter()
        .map(|id| flow.item(&id)["output"].to_string());
    assert_eq!(std::collections::BTreeSet::from_iter(outputs).len(), 5);
}

#[test]
fn a_joined_call_shares_an_error_and_is_made_if_the_first_had_no_effect() {
    let mut flow = dropped(pay(A));
    flow.starts(pay(B));
    let error = json!({"kind": "permanent", "message": "no", "type": "Declined"});
    flow.say(json!({"results": [{"id": A, "attempt": 1, "error": error}]}));
    assert_eq!(flow.item(B)["error"]["type"], "Declined");
    assert!(flow.starts(pay(C)), "a declined card may be tried again");
    assert_eq!(flow.warned("kind"), ["joined_call"]);

    let mut flow = dropped(pay(A));
    flow.starts(pay(B));
    flow.say(json!({"results": [raised(A, "transient")]}));
    flow.turn([settle(json!({"outcome": "repeat"}))]);
    assert!(flow.starts(pay(B)));
    let reference = |step| flow.bench.run.reference(flow.bench.index(step));
    assert_ne!(reference(FIRST), reference(SECOND));
    flow.say(json!({"results": [done(B)], "end": {}}));
}

#[test]
fn a_join_has_one_approval_and_a_call_that_is_made_after_all_has_its_own() {
    let approved = |id| option(pay(id), "approve", json!(true));
    for (outcome, status) in [
        (
            json!({"outcome": "assume", "output": 5}),
            StepStatus::Completed,
        ),
        (json!({"outcome": "repeat"}), StepStatus::Waiting),
    ] {
        let mut flow = Flow::dropping();
        flow.starts(approved(A));
        flow.turn([answer(FIRST, json!({"approved": true}))]);
        assert!(flow.starts(approved(A)));
        flow.say(json!({"drop": [A], "calls": [approved(B)]}));
        assert_eq!(flow.bench.run.open_waits().count(), 0);
        flow.say(json!({"results": [raised(A, "transient")]}));
        flow.turn([settle(outcome)]);
        assert_eq!(flow.status(SECOND), status);
        assert!(!flow.starts(approved(B)));
        if status == StepStatus::Waiting {
            flow.turn([answer(SECOND, json!({"approved": true}))]);
            assert!(flow.starts(approved(B)));
        }
    }
}

#[test]
fn a_join_has_one_undo_and_is_made_anew_after_it() {
    let mut flow = dropped(pay(A));
    flow.starts(pay(B));
    flow.say(json!({"results": [done(A)]}));
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "no"}}}));
    assert_eq!(flow.started(), ["order.pay.1:undo"]);
    flow.report("order.pay.1:undo", ok(&json!(null)));
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);
    assert!(!flow.bench.run.has_lasting_effects());

    flow.turn([retry(json!({}))]);
    assert!(
        flow.item(B)["output"].is_null(),
        "the refunded receipt is gone"
    );
    assert!(flow.starts(pay(A)));
    assert!(flow.say(json!({"drop": [A], "calls": [pay(B)]}))["start"].is_null());
    flow.say(json!({"results": [{"id": A, "attempt": 2, "output": "again"}]}));
    assert_eq!(flow.item(B)["output"], "again");
    flow.say(json!({"end": {}}));
}

#[test]
fn a_cancel_leaves_only_the_first_call_in_doubt() {
    let mut flow = dropped(pay(A));
    flow.starts(pay(B));
    flow.say(json!({"results": [raised(A, "transient")], "suspend": true}));
    flow.turn([Input::Cancel]);
    let run = &flow.bench.run;
    assert_eq!(
        Vec::from_iter(run.unknown_calls()),
        [flow.bench.index(FIRST)]
    );
    assert_eq!(
        run.effect_state(flow.bench.index(SECOND)),
        EffectState::NotBegun
    );
}

#[test]
fn a_call_waits_for_an_equal_one_in_doubt_and_warns_if_that_was_done() {
    for (outcome, warnings) in [
        (
            json!({"outcome": "assume", "output": 5}),
            vec!["repeated_effect"],
        ),
        (json!({"outcome": "fail"}), vec![]),
    ] {
        let mut flow = Flow::dropping();
        flow.starts(pay(A));
        flow.say(json!({"results": [raised(A, "transient")]}));
        assert!(!flow.starts(pay(B)) && !flow.starts(pay(B)));
        flow.crash();
        flow.turn([settle(outcome)]);
        assert!(flow.starts(pay(B)));
        assert_eq!(flow.warned("kind"), warnings);
        flow.say(json!({"results": [done(B)], "end": {}}));
    }
}

#[test]
fn of_two_calls_that_waited_for_one_doubt_the_second_warns_unless_they_were_made_together() {
    for (entries, warnings) in [
        (vec![vec![B], vec![C]], vec!["order.pay.3"]),
        (vec![vec![B, C]], vec![]),
    ] {
        let mut flow = Flow::dropping();
        flow.starts(pay(A));
        flow.say(json!({"results": [raised(A, "transient")]}));
        for ids in entries {
            flow.say(json!({"calls": Vec::from_iter(ids.into_iter().map(pay))}));
        }
        flow.crash();
        flow.turn([settle(json!({"outcome": "fail"}))]);
        assert!(flow.starts(pay(B)) && flow.starts(pay(C)));
        assert_eq!(flow.warned("step"), warnings);
    }
}

#[test]
fn a_call_that_waited_for_a_doubt_warns_of_another_equal_call_that_had_not_ended() {
    for (before, meanwhile, warns) in [
        (vec![raised(B, "transient")], vec![], true),
        (vec![], vec![], true),
        (vec![], vec![done(B)], true),
        (vec![], vec![raised(B, "permanent")], false),
        (vec![done(B)], vec![], false),
    ] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [pay(A), pay(B)]}));
        flow.say(json!({"results": [raised(A, "transient")]}));
        flow.say(json!({"results": before}));
        assert!(!flow.starts(pay(C)));
        flow.say(json!({"results": meanwhile}));
        flow.turn([settle(json!({"outcome": "fail"}))]);
        assert!(flow.starts(pay(C)));
        let expected = Vec::from_iter(warns.then_some("order.pay.3"));
        assert_eq!(flow.warned("step"), expected, "{before:?} {meanwhile:?}");
    }
}

#[test]
fn a_call_that_waits_for_its_turn_counts_as_running() {
    let once = json!({"delivery": "at_most_once"});
    let call = |id: &str| json!({"id": id, "tool": "orders.refund", "input": {}, "options": once});
    for (entries, warnings) in [
        (
            vec![json!({"calls": [call(A)]}), json!({"calls": [call(B)]})],
            vec!["repeated_effect"],
        ),
        (vec![json!({"calls": [call(A), call(B)]})], vec![]),
        (
            vec![
                json!({"calls": [call(A)]}),
                json!({"drop": [A], "calls": [call(B)]}),
            ],
            vec![],
        ),
    ] {
        let mut flow = Flow::dropping();
        flow.bench.limits.parallel_steps = 1;
        flow.say(json!({"calls": [call("claim8.1")]}));
        for entry in entries {
            flow.say(entry);
            assert_eq!(flow.started(), [""; 0]);
        }
        assert_eq!(flow.warned("kind"), warnings);
    }
}

#[test]
fn an_equal_call_is_made_with_a_warning_if_the_first_is_running_or_may_hide_an_effect() {
    let repeatable = |id: &str| json!({"id": id, "step": "pay", "options": {"idempotent": true}});
    for (results, warns) in [
        (json!([]), true),
        (json!([raised(A, "transient")]), true),
        (json!([raised(A, "permanent")]), false),
        (json!([done(A)]), false),
    ] {
        for (call, is_once) in [
            (&charge as &dyn Fn(&str) -> Value, true),
            (&repeatable, false),
        ] {
            let mut flow = Flow::dropping();
            flow.starts(call(A));
            flow.say(json!({"results": results}));
            assert!(flow.starts(call(B)));
            let expected = Vec::from_iter((warns && is_once).then_some("repeated_effect"));
            assert_eq!(flow.warned("kind"), expected, "{results}");
        }
    }
}

#[test]
fn a_step_that_has_read_its_reference_is_made_again_with_a_warning() {
    let keyed = |id: &str| {
        let options = json!({"idempotent": true, "retry": {"max_attempts": 1}});
        json!({"id": id, "step": "pay", "options": options})
    };
    for (mut entry, warns) in [
        (json!({"results": [raised(A, "transient")]}), true),
        (json!({"results": [raised(A, "timeout")]}), true),
        (json!({"drop": [A]}), true),
        (json!({"results": [done(A)], "drop": [A]}), true),
        (json!({"results": [done(A)]}), false),
    ] {
        for has_read in [false, true] {
            let mut flow = Flow::dropping();
            flow.starts(keyed(A));
            entry["referenced"] = json!(Vec::from_iter(has_read.then_some(A)));
            flow.say(entry.clone());
            assert!(flow.starts(keyed(B)));
            let expected = Vec::from_iter((warns && has_read).then_some("repeated_effect"));
            assert_eq!(flow.warned("kind"), expected, "{entry}");
        }
    }
}

#[test]
fn a_joined_call_gets_an_error_that_may_hide_an_effect_and_only_the_first_is_listed() {
    let mut flow = dropped(charge(A));
    flow.say(json!({"results": [raised(A, "transient")]}));
    assert!(!flow.starts(charge(B)));
    assert_eq!(flow.item(B)["error"]["message"], "no luck");
    flow.say(json!({"end": {}}));
    assert_eq!(flow.view()["possible_effects"], json!([FIRST]));
}

#[test]
fn an_unknown_outcome_holds_the_function_before_any_join() {
    let mut flow = dropped(charge(A));
    flow.say(json!({"results": [raised(A, "timeout")]}));
    assert_eq!(
        flow.say(json!({"calls": [charge(B)]}))["reason"],
        "diverged"
    );
}

#[test]
fn an_earlier_sdk_is_warned_instead_of_kept_waiting() {
    let mut flow = Flow::new();
    flow.starts(pay(A));
    flow.say(json!({"results": [raised(A, "transient")]}));
    assert!(flow.starts(pay(B)));
    assert_eq!(flow.warned("kind"), ["repeated_effect"]);
}
