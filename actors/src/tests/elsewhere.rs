//! Attempts that continue outside the node until somebody reports on them.

use std::time::Duration;

use crane_core::RunStatus;
use crane_core::tool::{ErrorKind, ToolError};
use serde_json::{Value, json};

use super::{Node, request};
use crate::mail::submit::Request;
use crate::ports::tool::Origin;
use crate::runtime::ChangeError;

const TOOK: Duration = Duration::from_secs(2);

fn plan() -> Value {
    json!({ "steps": [
        { "id": "a", "tool": "elsewhere", "input": {}, "timeout": "1m", "delivery": "at_most_once" },
        { "id": "b", "tool": "echo", "input": { "v": "${steps.a.output}" } },
    ] })
}

/// Waits until the tool has given an attempt away and the run knows it.
async fn taken(node: &Node, run: crane_core::RunId) -> Origin {
    node.wait_for(run, |event| event.name() == "step_taken")
        .await;
    node.world.taken.lock().unwrap().last().cloned().unwrap()
}

#[tokio::test]
async fn a_report_ends_the_attempt_and_counts_once() {
    let node = Node::start().await;
    let run = node.submit(plan()).await;
    let attempt = taken(&node, run).await;
    let report = || node.runtime.report(&attempt, Ok(json!(7)), TOOK);
    report().await.unwrap();
    let again = report().await.unwrap_err();
    assert!(matches!(again, ChangeError::Rejected(_)), "{again}");
    let run = node.ended(run).await;
    assert_eq!(run.result.unwrap().to_value(), json!({ "v": 7 }));
    assert_eq!(run.steps[0].duration_us, 2_000_000);
}

#[tokio::test]
async fn an_attempt_elsewhere_outlives_its_node() {
    let node = Node::start().await;
    let run = node.submit(plan()).await;
    let attempt = taken(&node, run).await;
    let node = node.crash().await;
    let report = node.runtime.report(&attempt, Ok(json!(7)), TOOK);
    report.await.unwrap();
    let run = node.ended(run).await;
    assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
    assert_eq!(node.world.taken.lock().unwrap().len(), 1, "it ran once");
}

#[tokio::test(start_paused = true)]
async fn an_attempt_without_a_report_ends_with_its_timeout() {
    let node = Node::start().await;
    let run = node.submit(plan()).await;
    let attempt = taken(&node, run).await;
    let node = node.crash().await;
    let begun = tokio::time::Instant::now();
    let run = node.ended(run).await;
    assert!(begun.elapsed() < Duration::from_secs(62));
    let error = run.steps[0].error.clone().unwrap();
    assert_eq!(error.kind, ErrorKind::OutcomeUnknown, "{error}");
    let late = Err(ToolError::transient("late"));
    assert!(node.runtime.report(&attempt, late, TOOK).await.is_err());
}

#[tokio::test]
async fn progress_reaches_those_who_follow_the_run() {
    let node = Node::start().await;
    let id = node.runtime.random_id();
    let mut progress = node.runtime.progress(id);
    let request = Request {
        id: Some(id),
        ..request(plan())
    };
    node.runtime.submit(request, false).await.unwrap();
    let first = progress.next().await;
    assert_eq!((first.step.as_str(), first.attempt.0), ("a", 1));
    assert_eq!(first.data, json!({ "given": "away" }));
}

#[tokio::test]
async fn a_cancel_does_not_wait_for_a_report() {
    let node = Node::start().await;
    let run = node.submit(plan()).await;
    taken(&node, run).await;
    node.runtime.cancel(run).await.unwrap();
    assert_eq!(node.ended(run).await.status(), RunStatus::Cancelled);
}
