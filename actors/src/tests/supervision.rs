//! Panics and failures at every level, and how far they reach.

use std::time::Duration;

use crane_core::RunStatus;
use crane_core::event::FailureReason;
use crane_core::run::Command;
use crane_core::tool::ErrorKind;
use serde_json::json;

use super::{Node, chain, one};
use crate::mail::queued::{Queued, Reply};
use crate::mail::shards::ShardMsg;
use crate::mail::submit::SubmitError;
use crate::mail::viewer::Viewer;
use crate::tasks::declaration::Declaration;

#[tokio::test]
async fn a_panicking_tool_fails_its_attempt_and_nothing_else() {
    let node = Node::start().await;
    let plan = json!({ "steps": [
        { "id": "bad", "tool": "panic", "input": {}, "on_error": "continue",
          "retry": { "max_attempts": 2, "initial": "1ms" } },
        { "id": "good", "tool": "echo", "input": { "v": 7 } },
    ] });
    let other = node.submit(chain(5)).await;
    let id = node.submit(plan).await;
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Completed);
    assert_eq!(node.world.calls_of("bad"), 2);
    let error = run.steps[0].error.clone().unwrap();
    assert_eq!(error.kind, ErrorKind::Panic);
    assert!(error.message.contains("boom"), "{error}");
    assert_eq!(node.ended(other).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn a_run_actor_that_panics_is_restarted_and_its_run_goes_on() {
    let node = Node::start().await;
    let id = node.submit(one("block")).await;
    node.world.wait_begun().await;
    node.runtime.send(id, ShardMsg::Panic(Some(id)));
    node.world.wait_begun().await;
    node.world.open.add_permits(1);
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Completed);
    let names = node.names(id).await;
    assert_eq!(
        names.iter().filter(|n| **n == "step_attempt_lost").count(),
        1,
        "{names:?}"
    );
}

