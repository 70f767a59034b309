//! Links under which a run is answered: where an input has them, and which wait they end.

use super::*;
use crate::ids::Address;
use crate::run::view::link_view;
use crate::run::{LinkPlace, LinkRef, LinkTarget, Signal, SignalTo};

/// What the links lead to that the steps of a turn are given, in order.
fn places(turn: &Turn) -> Vec<String> {
    let links = starts(turn).flat_map(|start| {
        let place = move |link: &LinkRef| link.place(&start.input).unwrap().to_string();
        start.links.iter().map(place)
    });
    links.collect()
}

/// An answer through a link; `shown` is the step with the attempt in which it has asked.
fn through(place: &str, shown: Option<(&str, u32)>, data: Value) -> Input {
    let link = LinkTarget {
        place: LinkPlace::read(place).unwrap(),
        step: shown.map(|(step, _)| Address::new(step)),
        attempt: shown.map(|(_, attempt)| Attempt(attempt)),
    };
    Input::Signal(Box::new(Signal {
        to: SignalTo::Link(Box::new(link)),
        data: Json::from_value(&data),
        by: Some("link".into()),
        key: None,
        kind: crate::run::SignalKind::Any,
        sender: Default::default(),
    }))
}

#[track_caller]
fn refused(bench: &mut Bench, input: Input) -> Rejected {
    let (turn, mut answers) = bench.try_turn([input]);
    assert_eq!(turn.records, []);
    answers.remove(0).unwrap_err()
}

#[test]
fn the_input_of_a_call_names_what_its_links_lead_to() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "tell", "tool": "echo", "input": {
            "é": "Pay? ${signals.w.url}. ${signals.paid.url}${signals.w.url}", "url": "${signals.paid.url}",
        }},
        {"id": "w", "wait": {"approval": "Pay?"}, "depends_on": ["tell"]},
        {"id": "p", "wait": {"signal": "paid"}, "depends_on": ["tell"]},
    ]}));
    assert_eq!(places(&turn), ["w", "paid", "w", "paid"]);
    let input = starts(&turn).next().unwrap().input.to_value();
    assert_eq!(input["url"], "answer://paid");
    assert_eq!(input["é"], "Pay? answer://w. answer://paidanswer://w");
}

#[test]
fn a_link_names_its_item_and_no_turn() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "chat", "until": "turn == 2", "steps": [
            {"id": "page", "for_each": [1, 2], "steps": [
                {"id": "tell", "tool": "echo", "input": {"a": "${signals.w.url}", "b": "${signals.all.url}"}},
                {"id": "w", "wait": {"ask": "well?"}, "depends_on": ["tell"]},
            ]},
        ]},
        {"id": "all", "wait": {"ask": "all well?"}},
    ]}));
    // The other one is not asked in an item.
    let wanted = ["w@chat.*.page.0", "all", "w@chat.*.page.1", "all"];
    assert_eq!(places(&turn), wanted);
}

#[test]
fn only_expressions_of_the_plan_make_links() {
    let mut plan = json!({"steps": [
        {"id": "a", "tool": "echo", "input": {"x": "${input.x} ${signals.w.url}", "y": "answer://w"}},
        {"id": "b", "tool": "echo", "input": {"x": "${steps.a.output}", "y": "${signals.w.url}"}},
        {"id": "m", "tool": "llm", "input": {"prompt": "${signals.w.url}"}},
        {"id": "w", "wait": {"ask": "well?"}},
    ]});
    plan["input"] = json!({"x": "answer://w"});
    let mut bench = Bench::empty();
    let turn = bench.start(&plan);
    assert_eq!(places(&turn), ["w"]);
    let link = &starts(&turn).next().unwrap().links[0];
    assert_eq!(link.0.start, r#"{"x":"answer://w "#.len());
    let report = bench.report("a", ok(&json!("answer://w")));
    let turn = bench.turn([report]);
    assert_eq!(places(&turn), ["w"]);
}

#[test]
fn a_plan_that_is_carried_out_gets_links_in_its_input() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({
        "plans": {"notify": {
            "input": {"url": "", "text": ""},
            "steps": [{"id": "send", "tool": "echo", "input": {"a": "${input.text}: ${input.url}"}}],
        }},
        "steps": [
            {"id": "n", "plan": "notify", "input": {"url": "${signals.w.url}", "text": "answer://w"}},
            {"id": "w", "wait": {"ask": "well?"}},
        ],
    }));
    assert_eq!(places(&turn), ["w"]);
    assert_eq!(
        starts(&turn).next().unwrap().links[0].0.start,
        r#"{"a":"answer://w: "#.len()
    );
}

