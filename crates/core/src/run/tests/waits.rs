//! Waits for a time, a signal and a person: early, late, twice, and not at all.

use super::*;
use crate::event::WaitKind;
use crate::run::view::wait_view;
use crate::run::{OpenWaits, Rest, Signal, SignalKind, SignalTo};

pub(super) fn signal(to: &str, data: Value) -> Input {
    signal_of(SignalTo::Name(to.into()), data, None)
}

pub(super) fn answer(step: &str, data: Value) -> Input {
    signal_of(SignalTo::Step(crate::ids::Address::new(step)), data, None)
}

pub(super) fn signal_of(to: SignalTo, data: Value, key: Option<u128>) -> Input {
    signal_as(SignalKind::Any, to, data, key)
}

fn signal_as(kind: SignalKind, to: SignalTo, data: Value, key: Option<u128>) -> Input {
    Input::Signal(Box::new(Signal {
        to,
        data: Json::from_value(&data),
        by: Some("anna".into()),
        key,
        kind,
        sender: Default::default(),
    }))
}

/// A plan of a step `w` with these fields, and one behind it that gets its output.
pub(super) fn wait(fields: Value) -> Value {
    let mut step = json!({"id": "w"});
    for (key, value) in fields.as_object().unwrap() {
        step[key] = value.clone();
    }
    json!({"steps": [step, {"id": "after", "tool": "echo", "input": {"got": "${steps.w.output}"}}]})
}

/// What the step behind the wait gets.
#[track_caller]
pub(super) fn got(turn: &Turn) -> Value {
    starts(turn).next().unwrap().input.to_value()["got"].clone()
}

#[test]
fn a_time_is_waited_for_without_an_actor() {
    for time in [
        json!("3d"),
        json!("${input.days}d"),
        json!({"until": "1970-01-04T00:00:01Z"}),
    ] {
        let mut plan = wait(json!({ "wait": time }));
        plan["input"] = json!({"days": 3});
        let mut bench = Bench::started(&plan);
        assert_eq!(bench.run.status(), RunStatus::Waiting);
        let Rest::Until(until) = bench.run.rest() else {
            panic!("{:?}", bench.run.rest());
        };
        assert_eq!(until.since(bench.now), Duration::from_secs(3 * 24 * 3600));
        bench.now = until;
        let turn = bench.turn([Input::TimerFired]);
        assert_eq!(got(&turn), Value::Null);
    }
}

#[test]
fn a_signal_ends_one_wait_and_may_come_before_it() {
    let plan = json!({"steps": [
        {"id": "first", "wait": {"signal": "paid"}},
        {"id": "second", "wait": {"signal": "paid"}, "depends_on": ["first"]},
        {"id": "after", "tool": "echo", "input": {"got": ["${steps.first.output}", "${steps.second.output}"]}},
    ]});
    let mut bench = Bench::empty();
    bench.turn([submit_plan(&load(&plan))]);
    bench.turn([signal("paid", json!(1))]);
    bench.turn([Input::Start]);
    bench.assert_steps(&[
        ("first", StepStatus::Completed),
        ("second", StepStatus::Waiting),
    ]);
    assert_eq!(bench.run.rest(), Rest::UntilTold);
    // Also after a crash.
    bench.crash();
    let turn = bench.turn([signal("paid", json!(2))]);
    assert_eq!(got(&turn), json!([1, 2]));
}

#[test]
fn a_repeated_request_counts_once() {
    let mut bench = Bench::started(&wait(json!({"wait": {"signal": "paid"}})));
    let again = || signal_of(SignalTo::Name("paid".into()), json!(1), Some(7));
    bench.turn([again()]);
    let turn = bench.turn([again()]);
    assert_eq!(turn.records, []);
}

