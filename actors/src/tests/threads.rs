//! The line of a thread: its order, its state, and what it keeps.

mod ahead;
mod faults;
mod pieces;
mod removing;
mod replacing;
pub(super) mod rig;
mod sent;

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use crane_core::{Json, RunCommand, RunStatus, limits};
use serde_json::{Value, json};

use super::world::World;
use crate::mail::submit::{Request, SubmitError, Terms};
use crate::runtime::{ChangeError, ThreadRefusal};
use rig::{Rig, thread, until};

fn column(rows: &[Value], name: &str) -> Value {
    rows.iter().map(|row| row[name].clone()).collect()
}

pub(super) fn delayed(request: Request) -> Request {
    let terms = Terms {
        delay: Some(Duration::from_secs(3600)),
        ..Terms::default()
    };
    Request {
        terms: Some(Box::new(terms)),
        ..request
    }
}

fn inbox() -> Value {
    json!({ "id": "more", "wait": { "inbox": {} } })
}

#[tokio::test]
async fn a_turn_on_an_idle_thread_takes_two_writes_and_leaves_one_row() {
    let rig = Rig::start().await;
    for (count, text) in ["a", "b", "c"].into_iter().enumerate() {
        rig.turn(text).await;
        rig.settled().await;
        assert_eq!(rig.faults.writes.load(SeqCst), 2 * (count + 1));
    }
    assert_eq!(rig.state().await, json!(["a", "b", "c"]));
    // The head, the state, the list and the time to look, and the turns.
    assert_eq!(rig.keys("").await.len(), 4 + 3);
    assert_eq!(rig.faults.writes.load(SeqCst), 6, "a reader has written");
    rig.node.store.retire_ended();
    assert_eq!(column(&rig.turns().await, "result"), json!([1, 2, 3]));
}

#[tokio::test]
async fn turns_are_read_by_pages_with_the_open_ones_and_with_large_values() {
    let rig = Rig::start().await;
    let large = "x".repeat(40 * limits::TURN_ROW_BYTES);
    for text in ["a", &large, "c"] {
        rig.turn(text).await;
    }
    let (running, waiting) = (rig.send("d").await, rig.send("e").await);
    let (mut before, mut pages) = (None, Vec::new());
    for _ in 0..3 {
        let page = rig.runtime.thread_turns(&thread(), before, 2).await;
        let page = json!(page.unwrap());
        pages.push(column(page["turns"].as_array().unwrap(), "number"));
        before = page["before"].as_u64();
    }
    assert_eq!((json!(pages), before), (json!([[4, 5], [2, 3], [1]]), None));
    assert_eq!(rig.turns().await[1]["input"]["text"], json!(large));
    let view = rig.view().await;
    assert_eq!(view.running.unwrap().run_id, running);
    assert_eq!((view.waiting[0].run_id, view.turns), (waiting, 5));
    assert_eq!(json!(view.state), json!(["a", large, "c"]));
}

#[tokio::test]
async fn threads_are_listed_by_key() {
    let rig = Rig::start().await;
    for key in ["b", "c/ü", "a"] {
        let input = Some(json!({ "chat": key }));
        let request = Request {
            input,
            ..rig.message("")
        };
        rig.submit(request).await.unwrap();
    }
    let first = rig.runtime.threads(Some("chat"), None, None, 2).await;
    let first = first.unwrap();
    let rest = rig.runtime.threads(None, None, first.next.as_deref(), 2);
    let rest = rest.await.unwrap();
    let keys = first.threads.iter().chain(&rest.threads);
    assert_eq!(Vec::from_iter(keys.map(|it| &*it.key)), ["a", "b", "c/ü"]);
    assert_eq!(rest.next, None);
    let other = rig.runtime.threads(Some("cha"), None, None, 2).await;
    assert!(other.unwrap().threads.is_empty());
}

#[tokio::test]
async fn failed_and_cancelled_messages_reach_the_next_turn_that_completes_in_order() {
    let rig = Rig::start().await;
    let mut runs = Vec::new();
    for text in ["a", "b", "c", "d", "e"] {
        runs.push(rig.send(text).await);
    }
    rig.runtime.cancel(runs[3]).await.unwrap();
    let mut first = rig.next().await;
    let refund = json!({ "id": "refund", "tool": "effect", "input": { "usd": 5 } });
    first.call(refund).await;
    first.fail().await;
    rig.next().await.fail().await;
    let third = rig.next().await;
    let interrupted = third.interrupted();
    assert_eq!(column(&interrupted, "run_id"), json!(runs[..2]));
    let step = json!({
        "step": "chat.effect.1", "name": "effect", "input": { "usd": 5 }, "output": { "n": 0 }, "undone": false,
    });
    assert_eq!(column(&interrupted, "steps"), json!([[step], []]));
    third.append().await;
    rig.next().await.append().await;
    rig.turn("f").await;
    assert_eq!(rig.state().await, json!(["a", "b", "c", "d", "e", "f"]));
}

