//! The guard for approvals and questions, and for what an SDK reports as missed.

use super::*;
use crate::replay::Options;

fn approval(id: &str) -> Value {
    let call = json!({"id": id, "wait": {"approval": format!("Pay {id}?")}});
    option(call, "timeout", json!("1h"))
}

fn ask(id: &str) -> Value {
    json!({"id": id, "wait": {"ask": format!("Pay {id}?")}})
}

fn approved(id: &str) -> Value {
    option(once(id, "refund"), "approve", json!(true))
}

fn payout() -> Value {
    local("pay", "payout")
}

/// A workflow whose function has made this call.
fn asking(call: Value) -> Flow {
    let mut flow = Flow::new();
    flow.say(json!({ "values": rules(), "calls": [call] }));
    flow
}

/// The values that an SDK of the second rules begins with.
fn rules() -> Value {
    json!([{"id": "rules", "value": {"version": 2, "older": 0}}])
}

impl Flow {
    /// Says yes or no to the call with this id.
    #[track_caller]
    fn reply(&mut self, id: &str, is_yes: bool) {
        let step = self.item(id)["step"].take();
        let data = json!({ "approved": is_yes });
        self.turn([answer(step.as_str().unwrap(), data)]);
    }

    /// Sends a call as an SDK does that has not reached these: it lists only the guarded ones. Returns the status.
    #[track_caller]
    fn send_without(&mut self, unreached: &[&str], call: Value) -> Value {
        let is_guarded = |id: &&&str| self.item(id)["guarded"] == true;
        let guarded = Vec::from_iter(unreached.iter().filter(is_guarded));
        self.say(json!({"tentative": true, "unreached": guarded, "calls": [call]}))["status"].take()
    }

    /// Whether code that lacks these calls is kept from paying.
    #[track_caller]
    fn stops_payout(&mut self, unreached: &[&str]) -> bool {
        let id = format!("pay{}", self.n);
        self.send_without(unreached, local(&id, "payout")) == "diverges"
    }

    /// The function is suspended without having reached these, and runs again.
    #[track_caller]
    fn sleep_without(&mut self, unreached: &[&str]) {
        let sleep = json!({"id": format!("nap{}", self.n), "wait": {"for": "1s"}});
        self.say(json!({"unreached": unreached, "calls": [sleep], "suspend": true}));
        self.pass(1);
    }
}

type Fate = fn(&mut Flow);

#[test]
fn what_was_not_granted_holds_a_new_call() {
    let retried: Fate = |flow| {
        flow.reply("q", false);
        flow.raise();
        flow.turn([retry(json!({}))]);
    };
    let cancelled: Fate = |flow| {
        flow.turn([Input::Cancel]);
        flow.report("order:code", Outcome::Aborted);
        flow.turn([retry(json!({}))]);
    };
    let fates: [(&str, Fate, bool); 7] = [
        ("open", |_| (), true),
        ("rejected", |flow| flow.reply("q", false), true),
        ("withdrawn", |flow| flow.sleep_without(&["q"]), true),
        ("retried", retried, true),
        ("retried after a cancel", cancelled, true),
        ("granted", |flow| flow.reply("q", true), false),
        (
            "given up",
            |flow| _ = flow.say(json!({"cancel": ["q"]})),
            false,
        ),
    ];
    for (name, fate, is_held) in fates {
        for call in [approval("q"), approved("q")] {
            let mut flow = asking(call.clone());
            fate(&mut flow);
            flow.kill();
            assert_eq!(flow.stops_payout(&["q"]), is_held, "{name}: {call}");
        }
    }
}

#[test]
fn an_approval_that_has_timed_out_holds_unless_its_default_says_yes() {
    for (default, is_held) in [(None, true), (Some(false), true), (Some(true), false)] {
        let mut call = approval("q");
        if let Some(default) = default {
            call["wait"]["default"] = json!({ "approved": default });
        }
        let mut flow = asking(call);
        flow.pass(3_600);
        assert_eq!(flow.stops_payout(&["q"]), is_held, "{default:?}");
    }
}

