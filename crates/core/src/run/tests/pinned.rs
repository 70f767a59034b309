//! What stores and clients already have, as literal values: the keys of forks, and the events and addresses of an agent.
//! A change that fails one of these tests breaks existing runs, so do not update the files beside them.

use super::agents::{FIND, MAIL, REFUND, agent, decision};
use super::waits::signal;
use super::*;
use crate::event::ChildEnd;
use crate::run::{ChildOutcome, ChildReport};

#[track_caller]
fn assert_lines(found: &[String], expected: &str) {
    let found = found.join("\n");
    assert!(found == expected.trim_end(), "found:\n{found}\n");
}

/// What a fork stores of each step of the source: its address, its key, and the key of its child run.
fn keys(source: &mut Bench, plan: &Value) -> Vec<String> {
    let (fork, _) = source.fork(plan, &[]);
    let hex = |key: Option<u128>| key.map_or("-".to_owned(), |key| format!("{key:032x}"));
    let lines = fork
        .records
        .iter()
        .filter_map(|record| match &record.event {
            Event::RunRemembered(step) => {
                let (own, child) = (hex(step.key), hex(step.child.map(|(_, key)| key)));
                let items = step.items.as_ref().map(|items| &items.digests);
                Some(format!("{} {own} {child} {items:?}", step.source_step))
            }
            _ => None,
        });
    lines.collect()
}

/// An agent that calls tools, an invented tool and a plan with another agent; a person edits one call.
fn solved() -> (Bench, Value) {
    let tools = json!(["orders.*", {"name": "mail.send", "timeout": "5s"}, {"plan": "legal"}]);
    let mut plan = agent(json!({ "tools": tools }));
    plan["plans"] = json!({"legal": agent(json!({"prompt": "${input.question}", "tools": []}))});
    let mut bench = Bench::started(&plan);
    bench.reply("a.1", "", &[FIND, MAIL, ("invented", "{}")]);
    bench.complete("a.1.1");
    bench.fail("a.1.2", ErrorKind::Permanent);
    bench.reply("a.2", "", &[REFUND, ("legal", r#"{"question":"may we?"}"#)]);
    bench.turn([decision(
        "a.2.1",
        json!({"approved": true, "input": {"id": 2}}),
    )]);
    bench.complete("a.2.1");
    bench.reply("a.2.2.a.1", "yes", &[]);
    bench.reply("a.3", "done", &[]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    (bench, plan)
}

#[test]
fn the_keys_of_calls_waits_and_child_runs() {
    let echo = |id: &str, input: Value| json!({"id": id, "tool": "echo", "input": input});
    let plan = json!({
        "plans": {"inner": {"steps": [echo("x", json!({}))]}},
        "steps": [
            echo("call", json!({"b": 1, "a": [2]})),
            echo("large", json!({"text": "x".repeat(70_000)})),
            {"id": "sleep", "wait": "1s"},
            {"id": "paid", "wait": {"signal": "paid"}},
            {"id": "page", "for_each": ["p"], "steps": [
                echo("fetch", json!({"url": "${item}"})),
                {"id": "ok", "wait": {"approval": "Send ${item}?"}},
            ]},
            {"id": "sub", "plan": "inner"},
            {"id": "child", "plan": "inner", "child_runs": true},
            {"id": "each", "for_each": [1], "child_runs": true, "steps": [echo("y", json!({"n": "${item}"}))]},
        ],
    });
    let mut bench = Bench::started(&plan);
    for call in ["call", "large", "page.0.fetch", "sub.x"] {
        bench.complete(call);
    }
    bench.turn([
        signal("paid", json!(1)),
        decision("page.0.ok", json!({"approved": true})),
    ]);
    for child in ["child", "each.0"] {
        let outcome = ChildOutcome {
            approvers: None,
            miss: None,
            end: ChildEnd {
                is_done: true,
                ..ChildEnd::default()
            },
            result: Ok(Json::from_trusted("[1]")),
            detail: None,
        };
        let report = ChildReport::Ended(Box::new(outcome));
        bench.turn([Input::ChildReported(
            bench.index(child),
            bench.run.seq,
            report,
        )]);
    }
    bench.wait(Duration::from_secs(1));
    bench.turn([Input::TimerFired]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_lines(&keys(&mut bench, &plan), include_str!("pinned/keys.txt"));
}

#[test]
fn the_keys_of_the_steps_of_an_agent() {
    let (mut bench, plan) = solved();
    assert_lines(
        &keys(&mut bench, &plan),
        include_str!("pinned/agent_keys.txt"),
    );
}

#[test]
fn the_events_and_addresses_of_an_agent() {
    let (bench, _) = solved();
    let events = event_views(&bench.run, &bench.records).zip(&bench.records);
    let line = |(view, record): (_, &Record)| {
        let shown = json!(view);
        let index = record.step.map(|(step, attempt)| (step.0, attempt.0));
        format!(
            "{} {} {index:?} {}",
            record.event.name(),
            shown["step"],
            shown["data"]
        )
    };
    let lines: Vec<String> = events.skip(1).map(line).collect();
    assert_lines(&lines, include_str!("pinned/agent_events.txt"));
    for step in (0..bench.run.steps.len()).map(StepIndex::from_position) {
        assert_eq!(bench.index(bench.run.address(step).unwrap().as_str()), step);
    }
}

#[test]
fn the_members_of_views_and_their_order() {
    use crate::run::view::{any_step_view, outline_view, run_view, summary_view};
    let (bench, _) = solved();
    let run = &bench.run;
    let lines = [
        serde_json::to_string(&run_view(run, "n")),
        serde_json::to_string(&summary_view(run, run.status(), "n")),
        serde_json::to_string(&outline_view(run, "n")),
        serde_json::to_string(&any_step_view(run, bench.index("a.1"))),
    ];
    let compact = serde_json::to_string(&run_view(run, "n").compact());
    assert_eq!(compact.as_ref().unwrap(), lines[0].as_ref().unwrap());
    let mut lines = lines.map(Result::unwrap);
    // Clients that were written for the file do not know this member of failed steps.
    for kind in ["permanent", "invalid_input"] {
        let member = format!(r#","error_kind":"{kind}""#);
        assert!(lines[2].contains(&member), "{member}");
        lines[2] = lines[2].replace(&member, "");
    }
    // Nor the preview in a summary.
    let preview = r#""preview":{"result":"text: done"},"#;
    assert!(lines[1].contains(preview), "{}", lines[1]);
    lines[1] = lines[1].replace(preview, "");
    assert_lines(&lines, include_str!("pinned/views.txt"));
}
