//! What users see of a workflow, and what a long one costs.

use super::*;
use crate::run::view::{DrawingOptions, draw, draw_plan, event_views, summary_view};
use crate::workflow::{Call, CallResult};

#[test]
fn the_calls_of_a_workflow_follow_it() {
    let mut flow = Flow::new();
    flow.run_local(member(local("a", "greet"), "name", "hello"));
    flow.say(
        json!({"calls": [{"id": "b", "workflow": "child"}, {"id": "c", "wait": {"for": "1h"}}]}),
    );
    let secret = json!({"id": "d", "tool": "http", "input": {"headers": {"authorization": "Bearer hunter2"}}});
    flow.say_as("order.child.1", json!({"calls": [secret]}));
    let view = flow.view();
    let steps = view["execution_log"].as_array().unwrap().iter();
    let lines = Vec::from_iter(steps.map(|step| {
        format!("{} {} {}", step["id"], step["kind"], step["called_by"]).replace('"', "")
    }));
    let expected = [
        "order workflow null",
        "order:code tool null",
        "order.hello.1 tool order",
        "order.child.1 workflow order",
        "order.child.1:code tool null",
        "order.child.1.http.1 tool order.child.1",
        "order.sleep.1 wait order",
    ];
    assert_eq!(lines, expected);
    let call = &view["execution_log"][2];
    assert_eq!(
        (&call["tool_name"], &call["local"], &call["tool_input"]),
        (&json!("greet"), &json!(true), &json!({"id": "a"}))
    );
    assert_eq!(view["execution_log"][0]["parts"]["total"], 3);
    assert_eq!(view["plan"]["steps"].as_array().unwrap().len(), 1);
    let events = serde_json::to_string(&Vec::from_iter(event_views(
        &flow.bench.run,
        &flow.bench.records,
    )))
    .unwrap();
    assert!(!(events + &view.to_string()).contains("hunter2"));
}

#[test]
fn a_summary_counts_the_calls_of_a_workflow() {
    let mut flow = Flow::new();
    let counts = |run: &Run| {
        let summary = serde_json::to_value(summary_view(run, run.status(), "node")).unwrap();
        ["completed", "running"].map(|status| summary["steps"][status].as_u64().unwrap())
    };
    flow.run_local(local("a", "greet"));
    flow.run_local(local("b", "greet"));
    assert_eq!(counts(&flow.bench.run), [2, 1]);
    flow.say(json!({"end": {}}));
    assert_eq!(counts(&flow.bench.run), [2, 0]);
}

#[test]
fn a_workflow_is_drawn_as_one_row_of_its_last_calls() {
    let mut flow = Flow::new();
    let labels = |drawing| {
        let nodes = serde_json::to_value(drawing).unwrap()["nodes"]
            .as_array()
            .unwrap()
            .clone();
        Vec::from_iter(
            nodes
                .iter()
                .map(|node| node["label"].as_str().unwrap().to_owned()),
        )
    };
    assert_eq!(
        labels(draw_plan(&load(&order(json!({}))))),
        ["order", "code"]
    );
    flow.say(json!({"calls": Vec::from_iter((0..12).map(|id| local(&id.to_string(), "x")))}));
    let drawn = |under: Option<&str>| {
        let options = DrawingOptions {
            under: under.map(str::to_owned),
            is_grouped: true,
        };
        labels(draw(&flow.bench.run, &options).unwrap())
    };
    assert_eq!(drawn(None)[..4], ["order", "code", "4 calls", "x.5"]);
    assert_eq!(drawn(Some("order")).len(), 13);
}

#[test]
#[ignore = "slow"]
fn ten_thousand_calls_complete_and_are_read_in_pages() {
    let Flow { bench, .. } = Flow::new();
    let Bench {
        mut run,
        now,
        limits,
        ..
    } = bench;
    let mut say = |entry, room| {
        let (mut turn, _) = run.turn(
            [entry_input(StepIndex(1), Attempt(1), entry, room)],
            now,
            &limits,
        );
        turn.answers.remove(0)
    };
    let mut entry = Entry::default();
    for number in 0..10_000 {
        let id: Arc<str> = number.to_string().into();
        entry.calls.push(Call {
            id: id.clone(),
            step: Some("add".into()),
            ..Call::default()
        });
        let answer = say(entry, usize::MAX);
        assert_eq!(
            (answer.start.len(), answer.record.len()),
            (1, number.min(1))
        );
        let result = json!({"id": id, "attempt": 1, "ahead": true});
        let result: CallResult = serde_json::from_value(result).unwrap();
        entry = Entry {
            after: answer.after,
            results: vec![result],
            ..Entry::default()
        };
    }
    say(entry, 0);
    let (mut page, mut ends) = (
        Answer {
            more: true,
            ..Answer::default()
        },
        Vec::new(),
    );
    while page.more {
        page = say(
            Entry {
                after: page.after,
                ..Entry::default()
            },
            100_000,
        );
        assert!(page.record.len() < 1_000);
        ends.extend(page.record.iter().map(|item| item.seq.unwrap()));
    }
    assert!(ends.len() == 10_000 && ends.is_sorted());
    say(
        Entry {
            end: Some(Default::default()),
            ..Entry::default()
        },
        0,
    );
    assert_eq!(run.status(), RunStatus::Completed);
}