#[test]
fn an_approval_that_the_timeout_of_its_workflow_has_ended_holds() {
    let mut flow = Flow::of(&order(json!({"timeout": "1m"})), Limits::default());
    flow.say(json!({"calls": [approval("q")]}));
    flow.pass(60);
    flow.turn([retry(json!({}))]);
    assert!(flow.stops_payout(&["q"]));
}

#[test]
fn a_question_holds_whatever_its_answer() {
    let mut flow = asking(ask("q"));
    flow.reply("q", true);
    assert!(flow.stops_payout(&["q"]));
    assert!(!flow.stops_payout(&[]));
}

#[test]
fn only_calls_with_an_effect_are_held() {
    let llm = json!({"id": "new", "tool": "llm", "input": {"prompt": "hello"}});
    let cases = [
        (once("new", "x"), true),
        (tool("new", "http"), true),
        (json!({"id": "new", "workflow": "child"}), true),
        (
            option(local("new", "x"), "if_changed", json!("repeat")),
            true,
        ),
        (option(once("new", "x"), "pure", json!(true)), false),
        (json!({"id": "new", "wait": {"signal": "paid"}}), false),
        (option(llm, "if_changed", json!("hold")), false),
        (approved("new"), false),
    ];
    for (call, is_held) in cases {
        let mut flow = asking(approval("q"));
        assert_eq!(flow.holds(&["q"], call.clone()), is_held, "{call}");
    }
}

#[test]
fn an_approval_inside_a_step_counts_in_the_scope_of_its_nearest_reached_caller() {
    let mut flow = asking(local("p", "confirm"));
    flow.say(json!({"calls": [member(approval("q"), "parent", "p")]}));
    assert!(flow.stops_payout(&["p", "q"]));
    assert!(flow.holds(&["q"], member(payout(), "parent", "p")));
    assert!(!flow.stops_payout(&["q"]));
}

#[test]
fn a_withdrawal_that_an_earlier_release_has_stored_does_not_hold() {
    let mut flow = asking(approval("q"));
    flow.sleep_without(&["q"]);
    for record in &mut flow.bench.records {
        if let Event::StepCancelled { withdrawn, .. } = &mut record.event {
            *withdrawn = false;
        }
    }
    flow.crash();
    assert!(!flow.stops_payout(&["q"]));
}

#[test]
fn a_dormant_call_does_not_lose_its_approval() {
    let mut flow = asking(approved("q"));
    flow.reply("q", false);
    flow.raise();
    flow.turn([retry(json!({}))]);
    flow.decide(&[], once("q", "refund"), "repeat");
    assert_eq!(
        flow.say(json!({"calls": [once("q", "refund")]}))["start"][0]["id"],
        "q"
    );
    assert_eq!(flow.item("q")["guarded"], true);
}

#[test]
fn a_person_reads_why_and_can_repeat_or_fail() {
    let held = || {
        let mut flow = asking(approval("q"));
        flow.reply("q", false);
        flow.say(json!({"unreached": ["q"], "calls": [payout()]}));
        flow
    };
    let mut flow = held();
    let divergence = &flow.view()["execution_log"][1]["divergence"];
    assert_eq!(
        divergence["reason"],
        "on a replay, the workflow tried a new call of payout, but skipped the approval order.approval.1, which was \
         rejected. Restore that in the code and use `crane runs try-now`, or answer \"repeat\" to make the new call \
         anyway"
    );
    assert_eq!(divergence["recorded"][0]["input"]["approval"], "Pay q?");
    let kept = flow.try_turn([answer("order:code", json!("keep"))]);
    assert!(matches!(kept[..], [Err(Rejected::UnfitAnswer(_))]));
    flow.turn([answer("order:code", json!("repeat"))]);
    assert!(!flow.holds(&["q"], payout()) && !flow.holds(&["q"], once("b", "mail")));

    let mut flow = held();
    flow.turn([answer("order:code", json!("fail"))]);
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);
}