#[test]
fn a_signal_through_the_link_of_an_item_is_kept_for_that_item() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": [1, 2], "steps": [
            {"id": "call", "tool": "echo"},
            {"id": "w", "wait": {"signal": "paid"}, "depends_on": ["call"]},
        ]},
    ]}));
    bench.turn([through("paid@each.1", None, json!("b"))]);
    bench.complete("each.0.call");
    bench.assert_steps(&[("each.0.w", StepStatus::Waiting)]);
    // Also after a crash.
    bench.crash();
    let call = bench.report("each.1.call", ok(&json!(1)));
    bench.turn([call]);
    bench.assert_steps(&[
        ("each.0.w", StepStatus::Waiting),
        ("each.1.w", StepStatus::Completed),
    ]);
    bench.turn([through("paid@each.0", None, json!("a"))]);
    let result = bench.run.result.as_ref().unwrap().to_value();
    assert_eq!(result, json!(["a", "b"]));
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn a_second_click_never_answers_the_next_turn() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "chat", "until": "output == 'stop'", "steps": [{"id": "w", "wait": {"ask": "well?"}}]},
        {"id": "other", "wait": {"ask": "and you?"}},
    ]}));
    let click = |data: &str| through("w", Some(("chat.1.w", 1)), json!(data));
    bench.turn([click("go")]);
    bench.assert_steps(&[("chat.2.w", StepStatus::Waiting)]);
    let again = bench.turn([click("go")]);
    assert_eq!(again.records, []);
    let error = refused(&mut bench, click("stop"));
    assert!(
        matches!(&error, Rejected::Answered { by: Some(by), .. } if &**by == "link"),
        "{error:?}"
    );
    // A link leads to its own question alone.
    for step in ["other", "chat", "chat.3.w"] {
        let error = refused(&mut bench, through("w", Some((step, 1)), json!("stop")));
        let known = vec!["chat.2.w".to_owned()];
        let name = step.to_owned();
        assert_eq!(error, Rejected::NoSuchWait { name, known });
    }
    // The link itself answers what is open now.
    bench.turn([through("w", None, json!("stop"))]);
    bench.assert_steps(&[("chat", StepStatus::Completed)]);
}

#[test]
fn a_page_of_an_earlier_round_answers_nothing() {
    let plan = json!({"steps": [{"id": "w", "wait": {"approval": "Pay?"}}]});
    let mut bench = Bench::started(&plan);
    let click =
        |attempt, approved| through("w", Some(("w", attempt)), json!({"approved": approved}));
    bench.turn([click(1, false)]);
    assert_eq!(bench.error(), "w: rejected by link");
    bench.turn([Input::Retry(Box::default())]);
    let error = refused(&mut bench, click(1, true));
    assert_eq!(error, Rejected::WaitIsOver("w".to_owned()));
    bench.turn([click(2, true)]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn the_first_answer_counts_also_while_nothing_can_follow() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "w", "wait": {"approval": "Pay?"}, "timeout": "1h"},
        {"id": "s", "wait": {"signal": "paid"}},
        {"id": "t", "wait": {"signal": "paid"}, "depends_on": ["s"]},
    ]}));
    // The run has no slot.
    let slots = std::mem::replace(&mut bench.limits.parallel_steps, 0);
    let approve = |approved: bool| through("w", None, json!({"approved": approved}));
    bench.turn([approve(true)]);
    bench.assert_steps(&[("w", StepStatus::Waiting)]);
    assert_eq!(bench.turn([approve(true)]).records, []);
    let error = refused(&mut bench, approve(false));
    assert!(matches!(error, Rejected::Answered { .. }), "{error:?}");
    let view = link_view(&bench.run, &LinkPlace::read("w").unwrap()).unwrap();
    assert_eq!((view.open.len(), view.last.is_some()), (0, true));
    // Of signals each counts.
    bench.turn([through("paid", None, json!(1))]);
    bench.turn([through("paid", None, json!(2))]);
    // It still has none when the time to answer is over.
    bench.wait(Duration::from_secs(3600));
    bench.turn([Input::TimerFired]);
    bench.assert_steps(&[("w", StepStatus::Completed)]);
    bench.limits.parallel_steps = slots;
    bench.turn([Input::TimerFired]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(bench.run.result.as_ref().unwrap().to_value(), json!(2));
}

