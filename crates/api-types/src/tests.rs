//! The JSON that the domain writes for users is what the types here read and write.

use std::sync::Arc;

use crane_core::event::{Accepted, Labels};
use crane_core::plan::StepKind;
use crane_core::run::read::record_of;
use crane_core::run::view::{event_views, run_view, summary_view, wait_view};
use crane_core::run::{Input, Submission};
use crane_core::{Json, Limits, Plan, Run, RunId, Timestamp};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const ID: &str = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";

/// A run with a step that completed, one that failed and one that never started.
fn events() -> Vec<Value> {
    let plan = json!({"name": "three", "steps": [
        {"id": "a", "tool": "echo", "input": {"v": 12345678901234567890_u64}},
        {"id": "b", "tool": "fail", "input": {}, "depends_on": ["a"]},
        {"id": "c", "tool": "echo", "input": {"v": "${steps.b.output}"}},
    ]});
    let accepted =
        json!({"prompt": null, "plan": plan, "input": {}, "labels": {"k": "v"}, "trace_id": null});
    let error = json!({"kind": "permanent", "message": "no luck", "retryable": false});
    let all = [
        ("run_accepted", None, accepted),
        ("run_started", None, json!({})),
        ("step_started", Some("a"), json!({"input": {"v": 1}})),
        (
            "step_completed",
            Some("a"),
            json!({"output": {"v": [1.50, null]}, "duration_ms": 0.25}),
        ),
        ("step_started", Some("b"), json!({"input": {}})),
        (
            "step_failed",
            Some("b"),
            json!({"error": error, "duration_ms": 1.0}),
        ),
        (
            "run_failed",
            None,
            json!({"reason": "step_failed", "error": "b: no luck"}),
        ),
    ];
    numbered(all)
}

/// The events of a run with these types, steps and data.
fn numbered<const N: usize>(all: [(&str, Option<&str>, Value); N]) -> Vec<Value> {
    let event = |(number, (name, step, data)): (usize, (&str, Option<&str>, Value))| {
        json!({"seq": number + 1, "at": "2026-01-02T03:04:05.000006Z", "type": name, "run_id": ID,
            "step": step, "attempt": step.map(|_| 1), "round": 1, "data": data})
    };
    all.into_iter().enumerate().map(event).collect()
}

/// The domain's JSON, read into the type `T` and written again.
#[track_caller]
fn assert_same<T: Serialize + DeserializeOwned>(view: &impl Serialize) -> T {
    let json = serde_json::to_string(view).unwrap();
    let value: T = serde_json::from_str(&json).unwrap();
    assert_eq!(serde_json::to_string(&value).unwrap(), json);
    value
}

#[test]
fn runs_and_events_are_what_the_domain_writes() {
    let id: RunId = ID.parse().unwrap();
    let mut run = Run::empty(id);
    assert_same::<crate::Run>(&run_view(&run, "n1"));
    let mut records = Vec::new();
    for event in events() {
        let record = record_of(&run, &event.to_string()).unwrap();
        run.apply(&record).unwrap();
        assert_same::<crate::Run>(&run_view(&run, "n1"));
        records.push(record);
    }
    assert_same::<crate::RunSummary>(&summary_view(&run, run.status(), "n1"));
    let seen: crate::Run = assert_same(&run_view(&run, "n1"));
    assert_eq!((seen.run_id, seen.execution_log.len()), (id, 2));
    assert_eq!(seen.error.as_deref(), Some("b: no luck"));
    for view in event_views(&run, &records) {
        assert_same::<crate::Event>(&view);
    }
}

#[test]
fn open_waits_are_what_the_domain_writes() {
    let wait = json!({"ask": "Who?", "schema": {"type": "string"}});
    let plan = json!({"steps": [{"id": "w", "wait": wait}, {"id": "v", "wait": {"signal": "go"}}]});
    let accepted =
        json!({"prompt": null, "plan": plan, "input": {}, "labels": {"k": "v"}, "trace_id": null});
    let until = "2026-01-03T03:04:05.000006Z";
    let asked = json!({"kind": "ask", "text": "Who?", "until": until});
    let signal = json!({"kind": "signal", "text": "go", "until": null});
    let mut run = Run::empty(ID.parse().unwrap());
    for event in numbered([
        ("run_accepted", None, accepted),
        ("run_started", None, json!({})),
        ("step_waiting", Some("w"), asked),
        ("step_waiting", Some("v"), signal),
    ]) {
        let record = record_of(&run, &event.to_string()).unwrap();
        run.apply(&record).unwrap();
    }
    let waits = run.open_waits().map(|(step, kind)| {
        let view = wait_view(&run, step, kind).unwrap();
        assert_same::<crate::OpenWait>(&view)
    });
    let waits: Vec<crate::OpenWait> = waits.collect();
    assert_eq!(waits.len(), 2);
    assert_eq!(waits[0].expires_at, until.parse().ok());
    assert_eq!(waits[1].text.as_deref(), Some("go"));
}

#[test]
fn waits_and_groups_are_what_the_domain_writes() {
    let plan = json!({"steps": [
        {"id": "page", "for_each": [1, 2], "max_parallel": 1, "tolerate": "10%", "steps": [
            {"id": "ask", "wait": {"ask": "${item}?"}},
        ]},
        {"id": "pay", "wait": {"approval": "Pay?"}, "timeout": "3d"},
    ]});
    let plan = Arc::new(Plan::load(&Json::from_value(&plan)).unwrap());
    let accepted = Accepted {
        prompt: None,
        plan: Some(plan.source.clone()),
        input: Json::from_trusted("{}"),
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
        plan: Some(plan),
    };
    let mut run = Run::empty(ID.parse().unwrap());
    let inputs = [Input::Submit(Box::new(submission)), Input::Start];
    let (turn, _) = run.turn(inputs, Timestamp(1), &Limits::default());
    let seen: crate::Run = assert_same(&run_view(&run, "n1"));
    let [page, pay] = &seen.execution_log[..] else {
        panic!("{seen:?}");
    };
    let parts = page.parts.unwrap();
    assert_eq!(
        (page.kind, parts.total, parts.waiting),
        (StepKind::Group, 2, 1)
    );
    let waiting = pay.waiting_for.as_ref().unwrap();
    assert_eq!(
        (pay.kind, waiting.kind.as_str()),
        (StepKind::Wait, "approval")
    );
    assert_eq!(waiting.text.as_deref(), Some("Pay?"));
    assert!(waiting.until.is_some() && seen.waiting_for.is_some());
    let summary: crate::RunSummary = assert_same(&summary_view(&run, run.status(), "n1"));
    assert_eq!(summary.waiting_for, seen.waiting_for);
    for view in event_views(&run, &turn.records) {
        assert_same::<crate::Event>(&view);
    }
}
