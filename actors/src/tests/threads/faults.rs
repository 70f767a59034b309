//! Threads while writes fail or hang, hints are lost, and nodes crash or lose their shards.

use std::sync::atomic::Ordering::SeqCst;

use crane_core::{ShardId, ToolName, limits};
use futures_util::FutureExt as _;
use serde_json::json;

use super::rig::{Rig, thread, until};
use super::{column, inbox};
use crate::mail::runs::Hint;
use crate::mail::submit::{Request, SubmitError};
use crate::triggers::threads::upkeep;

/// A node that has crashed after a turn has ended, and before it was settled.
async fn unsettled() -> Rig {
    let rig = Rig::start().await;
    rig.send("a").await;
    rig.faults.is_failing.store(true, SeqCst);
    rig.next().await.append().await;
    let rig = rig.crash().await;
    rig.node.store.retire_ended();
    assert_eq!(rig.keys("spare/").await.len(), 1);
    rig
}

#[tokio::test]
async fn a_reader_the_next_message_and_the_sweep_each_settle_what_a_crash_has_left() {
    assert_eq!(unsettled().await.state().await, json!(["a"]));

    let rig = unsettled().await;
    rig.send("b").await;
    assert_eq!(rig.faults.writes.load(SeqCst), 1);
    rig.next().await.append().await;
    assert_eq!(rig.state().await, json!(["a", "b"]));

    let rig = unsettled().await;
    upkeep::sweep(&rig.services()).await.unwrap();
    assert!(rig.keys("spare/").await.is_empty());
    assert_eq!(rig.state().await, json!(["a"]));
}

#[tokio::test]
async fn joined_and_waiting_runs_go_on_after_a_crash_at_the_end_of_their_turn() {
    let rig = Rig::start().await;
    let (_, taken) = (rig.send("a").await, rig.send("b").await);
    let mut function = rig.next().await;
    function.call(inbox()).await;
    rig.send("c").await;
    rig.faults.is_failing.store(true, SeqCst);
    let end = json!({ "output": 2, "state": ["a", "b"] });
    function.end(end).await;
    let rig = rig.crash().await;
    rig.next().await.append().await;
    assert_eq!(json!(rig.node.ended(taken).await.result), json!(2));
    assert_eq!(rig.state().await, json!(["a", "b", "c"]));
    rig.settled().await;
}

#[tokio::test]
async fn a_holder_whose_run_a_crash_has_prevented_gives_way_or_is_repeated() {
    for is_repeated in [false, true] {
        let rig = Rig::start().await;
        let lost = rig.message("lost");
        rig.stuck(lost.clone(), &rig.faults.holds_append).await;
        let rig = rig.crash().await;
        let request = if is_repeated { lost } else { rig.message("a") };
        rig.submit(request).await.unwrap();
        rig.next().await.append().await;
        assert_eq!(column(&rig.turns().await, "number"), json!([1]));
        assert_eq!(rig.view().await.turns, 1);
    }
}

#[tokio::test]
async fn a_holder_whose_run_is_slow_to_come_keeps_its_place_on_every_node() {
    let (one, other) = Rig::pair().await;
    one.stuck(one.message("a"), &one.faults.holds_append).await;
    one.node.world.pass(10 * limits::LINE_ENTRY_WAIT);
    other.send("b").await;
    one.send("c").await;
    for rig in [&one, &other] {
        upkeep::sweep(&rig.services()).await.unwrap();
        assert_eq!(rig.view().await.waiting.len(), 2);
    }
    one.release();
    // No hint arrives.
    for rig in [&one, &other, &one] {
        rig.next().await.append().await;
    }
    assert_eq!(other.state().await, json!(["a", "b", "c"]));
}

#[tokio::test]
async fn the_next_owner_gives_up_the_place_of_a_run_that_the_last_one_cannot_create_any_more() {
    let (stale, other) = Rig::pair().await;
    let late = stale.message("late");
    stale.stuck(late.clone(), &stale.faults.holds_append).await;
    other.send("a").await;
    let heir = other.peer(ShardId(1)).await;
    heir.runtime.take_hint(Hint::Thread(super::thread().line()));
    other.next().await.append().await;
    stale.release();
    // The sender has no response, and repeats its request.
    heir.submit(late).await.unwrap();
    heir.next().await.append().await;
    assert_eq!(stale.state().await, json!(["a", "late"]));
}