#[test]
fn a_changed_call_is_held_for_the_recorded_one_first_and_then_for_the_approval() {
    let entry = json!({"unreached": ["old", "q"], "calls": [once("new", "charge")]});
    let reason = |flow: &Flow| flow.view()["execution_log"][1]["divergence"]["reason"].to_string();
    for (is_rejected, choice) in [
        (false, "keep"),
        (true, "keep"),
        (false, "repeat"),
        (true, "repeat"),
    ] {
        let mut flow = asking(approval("q"));
        flow.run_local(once("old", "charge"));
        if is_rejected {
            flow.reply("q", false);
        }
        flow.say(entry.clone());
        assert!(reason(&flow).contains("recorded call order.charge.1"));
        flow.turn([answer("order:code", json!(choice))]);
        assert_eq!(flow.item("old")["keep_for"].is_object(), choice == "keep");
        assert!(flow.stops_payout(&["q"]));
        if choice == "repeat" {
            assert_eq!(flow.say(entry.clone())["reason"], "diverged");
            assert!(reason(&flow).contains("approval order.approval.1"));
        }
    }
}

#[test]
fn a_function_that_is_held_for_an_open_approval_runs_again_when_that_ends() {
    for is_yes in [true, false] {
        for (call, step) in [
            (approval("q"), "order.approval.1"),
            (approved("q"), "order.refund.1"),
        ] {
            let mut flow = asking(call);
            let entry = json!({"unreached": ["q"], "calls": [payout()]});
            assert_eq!(flow.say(entry.clone())["reason"], "diverged");
            flow.turn([answer(step, json!({ "approved": is_yes }))]);
            let code = flow.bench.index("order:code");
            assert_eq!(flow.bench.run.status_of(code), Some(StepStatus::Running));
            assert_eq!(flow.say(entry)["reason"] == "diverged", !is_yes);
            flow.crash();
            assert_eq!(flow.bench.run.divergence(code).is_some(), !is_yes);
        }
    }
}

#[test]
fn an_edited_question_is_asked_again_and_takes_the_place_of_the_old_one() {
    let kinds: [fn(&str) -> Value; 3] = [approval, ask, approved];
    let fates: [Fate; 3] = [
        |_| (),
        |flow| flow.reply("old", false),
        |flow| flow.sleep_without(&["old"]),
    ];
    for (kind, fate) in kinds
        .into_iter()
        .flat_map(|kind| fates.map(|fate| (kind, fate)))
    {
        for is_yes in [true, false] {
            let mut flow = asking(kind("old"));
            fate(&mut flow);
            assert_eq!(flow.send_without(&["old"], kind("new")), "ok");
            assert!(flow.stops_payout(&["old"]), "it has not ended");
            flow.reply("new", is_yes);
            flow.sleep_without(&["old"]);
            flow.crash();
            assert!(!flow.stops_payout(&["old"]), "{}", flow.story());
        }
    }
}

#[test]
fn the_rejection_of_an_edited_approval_fails_the_workflow() {
    for was_granted in [true, false] {
        let mut flow = asking(approval("old"));
        flow.reply("old", was_granted);
        flow.send_without(&["old"], approval("new"));
        flow.reply("new", false);
        assert!(
            flow.stops_payout(&["old", "new"]),
            "the old code lacks the new approval"
        );
        let end = json!({"error": {"kind": "permanent", "message": "rejected"}});
        assert_eq!(
            flow.say(json!({"unreached": ["old"], "end": end}))["reason"],
            "ended"
        );
    }
}

#[test]
fn a_new_question_takes_one_place_of_its_own_kind() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [approval("a"), approval("b"), ask("c")]}));
    flow.reply("a", true);
    flow.reply("b", false);
    flow.send_without(&["a", "b", "c"], approval("new"));
    flow.reply("new", true);
    assert!(flow.stops_payout(&["b"]) && flow.stops_payout(&["c"]));
    flow.send_without(&["a", "b", "c"], approval("next"));
    flow.reply("next", true);
    assert!(!flow.stops_payout(&["a", "b"]) && flow.stops_payout(&["c"]));
}

#[test]
fn a_text_may_be_edited_twice_and_back_before_anybody_answers() {
    for last in ["c", "a"] {
        let mut flow = asking(approval("a"));
        flow.send_without(&["a"], approval("b"));
        flow.sleep_without(&["a"]);
        let unreached = if last == "a" { &["b"][..] } else { &["a", "b"] };
        flow.send_without(unreached, approval(last));
        flow.sleep_without(unreached);
        flow.reply(last, false);
        assert!(flow.stops_payout(&["a", "b", last]), "{last}");
        assert!(!flow.stops_payout(unreached), "{last}");
    }
}