#[test]
fn an_approval_has_an_output_and_a_rejection_fails() {
    let plan = wait(json!({"wait": {"approval": "Pay ${input.sum}?"}}));
    let plan = {
        let mut plan = plan;
        plan["input"] = json!({"sum": 80});
        plan
    };
    let mut bench = Bench::started(&plan);
    let step = bench.index("w");
    assert_eq!(
        bench.run.step(step).unwrap().question.as_deref(),
        Some("Pay 80?")
    );
    let turn = bench.turn([answer("w", json!({"approved": true, "comment": "fine"}))]);
    let output = got(&turn);
    assert_eq!(
        (&output["approved"], &output["by"]),
        (&json!(true), &json!("anna"))
    );
    // The same answer again changes nothing, another one is refused.
    let turn = bench.turn([answer("w", json!({"comment": "fine", "approved": true}))]);
    assert_eq!(turn.records, []);
    let (_, answers) = bench.try_turn([answer("w", json!({"approved": false}))]);
    assert!(matches!(&answers[0], Err(Rejected::Answered { by: Some(by), .. }) if &**by == "anna"));

    let mut bench = Bench::started(&plan);
    bench.turn([signal(
        "w",
        json!({"approved": false, "comment": "too much"}),
    )]);
    assert_eq!(bench.error(), "w: rejected by anna: too much");
    // A retry asks again.
    bench.turn([Input::Retry(Box::default())]);
    assert_eq!(bench.run.status(), RunStatus::Waiting);
    bench.turn([answer("w", json!({"approved": true}))]);
    let same = json!({"approved": true, "comment": null});
    assert_eq!(bench.turn([answer("w", same)]).records, []);
    bench.assert_steps(&[("after", StepStatus::Running)]);
}

#[test]
fn when_the_time_is_over_the_default_counts_or_the_step_fails() {
    let mut bench = Bench::started(&wait(
        json!({"wait": {"signal": "x", "default": null}, "timeout": "1h"}),
    ));
    bench.wait(Duration::from_secs(3600));
    // Both at the same instant: the person wins.
    let turn = bench.turn([Input::TimerFired, signal("x", json!({}))]);
    assert_eq!(got(&turn), json!({}));

    let mut bench = Bench::started(&wait(
        json!({"wait": {"ask": "x?", "default": "no answer"}, "timeout": "1h"}),
    ));
    bench.wait(Duration::from_secs(3600));
    let turn = bench.turn([Input::TimerFired]);
    assert_eq!(got(&turn), json!("no answer"));

    let mut bench = Bench::started(&wait(json!({"wait": {"ask": "x?"}, "timeout": "1h"})));
    bench.wait(Duration::from_secs(3600));
    bench.turn([Input::TimerFired]);
    assert!(
        bench.error().starts_with("w: nobody answered within"),
        "{}",
        bench.error()
    );
}

#[test]
fn an_early_answer_to_a_question_is_taken_once() {
    let plan = json!({"steps": [
        {"id": "first", "tool": "echo"},
        {"id": "w", "wait": {"ask": "well?"}, "depends_on": ["first"]},
    ]});
    for send in [signal, answer] {
        let mut bench = Bench::started(&plan);
        bench.turn([send("w", json!({"a": 1, "b": 2}))]);
        // The same again changes nothing, another one is refused with the name of the first.
        let again = bench.turn([send("w", json!({"b": 2, "a": 1}))]);
        assert_eq!(again.records, []);
        let (_, answers) = bench.try_turn([send("w", json!("no"))]);
        let (step, by, at) = ("w".to_owned(), Some("anna".into()), bench.now);
        assert_eq!(answers[0], Err(Rejected::Answered { step, by, at }));
        bench.complete("first");
        let result = bench.run.result.as_ref().unwrap().to_value();
        assert_eq!(result, json!({"a": 1, "b": 2}));
        assert_eq!(bench.read_back(), bench.run);
    }
}

#[test]
fn an_early_answer_needs_a_question_that_is_the_only_one() {
    let ask = || json!([{"id": "w", "wait": {"approval": "Pay?"}}]);
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "first", "tool": "echo"},
        {"id": "one", "depends_on": ["first"], "steps": ask()},
    ]}));
    let yes = || json!({"approved": true});
    let step = || SignalTo::Step(crate::ids::Address::new("one.w"));
    let (_, answers) = bench.try_turn([signal_as(SignalKind::Data, step(), yes(), None)]);
    assert_eq!(answers[0], Err(Rejected::MayNotApprove("w".to_owned())));
    bench.turn([signal_as(SignalKind::Decision, step(), yes(), None)]);
    bench.complete("first");
    assert_eq!(bench.run.status(), RunStatus::Completed);

    let mut bench = Bench::started(&json!({"steps": [
        {"id": "first", "tool": "echo"},
        {"id": "one", "depends_on": ["first"], "steps": ask()},
        {"id": "each", "depends_on": ["one"], "for_each": [1], "steps": ask()},
        {"id": "paid", "depends_on": ["first"], "wait": {"signal": "paid"}},
    ]}));
    for early in ["one.w", "each.0.w", "paid"] {
        let (_, answers) = bench.try_turn([answer(early, yes())]);
        assert_eq!(answers[0], Err(Rejected::NotAsked(early.to_owned())));
    }
    let names = |names: [&str; 2]| Err(Rejected::SeveralWait(names.map(str::to_owned).into()));
    let (_, answers) = bench.try_turn([signal("w", yes())]);
    assert_eq!(answers[0], names(["one.w", "each.*.w"]));
    bench.complete("first");
    // One of them is open, and then none.
    bench.turn([signal("w", yes())]);
    bench.turn([signal("w", yes())]);
    let (_, answers) = bench.try_turn([signal("w", yes())]);
    assert_eq!(answers[0], names(["one.w", "each.0.w"]));
}