#[tokio::test]
async fn a_node_that_has_missed_a_declaration_takes_a_run_of_its_workflow() {
    let (one, other) = Rig::pair().await;
    let mut request = one.message("a");
    request.workflow.as_mut().unwrap().name = "new".to_owned();
    let refused = one.submit(request.clone()).await;
    assert!(matches!(refused, Err(SubmitError::Invalid(_))));

    let service = other.runtime.task_service();
    let (name, chat, schema) = (ToolName::new("new"), &service.records()[0], json!({}));
    let declared = service.declare(&name, &chat.declaration, &schema).await;
    declared.unwrap();
    one.submit(request).await.unwrap();
}

/// Both nodes find the thread idle. Returns how many of the two runs were admitted.
async fn race(is_unconditional: bool) -> usize {
    let (one, other) = Rig::pair().await;
    one.faults.is_unconditional.store(is_unconditional, SeqCst);
    let slow = one.message("slow");
    one.stuck(slow.clone(), &one.faults.holds_rows).await;
    let quick = other.send("quick").await;
    one.release();
    let slow = slow.id.unwrap();
    until(async || one.runtime.summary(slow).await.unwrap().is_some()).await;
    let mut admitted = 0;
    for (rig, run) in [(&one, slow), (&other, quick)] {
        let run = rig.runtime.load(run).await.unwrap().unwrap();
        admitted += usize::from(run.was_admitted());
    }
    admitted
}

#[tokio::test]
async fn of_two_nodes_that_find_a_thread_idle_one_admits_its_run() {
    assert_eq!(race(false).await, 1);
    assert_eq!(race(true).await, 2, "the negative control");
}

#[tokio::test]
async fn requests_with_one_key_make_one_turn_of_one_thread() {
    let rig = Rig::start().await;
    let keyed = |chat: &str| Request {
        key: Some("once".to_owned()),
        id: None,
        input: Some(json!({ "chat": chat, "text": "a" })),
        ..rig.message("")
    };
    rig.stuck(keyed("k"), &rig.faults.holds_append).await;
    let elsewhere = rig.submit(keyed("other")).await;
    assert!(matches!(elsewhere, Err(SubmitError::KeyReused(_))));
    let release = async {
        until(async || rig.faults.writes.load(SeqCst) > 1).await;
        rig.release();
    };
    let (repeated, ()) = tokio::join!(rig.submit(keyed("k")), release);
    assert_eq!(rig.next().await.append().await, repeated.unwrap());
    rig.submit(keyed("k")).await.unwrap();
    assert_eq!(column(&rig.turns().await, "result"), json!([1]));
    assert_eq!(rig.keys("named/").await.len(), 1);
}

#[tokio::test]
async fn a_run_that_has_taken_the_id_of_a_lost_message_is_no_turn() {
    let rig = Rig::start().await;
    let lost = rig.message("lost");
    rig.stuck(lost.clone(), &rig.faults.holds_append).await;
    let rig = rig.crash().await;
    let foreign = Request {
        id: lost.id,
        ..crate::tests::request(crate::tests::one("block"))
    };
    rig.submit(foreign).await.unwrap();
    rig.node.world.pass(10 * limits::LINE_ENTRY_WAIT);
    rig.turn("a").await;
    assert_eq!(column(&rig.turns().await, "result"), json!([1]));
}

#[tokio::test]
async fn a_reader_takes_the_lock_of_a_thread_only_to_settle_a_turn() {
    let (rig, thread) = (unsettled().await, thread());
    assert_eq!(rig.runtime.thread_holder(&thread).await.unwrap(), None);
    assert!(rig.keys("spare/").await.is_empty());

    let holder = rig.send("b").await;
    // This write keeps the lock, and the store in memory answers a read at once.
    rig.stuck(rig.message("c"), &rig.faults.holds_rows).await;
    let read = rig.runtime.thread_holder(&thread).now_or_never();
    assert_eq!(read.expect("it waits for the lock").unwrap(), Some(holder));
}
