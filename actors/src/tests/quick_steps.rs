//! Quick steps that start together share a step actor, and none of them suffers from another.

use std::time::Duration;

use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{RunStatus, StepStatus};

use super::*;
use crate::metrics::ActorKind;
use crate::tool::{CallContext, Outcome, Tool};

/// A pure tool that returns at once, unless its input asks for something else.
struct Moody;

impl Tool for Moody {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            pure: true,
            timeout: Duration::from_secs(3_600),
            ..world::spec("moody")
        }
    }

    fn call(&self, input: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        Box::pin(async move {
            match input["mood"].as_str() {
                Some("slow") => tokio::time::sleep(Duration::from_secs(60)).await,
                Some("angry") => panic!("boom"),
                _ => {}
            }
            Ok(input.into())
        })
    }
}

/// Starts a run in which one quick call is followed by these, side by side.
async fn fan(moods: &[&str]) -> (Node, RunId) {
    let node = Node::start().await;
    node.runtime.put_tool(Arc::new(Moody)).unwrap();
    let mut steps = vec![json!({ "id": "top", "tool": "moody", "input": {} })];
    steps.extend(moods.iter().enumerate().map(|(number, mood)| {
        json!({
            "id": format!("s{number}"), "tool": "moody", "input": { "mood": mood },
            "depends_on": ["top"], "retry": { "max_attempts": 1 }, "on_error": "continue",
        })
    }));
    let id = node.submit(json!({ "steps": steps })).await;
    (node, id)
}

fn statuses(run: &Run) -> Vec<StepStatus> {
    run.steps[1..].iter().map(|step| step.status).collect()
}

#[tokio::test(start_paused = true)]
async fn a_fan_of_quick_steps_takes_one_actor() {
    let (node, id) = fan(&["quick"; 20]).await;
    assert_eq!(statuses(&node.ended(id).await), [StepStatus::Completed; 20]);
    let tree = node.runtime.supervision();
    let steps = tree.kinds.iter().find(|view| view.kind == ActorKind::Step);
    assert_eq!(steps.unwrap().spawned, 1);
}

#[tokio::test(start_paused = true)]
async fn steps_that_turn_out_to_be_slow_run_side_by_side_and_hold_up_no_other() {
    let (node, id) = fan(&["quick", "slow", "slow", "quick", "slow"]).await;
    let run = node.ended(id).await;
    let steps = run.steps[1..].iter();
    let seconds = steps.map(|step| step.completed_at.unwrap().since(run.created_at).as_secs());
    assert_eq!(seconds.collect::<Vec<_>>(), [0, 60, 60, 0, 60]);
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_its_own_step_and_no_other() {
    let (node, id) = fan(&["quick", "angry", "quick"]).await;
    let run = node.ended(id).await;
    let (completed, failed) = (StepStatus::Completed, StepStatus::Failed);
    assert_eq!(statuses(&run), [completed, failed, completed]);
    assert!(run.steps.iter().all(|step| step.attempt.0 == 1));
}

#[tokio::test(start_paused = true)]
async fn a_cancel_ends_the_steps_that_wait_and_keeps_the_others() {
    let (node, id) = fan(&["quick", "slow", "slow"]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    node.runtime.cancel(id).await.unwrap();
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Cancelled);
    let (completed, cancelled) = (StepStatus::Completed, StepStatus::Cancelled);
    assert_eq!(statuses(&run), [completed, cancelled, cancelled]);
    assert!(run.completed_at.unwrap().since(run.created_at) < Duration::from_secs(2));
}