#[test]
fn several_waits_of_one_name_are_told_apart_by_their_address() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": [1, 2], "steps": [{"id": "w", "wait": {"ask": "${item}?"}}]},
    ]}));
    let (_, answers) = bench.try_turn([signal("w", json!(0))]);
    assert_eq!(
        answers[0],
        Err(Rejected::SeveralWait(vec![
            "each.0.w".into(),
            "each.1.w".into()
        ]))
    );
    bench.turn([answer("each.1.w", json!("b"))]);
    bench.turn([signal("w", json!("a"))]);
    assert_eq!(
        bench.run.result.as_ref().unwrap().to_value(),
        json!(["a", "b"])
    );
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn unknown_names_are_refused_with_the_known_ones() {
    let mut bench = Bench::started(&wait(json!({"wait": {"signal": "paid"}})));
    for input in [
        signal("pait", json!(1)),
        answer("after", json!(1)),
        answer("x.y", json!(1)),
    ] {
        let (turn, answers) = bench.try_turn([input]);
        let message = answers[0].clone().unwrap_err().to_string();
        assert!(
            message.contains("nothing waits for") && turn.records.is_empty(),
            "{message}"
        );
    }
    bench.turn([Input::Cancel]);
    let (_, answers) = bench.try_turn([signal("paid", json!(1))]);
    assert!(matches!(&answers[0], Err(Rejected::WrongStatus { .. })));
}