#[test]
fn a_fork_knows_which_questions_still_count() {
    let mut source = asking(approval("old"));
    source.reply("old", false);
    source.send_without(&["old"], approval("new"));
    source.reply("new", false);
    source.say(json!({"calls": [approved("own")]}));
    source.reply("own", false);
    source.say(json!({"end": {}}));
    let mut fork = source.fork(&order(json!({})), &[]);
    assert!(fork.stops_payout(&["new"]) && fork.stops_payout(&["own"]));
    assert!(!fork.stops_payout(&["old"]));
}

fn missed(id: &str, call: Value) -> Value {
    let missed = json!({"id": id, "reason": "the timer has not been set"});
    json!({"missed": missed, "tentative": true, "calls": [call]})
}

#[test]
fn what_an_sdk_has_missed_holds_calls_with_an_effect_until_a_person_repeats() {
    let mut flow = Flow::new();
    let pure = option(once("a", "x"), "pure", json!(true));
    assert_eq!(flow.say(missed("t", pure))["status"], "ok");
    assert_eq!(flow.say(missed("t", ask("b")))["status"], "ok");
    assert_eq!(flow.say(missed("t", approved("c")))["status"], "diverges");

    let mut entry = missed("t", payout());
    entry["tentative"] = json!(false);
    assert_eq!(flow.say(entry)["reason"], "diverged");
    let divergence = &flow.view()["execution_log"][1]["divergence"];
    assert_eq!(
        (&divergence["reason"], &divergence["may_keep"]),
        (&json!("the timer has not been set"), &json!(false))
    );
    flow.turn([answer("order:code", json!("repeat"))]);
    flow.crash();
    assert_eq!(flow.say(missed("t", payout()))["status"], "ok");
    assert_eq!(flow.say(missed("t", once("d", "mail")))["status"], "ok");
    assert_eq!(
        flow.say(missed("u", once("e", "ship")))["status"],
        "diverges"
    );
}

#[test]
fn a_replay_ignores_what_is_missed() {
    let mut source = Flow::new();
    source.run_local(payout());
    source.say(json!({"end": {}}));
    let mut replay = source.replay(&Options::default());
    let call = member(payout(), "id", "other");
    assert_eq!(replay.say(missed("t", call))["status"], "ok");
}

/// A record of the first rules: each of these was rejected, and then asked again with the next text.
fn asked_again(kind: fn(&str) -> Value, ids: &[&str]) -> Flow {
    let mut flow = Flow::new();
    for id in ids {
        flow.say(json!({"calls": [kind(id)]}));
        flow.reply(id, false);
        flow.kill();
    }
    flow.say(json!({"values": rules()}));
    flow
}

#[test]
fn a_question_that_was_edited_under_the_first_rules_does_not_hold() {
    for kind in [approval, ask, approved] {
        let mut flow = asked_again(kind, &["a", "b", "c"]);
        assert!(!flow.stops_payout(&["a", "b"]));
        assert!(flow.stops_payout(&["a", "b", "c"]), "code without any");
        assert!(flow.stops_payout(&["c"]));
        flow.send_without(&["a", "b", "c"], kind("d"));
        flow.reply("d", true);
        assert!(!flow.stops_payout(&["a", "b", "c"]), "edited once more");
    }
}

#[test]
fn only_a_later_question_of_the_same_kind_and_the_first_rules_excuses_one() {
    let mut other_kind = Flow::new();
    let mut new_rules = asked_again(approval, &[]);
    for (flow, later) in [(&mut other_kind, ask("b")), (&mut new_rules, approval("b"))] {
        flow.say(json!({"calls": [approval("a")]}));
        flow.reply("a", false);
        flow.say(json!({"calls": [later]}));
        flow.reply("b", true);
        assert!(flow.stops_payout(&["a"]));
        flow.say(json!({"end": {}}));
        assert!(flow.fork(&order(json!({})), &[]).stops_payout(&["a"]));
    }
}
