//! Approvals that only certain people may decide. Those of workflows and of child runs are with their other tests.

use super::agents::{REFUND, agent};
use super::waits::{answer, signal, wait};
use super::*;
use crate::approvers::Sender;
use crate::run::{LinkPlace, LinkTarget, Signal, SignalKind, SignalTo};

/// The yes of `anna`, who is in these groups and has not submitted the run.
fn yes(step: &str, kind: SignalKind, groups: &[&str]) -> Signal {
    Signal {
        to: SignalTo::Step(crate::Address::new(step)),
        data: Signal::decision(true, None),
        by: Some("anna".into()),
        key: None,
        kind,
        sender: Sender {
            groups: groups.iter().map(|group| (*group).into()).collect(),
            is_submitter: Some(false),
            message: None,
        },
    }
}

/// The yes of a member of `finance` who may approve nothing else.
pub(super) fn yes_of_finance(step: &str) -> Input {
    let groups = ["support", "finance"];
    Input::Signal(yes(step, SignalKind::GroupDecision, &groups).into())
}

fn guarded(approvers: &Value) -> Value {
    wait(json!({"wait": {"approval": "Pay?", "approvers": approvers}}))
}

impl Bench {
    #[track_caller]
    fn refusal_of(&mut self, signal: Signal) -> Rejected {
        let (_, mut results) = self.try_turn([Input::Signal(signal.into())]);
        results.remove(0).unwrap_err()
    }
}

#[test]
fn only_members_decide_whatever_else_they_may() {
    let mut bench = Bench::started(&guarded(&json!({"groups": ["finance", "board"]})));
    bench.crash();
    for kind in [SignalKind::Any, SignalKind::Decision, SignalKind::Data] {
        let refusal = bench.refusal_of(yes("w", kind, &["support"]));
        assert_eq!(
            refusal.to_string(),
            "only its approvers may decide step w: use a token of the group finance or board"
        );
    }
    let link = LinkTarget {
        place: LinkPlace::anywhere("w"),
        step: None,
        attempt: None,
    };
    let through_link = Signal {
        to: SignalTo::Link(link.into()),
        ..yes("w", SignalKind::Any, &["finance"])
    };
    let refusal = bench.refusal_of(through_link);
    assert!(matches!(refusal, Rejected::NotApprover { .. }), "{refusal}");
    bench.turn([yes_of_finance("w")]);
    bench.assert_steps(&[("after", StepStatus::Running)]);
}

#[test]
fn a_group_gives_no_right_to_other_approvals() {
    for plan in [
        wait(json!({"wait": {"approval": "Pay?"}})),
        guarded(&json!({"not_submitter": true})),
    ] {
        let mut bench = Bench::started(&plan);
        for kind in [SignalKind::GroupDecision, SignalKind::Data] {
            let refusal = bench.refusal_of(yes("w", kind, &["finance"]));
            assert_eq!(refusal, Rejected::MayNotApprove("w".to_owned()));
        }
    }
}

#[test]
fn whoever_may_be_the_submitter_does_not_decide() {
    let mut bench = Bench::started(&guarded(&json!({"not_submitter": true})));
    for (by, is_submitter) in [
        (Some("anna"), Some(true)),
        (Some("anna"), None),
        (None, Some(false)),
    ] {
        let mut signal = yes("w", SignalKind::Decision, &[]);
        (signal.by, signal.sender.is_submitter) = (by.map(Into::into), is_submitter);
        bench.refusal_of(signal);
    }
    bench.turn([Input::Signal(yes("w", SignalKind::Decision, &[]).into())]);
    bench.assert_steps(&[("after", StepStatus::Running)]);
}

#[test]
fn takes_no_answer_in_advance_and_no_skipped_default() {
    let approval = json!({"approval": "Pay?", "approvers": {"groups": ["finance"]}, "default": {"approved": true}});
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "first", "tool": "echo"},
        {"id": "w", "depends_on": ["first"], "wait": approval, "timeout": "1d"},
    ]}));
    let approved = || json!({"approved": true});
    let (_, results) = bench.try_turn([signal("w", approved()), answer("w", approved())]);
    assert_eq!(
        results,
        [(); 2].map(|()| Err(Rejected::NotAsked("w".to_owned())))
    );
    bench.complete("first");
    assert_eq!(
        bench.try_turn([Input::SkipTimer]).1,
        [Err(Rejected::NoTimer)]
    );
    bench.assert_steps(&[("w", StepStatus::Waiting)]);
}

#[test]
fn a_fork_asks_again_and_keeps_the_steps_behind() {
    let plan = |approvers: Value| {
        json!({"steps": [
            {"id": "w", "wait": {"approval": "Pay?", "approvers": approvers}},
            {"id": "pay", "depends_on": ["w"], "tool": "echo"},
        ]})
    };
    let (open, guarded) = (plan(Value::Null), plan(json!({"groups": ["finance"]})));
    let approved = |plan: &Value| {
        let mut bench = Bench::started(plan);
        bench.turn([Input::Signal(
            yes("w", SignalKind::Any, &["finance"]).into(),
        )]);
        bench.complete("pay");
        bench
    };
    for (source, fork, status) in [
        (&open, &open, RunStatus::Completed),
        (&guarded, &open, RunStatus::Waiting),
        (&open, &guarded, RunStatus::Waiting),
    ] {
        assert_eq!(approved(source).fork(fork, &[]).0.run.status(), status);
    }
    let (mut fork, _) = approved(&guarded).fork(&guarded, &[]);
    fork.turn([yes_of_finance("w")]);
    assert!(fork.run.is_kept(fork.index("pay")));
}

#[test]
fn the_call_of_an_agent_waits_for_the_approvers_of_any_entry_that_matches() {
    let tools = json!([
        {"name": "orders.*", "approvers": {"groups": ["finance"]}},
        {"name": "orders.refund", "timeout": "1m"},
    ]);
    let mut bench = Bench::started(&agent(json!({ "tools": tools })));
    bench.reply("a.1", "", &[REFUND]);
    bench.crash();
    let refusal = bench.refusal_of(yes("a.1.1", SignalKind::Decision, &[]));
    assert!(matches!(refusal, Rejected::NotApprover { .. }), "{refusal}");
    let waiting = crate::run::view::waiting_for(&bench.run, bench.index("a.1.1"));
    assert_eq!(json!(waiting)["approvers"]["groups"], json!(["finance"]));
    assert_eq!(starts(&bench.turn([yes_of_finance("a.1.1")])).count(), 1);
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn a_slip_in_the_approvers_is_refused() {
    let refusal = |plan: Value| Plan::load(&Json::from_value(&plan)).unwrap_err()[0].to_string();
    for (approvers, wanted) in [
        (json!({}), "names nobody"),
        (json!({"groups": []}), "names nobody"),
        (json!({"group": ["a"]}), "unknown field \"group\""),
        (json!({"groups": "a"}), "must be a list"),
        (json!({"groups": ["${input.team}"]}), "invalid group"),
        (json!({"not_submitter": "yes"}), "true or false"),
        (json!(["finance"]), "must be an object"),
    ] {
        let found = refusal(guarded(&approvers));
        assert!(found.starts_with("steps[0].wait.approvers: "), "{found}");
        assert!(found.contains(wanted), "{found}");
    }
    let finance = json!({"groups": ["finance"]});
    let asks = wait(json!({"wait": {"ask": "Which?", "approvers": finance}}));
    assert!(refusal(asks).contains("is for an approval"));
    let mut linked = guarded(&finance);
    linked["steps"][1]["input"] = json!({"link": "${signals.w.url}"});
    assert!(refusal(linked).contains("no link can answer it"));
}
