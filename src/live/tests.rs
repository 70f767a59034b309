//! What people read about runs with groups and loops, without a terminal.

use std::collections::VecDeque;
use std::sync::Arc;

use crane_core::event::{Accepted, Labels};
use crane_core::run::{Effect, Input, Outcome, StartStep, Submission};
use crane_core::tool::ToolError;
use crane_core::{Json, Limits, Plan, RunId, Timestamp};
use serde_json::{Value, json};

use super::*;

/// A view without a terminal that keeps its lines.
fn view() -> Live {
    let mut live = Live::with(Paint::new(false), false, None);
    live.hold(true);
    live
}

/// A tool that returns its input, or fails where the input asks for that.
fn echo(start: &StartStep) -> Outcome {
    match start.input.to_value().get("fail") {
        Some(Value::Bool(true)) => Outcome::Failed(ToolError::permanent("no luck")),
        _ => Outcome::Completed(start.input.clone()),
    }
}

/// The lines that `live` shows about a run of this plan, until nothing happens any more.
fn lines(mut live: Live, plan: &Value, mut tool: impl FnMut(&StartStep) -> Outcome) -> Vec<String> {
    let plan = Arc::new(Plan::load(&Json::from_value(plan)).unwrap());
    let accepted = Accepted {
        prompt: None,
        plan: Some(plan.source.clone()),
        input: Json::from_value(&plan.input),
        labels: Labels::new(),
        request_hash: None,
        trace_id: None,
        parent_span: None,
        scheduled_at: None,
        claims: Vec::new(),
        worker_group: None,
        tenant: None,
        priority: crane_core::tenant::Priority::Normal,
    };
    let submission = Submission {
        inheritance: None,
        accepted,
        plan: Some(plan.clone()),
    };
    let id = RunId::from_time(1, [7; 10]);
    // As with a follower, the view sees the run right after each event.
    let (mut run, mut seen) = (Run::empty(id), Run::empty(id));
    let (mut now, mut alarm) = (Timestamp(1_000_000), None);
    let mut started = VecDeque::new();
    let mut inputs = vec![Input::Submit(Box::new(submission)), Input::Start];
    while !inputs.is_empty() {
        let (turn, _) = run.turn(inputs, now, &Limits::default());
        run.saved(run.seq);
        for record in &turn.records {
            let known = plan.clone();
            seen.apply_with(record, |_| Some(known)).unwrap();
            live.event(&seen, record);
        }
        for effect in turn.effects {
            match effect {
                Effect::StartStep(start) => started.push_back(start),
                Effect::SetTimer { at } => alarm = Some(at),
                Effect::MakePlan { .. }
                | Effect::AbortStep { .. }
                | Effect::Load(_)
                | Effect::OrderChild(..)
                | Effect::Gather(_)
                | Effect::Recall(..)
                | Effect::Close => {}
            }
        }
        inputs = if let Some(start) = started.pop_front() {
            vec![Input::StepReported {
                step: start.step,
                attempt: start.attempt,
                outcome: tool(&start),
                duration_us: 1_000,
            }]
        } else if let Some(at) = alarm.take() {
            now = at;
            vec![Input::TimerFired]
        } else {
            Vec::new()
        };
    }
    live.held.unwrap()
}

/// The lines that begin with the name of this step.
fn of<'l>(step: &str, lines: &'l [String]) -> Vec<&'l str> {
    let name = format!("{step}: ");
    let lines = lines.iter().filter_map(|line| line.strip_prefix(&name));
    lines.collect()
}

/// Fetches so many pages, of which the eighth fails.
fn pages(count: u32) -> Value {
    json!({"steps": [
        {"id": "page", "for_each": format!("${{range({count})}}"), "tolerate": "all", "steps": [
            {"id": "fetch", "tool": "echo", "input": {"n": "${item}", "fail": "${item == 7}"}},
            {"id": "sum", "tool": "echo", "input": {"n": "${steps.fetch.output.n}"}},
        ]},
    ]})
}