#[tokio::test]
async fn a_turn_is_retried_under_its_number_until_a_later_one_is_admitted() {
    let rig = Rig::start().await;
    let first = rig.send("a").await;
    rig.next().await.fail().await;
    rig.runtime.retry(first, Box::default()).await.unwrap();
    let second = rig.send("b").await;
    assert_eq!(rig.next().await.append().await, first);
    rig.next().await.fail().await;
    let third = rig.send("c").await;
    for is_open in [true, false] {
        let refused = rig.runtime.retry(second, Box::default()).await;
        assert!(matches!(
            refused,
            Err(ChangeError::Thread(ThreadRefusal::Overtaken { turn })) if turn == Some(third)
        ));
        if is_open {
            rig.next().await.append().await;
        }
    }
    assert_eq!(rig.state().await, json!(["a", "b", "c"]));
    let statuses = column(&rig.turns().await, "status");
    assert_eq!(statuses, json!(["completed", "failed", "completed"]));
}

#[tokio::test]
async fn a_taken_message_ends_as_its_turn_and_one_that_only_joined_keeps_its_place() {
    let rig = Rig::start().await;
    let (turn, taken) = (rig.send("a").await, rig.send("b").await);
    let mut function = rig.next().await;
    assert_eq!(function.call(inbox()).await[0]["run_id"], json!(taken));
    let lost = rig.send("c").await;
    assert!(rig::join(&rig.runtime, lost, turn).await);
    function.end(json!({ "output": "both" })).await;
    let ended = rig.node.ended(taken).await;
    assert_eq!(json!(ended.result), json!("both"));
    let mut next = rig.next().await;
    assert_eq!((next.run(), next.interrupted()), (lost, Vec::new()));

    let taken = rig.send("d").await;
    next.call(inbox()).await;
    next.fail().await;
    assert_eq!(rig.node.ended(taken).await.status(), RunStatus::Failed);
    rig.turn("e").await;
    assert_eq!(rig.state().await, json!(["c", "d", "e"]));
    let joined = column(&rig.turns().await, "joined");
    assert_eq!(joined, json!([null, turn, null, lost, null]));
    rig.settled().await;
}

#[tokio::test]
async fn overflow_refuses_or_replaces_but_not_a_delayed_message() {
    let rig = Rig::with(json!({ "overflow": "refuse" }), World::new()).await;
    let first = rig.send("a").await;
    assert!(matches!(
        rig.submit(rig.message("never")).await,
        Err(SubmitError::Thread(ThreadRefusal::Busy { holder, .. })) if holder == first
    ));
    let later = rig.submit(delayed(rig.message("b"))).await.unwrap();
    assert_eq!(rig.view().await.delayed[0].run_id, later);
    let due = rig.runtime.command(later, RunCommand::SkipTimer, None);
    due.await.unwrap();
    rig.next().await.append().await;
    rig.next().await.append().await;
    assert_eq!(rig.state().await, json!(["a", "b"]));

    let rig = Rig::with(json!({ "overflow": "cancel_running" }), World::new()).await;
    let (first, _) = (rig.send("a").await, rig.send("b").await);
    assert_eq!(rig.node.ended(first).await.status(), RunStatus::Cancelled);
    rig.next().await.append().await;
    assert_eq!(rig.state().await, json!(["a", "b"]));
}

#[tokio::test]
async fn stopping_all_leaves_the_due_messages_to_the_next_turn_and_not_to_a_new_state() {
    let rig = Rig::start().await;
    let (running, waiting) = (rig.send("a").await, rig.send("b").await);
    let later = rig.submit(delayed(rig.message("never"))).await.unwrap();
    let thread = thread();
    let stop = |turn, all| rig.runtime.stop_thread(&thread, turn, all, None);
    assert_eq!(stop(Some(waiting), false).await.unwrap(), []);
    assert_eq!(stop(None, true).await.unwrap(), [running, waiting, later]);
    rig.settled().await;
    let terms = Terms {
        state: Some((thread.clone(), Json::from_value(&json!(["set"])))),
        ..Terms::default()
    };
    let replace = Request {
        terms: Some(Box::new(terms)),
        ..super::request(super::one("echo"))
    };
    rig.node.ended(rig.submit(replace).await.unwrap()).await;
    rig.turn("c").await;
    assert_eq!(rig.state().await, json!(["set", "a", "b", "c"]));
    until(async || rig.turns().await.len() == 4).await;
}
