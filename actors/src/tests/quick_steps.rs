//! Quick steps that start together share a step actor, and none of them suffers from another.

use crane_core::tool::{ToolError, ToolSpec};
use crane_core::{RunStatus, StepStatus};
use tokio::sync::Barrier;

use super::*;
use crate::observe::metrics::ActorKind;
use crate::ports::tool::{CallContext, Outcome, Tool};

/// A pure tool that returns at once, unless its input asks for something else. On the paused clock of these tests, a
/// call that does not wait takes no time.
struct Moody(Arc<Barrier>);

impl Tool for Moody {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            pure: true,
            ..world::spec("moody")
        }
    }

    fn call(&self, input: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let meeting = self.0.clone();
        Box::pin(async move {
            match input["mood"].as_str() {
                Some("meets") => _ = meeting.wait().await,
                Some("hangs") => {
                    meeting.wait().await;
                    std::future::pending().await
                }
                Some("angry") => panic!("boom"),
                _ => {}
            }
            Ok(input.into())
        })
    }
}

fn step(id: &str, mood: &str, depends_on: &[&str]) -> Value {
    json!({
        "id": id, "tool": "moody", "input": { "mood": mood }, "depends_on": depends_on,
        "retry": { "max_attempts": 1 }, "on_error": "continue",
    })
}

/// One quick step, and then steps with these moods side by side.
fn fan(moods: &[&str]) -> Vec<Value> {
    let numbered = moods.iter().enumerate();
    let branches = numbered.map(|(number, mood)| step(&format!("s{number}"), mood, &["top"]));
    let top = step("top", "quick", &[]);
    std::iter::once(top).chain(branches).collect()
}

/// Starts a run of these steps, and returns the meeting of so many parties that its calls wait for.
async fn start(steps: Vec<Value>, parties: usize) -> (Node, RunId, Arc<Barrier>) {
    let (node, meeting) = (Node::start().await, Arc::new(Barrier::new(parties)));
    let tool = Arc::new(Moody(meeting.clone()));
    node.runtime.put_tool(tool).unwrap();
    let id = node.submit(json!({ "steps": steps })).await;
    (node, id, meeting)
}

fn statuses(run: &Run) -> Vec<StepStatus> {
    run.steps[1..].iter().map(|step| step.status).collect()
}

#[tokio::test(start_paused = true)]
async fn a_fan_of_quick_steps_takes_one_actor() {
    let (node, id, _) = start(fan(&["quick"; 20]), 1).await;
    assert_eq!(statuses(&node.ended(id).await), [StepStatus::Completed; 20]);
    let tree = node.runtime.supervision();
    let steps = tree.kinds.iter().find(|view| view.kind == ActorKind::Step);
    assert_eq!(steps.unwrap().spawned, 1);
}

#[tokio::test(start_paused = true)]
async fn steps_that_turn_out_to_be_slow_run_side_by_side_and_hold_up_no_other() {
    let mut steps = fan(&["quick", "meets", "meets", "quick", "meets"]);
    steps.push(step("after", "meets", &["s0", "s3"]));
    let (node, id, _) = start(steps, 4).await;
    assert_eq!(statuses(&node.ended(id).await), [StepStatus::Completed; 6]);
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_its_own_step_and_no_other() {
    let (node, id, _) = start(fan(&["quick", "angry", "quick"]), 1).await;
    let run = node.ended(id).await;
    let (completed, failed) = (StepStatus::Completed, StepStatus::Failed);
    assert_eq!(statuses(&run), [completed, failed, completed]);
    assert!(run.steps.iter().all(|step| step.attempt.0 == 1));
}

#[tokio::test(start_paused = true)]
async fn a_cancel_ends_the_steps_that_wait_and_keeps_the_others() {
    // A blocking task keeps the paused clock from jumping to the timeouts while the store's thread works.
    let (_frozen, thawed) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || thawed.recv());
    let (node, id, meeting) = start(fan(&["quick", "hangs", "hangs"]), 3).await;
    meeting.wait().await;
    node.runtime.cancel(id).await.unwrap();
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Cancelled);
    let (completed, cancelled) = (StepStatus::Completed, StepStatus::Cancelled);
    assert_eq!(statuses(&run), [completed, cancelled, cancelled]);
}