#[tokio::test]
async fn a_panic_in_the_place_of_a_run_actor_fails_that_actor_and_not_the_caller() {
    let node = Node::start().await;
    let declaration = Declaration {
        description: String::new(),
        output_schema: None,
        timeout: Duration::from_secs(60),
        pure: false,
        idempotent: true,
        lease: Duration::from_secs(60),
        max_parallel: None,
        rate_limit: None,
        breaker: Default::default(),
        workflow: Some(Default::default()),
    };
    let (service, name) = (node.runtime.task_service(), crane_core::ToolName::new("t"));
    let schema = json!({});
    service.declare(&name, &declaration, &schema).await.unwrap();
    let id = node
        .submit(json!({ "steps": [{ "id": "t", "workflow": "t" }] }))
        .await;
    let inlet = || service.0.shards.inlets.find(id)?.upgrade();
    let input = || Queued::silent(Command::TimerFired);
    let failures = || {
        let kind = crate::observe::metrics::ActorKind::Run;
        service.0.services.metrics.kind(kind).failures.get()
    };
    let (viewer, _shown) = Viewer::new(|_| -> () { panic!("in place") });
    let fatal = Queued {
        reply: Reply::Verdict(viewer),
        ..input()
    };
    let broken = inlet().unwrap();
    assert!(broken.take(fatal).is_none());
    // Nobody decides anything with the state that the panic has left.
    assert!(broken.take(input()).is_some());
    drop(broken);
    assert_eq!(failures(), 0);
    for _ in 0..1_000 {
        if failures() == 1 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(failures(), 1);
    node.runtime.cancel(id).await.unwrap();
    assert_eq!(node.ended(id).await.status(), RunStatus::Cancelled);
}

#[tokio::test]
async fn a_run_is_poisoned_when_its_actor_fails_too_often() {
    let limits = crane_core::Limits {
        lost_attempts: 100,
        ..crane_core::Limits::default()
    };
    let node = Node::with(limits).await;
    let id = node.submit(one("block")).await;
    for _ in 0..4 {
        node.world.wait_begun().await;
        node.runtime.send(id, ShardMsg::Panic(Some(id)));
    }
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Failed);
    assert_eq!(run.failure, Some(FailureReason::Poisoned));
    let next = node.submit(chain(3)).await;
    assert_eq!(node.ended(next).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn a_run_is_poisoned_when_its_input_kills_the_actor_three_times() {
    let node = Node::start().await;
    let id = node.submit(one("block")).await;
    for _ in 0..3 {
        node.world.wait_begun().await;
        node.runtime.send(id, ShardMsg::Panic(Some(id)));
    }
    let run = node.ended(id).await;
    assert_eq!(run.failure, Some(FailureReason::Poisoned));
}

#[tokio::test]
async fn a_shard_that_panics_is_restarted_with_its_runs() {
    let node = Node::start().await;
    let id = node.submit(one("block")).await;
    node.world.wait_begun().await;
    node.runtime.send(id, ShardMsg::Panic(None));
    node.world.wait_begun().await;
    node.world.open.add_permits(1);
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn a_failing_store_ends_the_node_and_a_restart_recovers() {
    let node = Node::start().await;
    let done = node.submit(chain(2)).await;
    node.ended(done).await;
    node.store.fail_next_write("disk on fire");
    let refused = node.runtime.submit(super::request(chain(2)), false).await;
    assert!(matches!(refused, Err(SubmitError::Store(_))), "{refused:?}");
    let reason = node.runtime.failed().await;
    assert!(reason.contains("disk on fire"), "{reason}");
    let node = node.crash().await;
    let again = node.submit(chain(2)).await;
    assert_eq!(node.ended(again).await.status(), RunStatus::Completed);
    assert_eq!(node.ended(done).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn a_crash_loses_the_attempt_and_not_the_run() {
    let node = Node::start().await;
    let plan = json!({ "steps": [
        { "id": "first", "tool": "echo", "input": {} },
        { "id": "second", "tool": "block", "input": { "n": 2 }, "depends_on": ["first"] },
    ] });
    let id = node.submit(plan).await;
    node.world.wait_begun().await;
    // The start of an at-least-once step is lazy: wait until it is on disk, or nothing is lost.
    node.wait_for(
        id,
        |event| matches!(event, crane_core::Event::StepStarted { input } if input.as_str() != "{}"),
    )
    .await;
    let node = node.crash().await;
    node.world.wait_begun().await;
    node.world.open.add_permits(2);
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
    assert_eq!(node.world.calls_of("first"), 1, "a finished step ran again");
    assert!(node.names(id).await.contains(&"step_attempt_lost"));
}

#[tokio::test]
async fn an_at_most_once_step_of_unknown_outcome_is_not_repeated() {
    let node = Node::start().await;
    let plan = json!({ "steps": [
        { "id": "once", "tool": "block", "input": {}, "delivery": "at_most_once" },
    ] });
    let id = node.submit(plan).await;
    node.world.wait_begun().await;
    let node = node.crash().await;
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Failed);
    assert_eq!(
        run.steps[0].error.clone().unwrap().kind,
        ErrorKind::OutcomeUnknown
    );
    assert_eq!(node.world.calls_of("once"), 1);
}

#[tokio::test]
async fn going_down_lets_running_steps_finish_and_starts_none() {
    let node = Node::start().await;
    let plan = json!({ "steps": [
        { "id": "first", "tool": "block", "input": {} },
        { "id": "second", "tool": "echo", "input": {}, "depends_on": ["first"] },
    ] });
    let id = node.submit(plan).await;
    node.world.wait_begun().await;
    let runtime = node.runtime.clone();
    let down = tokio::spawn(async move { runtime.shutdown(Duration::from_secs(30)).await });
    // The shards have begun to drain once they refuse new runs.
    while !matches!(
        node.runtime.submit(super::request(chain(1)), false).await,
        Err(SubmitError::Stopping | SubmitError::Lost)
    ) {
        tokio::task::yield_now().await;
    }
    node.world.open.add_permits(1);
    down.await.unwrap().unwrap();
    assert_eq!(node.world.calls_of("second"), 0);
    let node = node.crash().await;
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
    assert_eq!(node.world.calls_of("first"), 1);
    assert!(!node.names(id).await.contains(&"step_attempt_lost"));
}

#[tokio::test]
async fn steps_that_outlast_the_grace_are_cut_off_and_poison_nothing() {
    let mut node = Node::start().await;
    let id = node.submit(one("block")).await;
    for _ in 0..5 {
        node.world.wait_begun().await;
        node.runtime.shutdown(Duration::ZERO).await.unwrap();
        node = node.crash().await;
    }
    node.world.wait_begun().await;
    node.world.open.add_permits(1);
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Completed);
    let state = &run.steps[0];
    assert_eq!((state.attempt.0, state.lost_attempts), (6, 0));
    let names = node.names(id).await;
    assert!(!names.contains(&"step_attempt_lost"), "{names:?}");
}

#[tokio::test]
async fn an_at_most_once_step_that_is_cut_off_is_of_unknown_outcome() {
    let node = Node::start().await;
    let plan = json!({ "steps": [
        { "id": "once", "tool": "block", "input": {}, "delivery": "at_most_once" },
    ] });
    let id = node.submit(plan).await;
    node.world.wait_begun().await;
    node.runtime.shutdown(Duration::ZERO).await.unwrap();
    let names = node.names(id).await;
    assert_eq!(names[names.len() - 2..], ["step_failed", "run_failed"]);
    let node = node.crash().await;
    let run = node.ended(id).await;
    let error = run.steps[0].error.clone().unwrap();
    assert_eq!(error.kind, ErrorKind::OutcomeUnknown);
    assert_eq!(node.world.calls_of("once"), 1);
}

#[tokio::test]
async fn a_hurried_stop_waits_for_no_step() {
    let node = Node::start().await;
    let id = node.submit(one("block")).await;
    node.world.wait_begun().await;
    node.runtime.hurry();
    let hour = Duration::from_secs(3600);
    node.runtime.shutdown(hour).await.unwrap();
    let events = node.events(id).await;
    let last = &events.last().unwrap().event;
    assert!(
        matches!(last, crane_core::Event::StepAttemptFailed { error, .. }
            if error.kind == ErrorKind::Interrupted),
        "{last:?}"
    );
}