#[test]
fn a_loop_has_a_line_at_each_tenth_and_steps_inside_have_none() {
    let lines = lines(view(), &pages(200), echo);
    let page = of("page", &lines);
    assert_eq!(page.len(), 11, "{page:?}");
    assert_eq!(page[0], "running, 200 items");
    assert_eq!(page[1], "19 of 200 done, 1 failed, 9 running");
    assert!(page[9].starts_with("179 of 200 done"), "{page:?}");
    assert!(page[10].starts_with("completed in "), "{page:?}");
    assert!(
        page[10].ends_with(", 199 of 200 done, 1 failed"),
        "{page:?}"
    );
    assert_eq!(of("page.7.fetch", &lines), ["failed: no luck"]);
    // Beside these the run was accepted and has completed.
    assert_eq!(lines.len(), 14, "{lines:?}");
}

#[test]
fn steps_inside_of_loops_have_lines_when_asked_for() {
    let lines = lines(view().verbose(true), &pages(3), echo);
    assert_eq!(of("page.1.fetch", &lines).len(), 2, "{lines:?}");
    assert_eq!(of("page", &lines)[0], "running, 3 items");
}

#[test]
fn only_the_first_failures_of_a_loop_have_lines() {
    let plan = json!({"steps": [
        {"id": "page", "for_each": "${range(100)}", "tolerate": "all", "tool": "echo",
            "input": {"fail": true}},
    ]});
    let lines = lines(view(), &plan, echo);
    let failed = lines.iter().filter(|line| line.ends_with("no luck"));
    assert_eq!(failed.count(), 20);
    let last = of("page", &lines).pop().unwrap().to_owned();
    assert!(last.ends_with("0 of 100 done, 100 failed"), "{last}");
}

#[test]
fn steps_in_groups_have_lines_and_inner_loops_have_none() {
    let call = |id: &str| json!({"id": id, "tool": "echo", "input": {}});
    let plan = json!({"steps": [
        {"id": "trip", "steps": [call("hotel"), call("train")]},
        {"id": "page", "for_each": [1, 2], "steps": [
            {"id": "link", "for_each": [1, 2], "steps": [call("fetch")]},
        ]},
    ]});
    let lines = lines(view(), &plan, echo);
    for step in ["trip", "trip.hotel", "trip.train"] {
        let [running, completed] = of(step, &lines)[..] else {
            panic!("{step}: {lines:?}");
        };
        assert_eq!(running, "running");
        assert!(completed.starts_with("completed in "), "{completed}");
    }
    assert!(!lines.iter().any(|line| line.starts_with("page.")));
}

#[test]
fn a_call_that_is_repeated_has_few_lines() {
    let plan = json!({"steps": [
        {"id": "ready", "tool": "echo", "until": "output.n == 25", "every": "30s", "max_turns": 50},
    ]});
    let mut calls = 0;
    let lines = lines(view(), &plan, |_| {
        calls += 1;
        Outcome::Completed(Json::from_value(&json!({ "n": calls })))
    });
    let ready = of("ready", &lines);
    assert_eq!(ready.len(), 6, "{ready:?}");
    assert_eq!(ready[..2], ["running", "not done after 5 calls"]);
    assert!(ready[5].ends_with(", 25 calls"), "{ready:?}");
}

#[test]
fn turns_are_counted_at_the_end_of_their_loop() {
    let plan = json!({"steps": [
        {"id": "chat", "until": "output.n >= 3", "steps": [
            {"id": "think", "tool": "echo", "input": {"n": "${turn}"}},
        ]},
    ]});
    let lines = lines(view(), &plan, echo);
    let [running, completed] = of("chat", &lines)[..] else {
        panic!("{lines:?}");
    };
    assert_eq!(running, "running");
    assert!(completed.ends_with(", 3 turns"), "{completed}");
}

#[test]
fn a_question_in_a_loop_has_a_line_unless_it_is_asked_here() {
    let plan = json!({"steps": [
        {"id": "page", "for_each": [1, 2], "steps": [{"id": "ask", "wait": {"ask": "well?"}}]},
    ]});
    let asked = lines(view(), &plan, echo);
    assert_eq!(
        of("page.1.ask", &asked),
        ["waiting for an answer: well?"],
        "{asked:?}"
    );
    let mut live = view();
    live.set_asks(true);
    let lines = lines(live, &plan, echo);
    assert!(of("page.1.ask", &lines).is_empty(), "{lines:?}");
}
