//! A write of a failed actor becomes durable after its shard has read the run again.

use std::time::Duration;

use crane_core::run::Command;
use crane_core::{Epoch, RunId, RunStatus};
use crane_store::{Append, Write};
use serde_json::json;
use tokio::sync::oneshot;

use super::Node;
use super::answers::{go, wait_for_actors};
use crate::mail::pending_ack::PendingAck;
use crate::mail::queued::Queued;
use crate::mail::shards::ShardMsg;

/// When the shard hears of the write.
#[derive(Clone, Copy, PartialEq)]
enum Heard {
    WhileLoading,
    WithAnActor,
}

/// A run without an actor, which waits for a signal.
async fn waiting(node: &Node) -> RunId {
    let id = node
        .submit(json!({ "steps": [
            { "id": "w", "wait": { "signal": "go" } },
            { "id": "after", "tool": "echo", "input": { "got": "${steps.w.output}" } },
        ] }))
        .await;
    node.wait_for(id, |event| event.name() == "step_waiting")
        .await;
    wait_for_actors(node, 0).await;
    id
}

/// Lets the shard read a run, and only then stores the events of a command, as a failed actor would have.
async fn write_late(node: &Node, id: RunId, command: Command, heard: Heard) {
    let service = node.runtime.task_service();
    let (services, shards) = (&service.0.services, &service.0.shards);
    let acknowledge = || drop(PendingAck::new(services, shards, id));
    let settle = || tokio::time::sleep(Duration::from_millis(10));

    let mut run = node.runtime.load(id).await.unwrap().unwrap();
    let (turn, _) = run.take_turn([(None, command)], services.clock.now(), &node.limits);
    let append = Append::new(Epoch(1), &run, &turn.records);

    let (release, stuck) = oneshot::channel();
    let wake = Queued::silent(Command::TimerFired);
    settle().await;
    let loads = node.store.loads();
    node.runtime.send(id, ShardMsg::Deliver(id, wake));
    node.runtime.send(id, ShardMsg::Stick(stuck));
    if heard == Heard::WhileLoading {
        acknowledge();
    }
    settle().await;
    assert_eq!(node.store.loads(), loads + 1);

    let written = crane_store::commit(&*node.store, Write::Append(append));
    written.await.unwrap();
    if heard == Heard::WithAnActor {
        acknowledge();
    }
    drop(release);
}

async fn assert_completes(node: &Node, id: RunId) {
    let end = tokio::time::timeout(Duration::from_secs(30), node.ended(id));
    let run = end.await.expect("the run was forgotten");
    assert_eq!(run.status(), RunStatus::Completed);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_run_continues_after_a_late_signal() {
    for heard in [Heard::WhileLoading, Heard::WithAnActor] {
        let node = Node::start().await;
        let _pace = node.keep_pace();
        let id = waiting(&node).await;
        write_late(&node, id, Command::Signal(Box::new(go(1))), heard).await;
        assert_completes(&node, id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_ended_run_continues_after_a_late_retry() {
    for heard in [Heard::WhileLoading, Heard::WithAnActor] {
        let node = Node::start().await;
        let _pace = node.keep_pace();
        let id = node
            .submit(json!({ "steps": [{ "id": "w", "wait": "5s" }] }))
            .await;
        node.runtime.cancel(id).await.unwrap();
        wait_for_actors(&node, 0).await;
        write_late(&node, id, Command::Retry(Box::default()), heard).await;
        assert_completes(&node, id).await;
    }
}