#[test]
fn a_page_shows_what_is_open_and_what_was_answered() {
    let place = LinkPlace::read("w").unwrap();
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": ["a", "b"], "steps": [
            {"id": "w", "wait": {"approval": "${item}?"}},
        ]},
    ]}));
    let view = link_view(&bench.run, &place).unwrap();
    let texts: Vec<_> = view.open.iter().map(|wait| wait.text.as_deref()).collect();
    assert_eq!(texts, [Some("a?"), Some("b?")]);
    assert_eq!(view.last, None);
    let error = refused(&mut bench, through("w", None, json!({"approved": true})));
    assert!(matches!(error, Rejected::SeveralWait(steps) if steps.len() == 2));
    let item = LinkPlace::read("w@each.1").unwrap();
    bench.turn([through("w@each.1", None, json!({"approved": true}))]);
    let view = link_view(&bench.run, &item).unwrap();
    assert_eq!(view.open, []);
    let last = view.last.unwrap();
    assert_eq!(
        (last.by.as_deref(), last.approved),
        (Some("link"), Some(true))
    );
    assert_eq!(last.answered_at, Some(bench.now));
    // What goes from node to node is what arrives.
    let view = link_view(&bench.run, &place).unwrap();
    let text = serde_json::to_string(&view).unwrap();
    assert_eq!(
        serde_json::from_str::<crate::run::view::LinkView>(&text).unwrap(),
        view
    );
    let nothing = LinkPlace::read("x").unwrap();
    assert_eq!(link_view(&bench.run, &nothing), None);
}

#[test]
fn a_link_answers_only_the_nearest_question_of_its_id() {
    let tell = json!({"id": "tell", "tool": "echo", "input": {"url": "${signals.w.url}"}});
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({
        "plans": {"sign": {"steps": [tell, {"id": "w", "wait": {"approval": "Pay?"}}]}},
        "steps": [
            tell,
            {"id": "w", "wait": {"ask": "Why?"}},
            {"id": "boss", "plan": "sign"},
            {"id": "board", "plan": "sign"},
        ],
    }));
    assert_eq!(places(&turn), ["w@w", "w@boss.w", "w@board.w"]);
    let yes = || json!({"approved": true});
    bench.turn([through("w@w", None, json!("broken"))]);
    refused(&mut bench, through("w@w", None, yes()));
    refused(&mut bench, through("w@boss.w", Some(("board.w", 1)), yes()));
    bench.turn([through("w@boss.w", None, yes())]);
    bench.assert_steps(&[
        ("boss.w", StepStatus::Completed),
        ("board.w", StepStatus::Waiting),
    ]);
}

#[test]
fn the_link_of_an_item_does_not_overtake_what_came_before() {
    let mut bench = Bench::started(&json!({"steps": [{"id": "each", "for_each": [1], "steps": [
        {"id": "call", "tool": "echo"},
        {"id": "w", "wait": {"ask": "well?"}, "depends_on": ["call"]},
        {"id": "s", "wait": {"signal": "paid"}, "depends_on": ["call"]},
    ]}]}));
    bench.turn([
        through("w", None, json!("no")),
        through("paid", None, json!("first")),
    ]);
    let error = refused(&mut bench, through("w@each.0", None, json!("yes")));
    assert!(matches!(error, Rejected::Answered { .. }), "{error:?}");
    bench.turn([through("paid@each.0", None, json!("second"))]);
    bench.complete("each.0.call");
    assert_eq!(growth::result(&bench), json!(["first"]));
}

#[test]
fn an_early_signal_is_checked_by_the_wait_that_is_yet_to_come() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "a", "wait": {"signal": "s", "schema": {"type": "integer"}}},
        {"id": "call", "tool": "echo"},
        {"id": "b", "wait": {"signal": "s", "schema": {"type": "string"}}, "depends_on": ["call"]},
    ]}));
    bench.turn([through("s", None, json!(1))]);
    let waits = bench.run.asked(&SignalTo::Name("s".into()));
    let schemas: Vec<_> = waits.iter().map(|wait| wait.schema.clone()).collect();
    assert_eq!(schemas, [Some(json!({"type": "string"}))]);
}

#[test]
fn a_long_comment_is_cut_off_in_the_error_of_a_rejection() {
    let mut bench = Bench::started(&json!({"steps": [{"id": "w", "wait": {"approval": "Pay?"}}]}));
    bench.turn([through(
        "w",
        None,
        json!({"approved": false, "comment": "x".repeat(100_000)}),
    )]);
    assert!(bench.error().starts_with("w: rejected by link: xxx") && bench.run.bytes() < 10_000);
}