#[test]
fn a_repeated_answer_gets_the_same_response_after_the_end() {
    let mut bench = Bench::started(&json!({"steps": [{"id": "w", "wait": {"ask": "well?"}}]}));
    let keyed = || signal_of(SignalTo::Name("w".into()), json!("yes"), Some(7));
    bench.turn([keyed()]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    for again in [keyed(), answer("w", json!("yes"))] {
        assert_eq!(bench.turn([again]).records, []);
    }
    let (_, answers) = bench.try_turn([answer("w", json!("no"))]);
    assert!(matches!(&answers[0], Err(Rejected::Answered { by: Some(by), .. }) if &**by == "anna"));
}

#[test]
fn a_signal_ends_only_waits_of_its_kind() {
    let plan = json!({"steps": [
        {"id": "q", "wait": {"ask": "well?"}},
        {"id": "first", "wait": {"signal": "go"}},
        {"id": "pay", "wait": {"approval": "pay?"}, "depends_on": ["first"]},
    ]});
    let mut bench = Bench::started(&plan);
    let yes = || json!({"approved": true});
    let step = |step: &str| SignalTo::Step(crate::ids::Address::new(step));
    let mut refused = |kind, to| {
        let (_, answers) = bench.try_turn([signal_as(kind, to, yes(), None)]);
        answers[0].clone().unwrap_err()
    };
    let early = refused(SignalKind::Data, SignalTo::Name("pay".into()));
    assert_eq!(early, Rejected::MayNotApprove("pay".to_owned()));
    let question = refused(SignalKind::Decision, step("q"));
    assert_eq!(question, Rejected::NoApproval("q".to_owned()));
    bench.turn([signal_as(
        SignalKind::Data,
        SignalTo::Name("go".into()),
        yes(),
        None,
    )]);
    let (_, answers) = bench.try_turn([signal_as(SignalKind::Data, step("pay"), yes(), None)]);
    assert_eq!(answers[0], Err(Rejected::MayNotApprove("pay".to_owned())));
    bench.turn([signal_as(SignalKind::Decision, step("pay"), yes(), None)]);
    bench.assert_steps(&[("pay", StepStatus::Completed), ("q", StepStatus::Waiting)]);
}

#[test]
fn a_signal_is_refused_when_the_run_has_no_room_for_it() {
    let limits = Limits {
        payload_bytes: 1_000,
        run_bytes: 2_000,
        ..Limits::default()
    };
    let mut bench = Bench::limited(limits);
    bench.start(&json!({"steps": [
        {"id": "first", "tool": "echo"},
        {"id": "w", "wait": {"signal": "paid"}, "depends_on": ["first"]},
    ]}));
    let (_, answers) = bench.try_turn([signal("paid", json!("x".repeat(1_001)))]);
    assert!(
        matches!(&answers[0], Err(Rejected::TooLarge(_))),
        "{answers:?}"
    );
    let large = || signal("paid", json!("x".repeat(900)));
    let (_, answers) = bench.try_turn([large(), large(), large()]);
    assert_eq!(answers[0], Ok(()));
    assert!(
        matches!(&answers[2], Err(Rejected::TooLarge(_))),
        "{answers:?}"
    );
}

#[test]
fn a_reminder_each_week_until_somebody_pays() {
    let plan = json!({"steps": [{
        "id": "payment", "until": "output is not none", "max_turns": 3,
        "steps": [
            {"id": "remind", "tool": "echo", "when": "turn > 1", "input": {"text": "Reminder ${turn - 1}"}},
            {"id": "answer", "depends_on": ["remind"], "wait": {"signal": "paid", "default": null}, "timeout": "7d"},
        ],
    }]});
    let mut bench = Bench::empty();
    let turn = bench.start(&plan);
    let mut reminders = 0;
    let begun = bench.now;
    bench.finish_with(&turn, |_| {
        reminders += 1;
        ok(&json!(1))
    });
    assert_eq!(bench.error(), "payment: not done after 3 turns");
    assert_eq!(
        (reminders, bench.now.since(begun)),
        (2, Duration::from_secs(21 * 24 * 3600))
    );
}

#[test]
fn open_waits_are_counted_by_kind_until_somebody_ends_them() {
    let plan = json!({"steps": [
        {"id": "each", "for_each": [1, 2], "steps": [{"id": "w", "wait": {"ask": "${item}?"}}]},
        {"id": "pay", "wait": {"approval": "Pay?"}, "timeout": "1d"},
        {"id": "paid", "wait": {"signal": "paid", "schema": {"type": "object"}}},
        {"id": "pause", "wait": "1h"},
        {"id": "call", "tool": "echo"},
    ]});
    let mut bench = Bench::started(&plan);
    let since = bench.now;
    let open = |kind, count| OpenWaits { kind, count, since };
    let expected = [
        open(WaitKind::Signal, 1),
        open(WaitKind::Approval, 1),
        open(WaitKind::Ask, 2),
    ];
    assert_eq!(*bench.run.count_waits(), expected);

    let views = bench.run.open_waits();
    let views = views.map(|(step, kind)| json!(wait_view(&bench.run, step, kind)));
    let views: Vec<Value> = views.collect();
    assert_eq!(views.len(), 4);
    let until = since.after(Duration::from_secs(24 * 3600));
    let pay = json!({
        "run_id": bench.run.id, "step": "pay", "kind": "approval", "text": "Pay?", "schema": null,
        "since": since, "expires_at": until, "labels": {},
    });
    assert_eq!(views[0], pay);
    assert_eq!(views[1]["schema"], json!({"type": "object"}));
    assert_eq!(
        (&views[2]["step"], &views[2]["text"]),
        (&json!("each.0.w"), &json!("1?"))
    );

    bench.wait(Duration::from_secs(60));
    bench.turn([answer("each.0.w", json!("a")), signal("paid", json!({}))]);
    let expected = [open(WaitKind::Approval, 1), open(WaitKind::Ask, 1)];
    assert_eq!(*bench.run.count_waits(), expected);
    bench.turn([Input::Cancel]);
    assert!(bench.run.count_waits().is_empty());
}

#[test]
fn sums_of_open_waits_have_the_oldest_time() {
    let open = |kind, count, since| OpenWaits {
        kind,
        count,
        since: Timestamp(since),
    };
    let all = [
        open(WaitKind::Ask, 1, 5),
        open(WaitKind::Signal, 2, 9),
        open(WaitKind::Ask, 3, 4),
    ];
    let sums = [open(WaitKind::Signal, 2, 9), open(WaitKind::Ask, 4, 4)];
    assert_eq!(OpenWaits::sum(all), sums);
}
