//! Large states, which are kept in pieces.

use std::sync::atomic::Ordering::SeqCst;

use crane_core::payload::PayloadHash;
use crane_store::tables::THREADS;
use crane_store::{RowQuery, RunStore as _};
use serde_json::{Value, json};

use super::removing::{DAY, erase, file};
use super::rig::{Rig, thread};
use crate::jobs::erasure::Subject;
use crate::triggers::threads::upkeep;

/// About 1 KB that is like no other message, with characters that need escapes or several bytes.
fn message(number: usize) -> Value {
    let word = |word| PayloadHash::of(format!("{number} {word}").as_bytes()).to_string();
    json!(Vec::from_iter((0..14).map(word)).join("é\"🙂"))
}

impl Rig {
    /// Completes a turn that sets a state, and returns how many bytes of rows that has written.
    async fn set(&self, state: &[Value]) -> usize {
        let before = self.faults.written_bytes.load(SeqCst);
        self.send("set").await;
        self.next().await.end(json!({ "state": state })).await;
        assert!(self.state().await == json!(state));
        self.faults.written_bytes.load(SeqCst) - before
    }

    async fn state_rows(&self) -> usize {
        let prefix = format!("of/{}/state", thread().line());
        self.keys(&prefix).await.len()
    }

    /// Gives the thread a state in pieces, which names a file.
    async fn fill(&self, messages: usize) -> Vec<Value> {
        let mut state = Vec::from_iter((0..messages).map(message));
        self.set(&state).await;
        assert_eq!(self.state_rows().await, 1);
        state.push(file(1));
        self.set(&state).await;
        assert!(self.state_rows().await > 2);
        state
    }
}

#[tokio::test]
async fn a_turn_writes_little_of_a_long_state_wherever_it_adds_to_it() {
    for place in [0, 50, 100] {
        let (one, other) = Rig::pair().await;
        let (mut state, mut written) = (one.fill(100).await, Vec::new());
        for (number, rig) in (100..107).zip([&one, &other].into_iter().cycle()) {
            state.insert(place, message(number));
            written.push(rig.set(&state).await);
        }
        // Now and then a turn joins or splits larger pieces.
        written.sort_unstable();
        assert!(written[3] < 12_000, "{place}: {written:?}");
        assert!(one.set(&state).await < 2_500, "the same state");
    }
}

#[tokio::test]
async fn a_state_stays_whole_beside_an_older_node() {
    let rig = Rig::start().await;
    for (messages, is_mixed) in [(30, true), (31, true), (32, false)] {
        rig.faults.has_older_node.store(is_mixed, SeqCst);
        rig.set(&Vec::from_iter((0..messages).map(message))).await;
        assert_eq!(rig.state_rows().await == 1, is_mixed);
    }
}

#[tokio::test]
async fn a_small_state_or_an_unrelated_one_leaves_no_piece() {
    for messages in [100..101, 100..130] {
        let rig = Rig::start().await;
        rig.fill(30).await;
        rig.set(&Vec::from_iter(messages.map(message))).await;
        assert_eq!(rig.state_rows().await, 1);
        assert!(rig.keys("file/").await.is_empty());
    }
}

#[tokio::test]
async fn pieces_outlive_their_runs_and_go_with_their_thread() {
    for is_erased in [false, true] {
        let rig = Rig::start().await;
        let mut state = rig.fill(30).await;
        rig.node.store.retire_ended();
        let rig = rig.crash().await;
        rig.turn("next").await;
        state.push(json!("next"));
        assert!(rig.state().await == json!(state));
        assert_eq!(rig.keys("file/").await.len(), 1);
        if is_erased {
            erase(&rig, Subject::Thread(thread().line())).await;
        } else {
            rig.node.store.retire_ended();
            rig.node.world.pass(31 * DAY);
            upkeep::remove_expired(&rig.services()).await.unwrap();
        }
        assert_eq!(rig.keys("").await, [""; 0]);
    }
}

#[tokio::test]
async fn an_edit_that_fails_restores_the_state_before_the_edited_turn() {
    let rig = Rig::start().await;
    let state = rig.fill(30).await;
    rig.post("a").await.unwrap();
    let turn = rig.next().await.append().await;
    let edit = rig.of_page("a", json!("edited"), Some(turn));
    rig.submit(edit).await.unwrap();
    rig.next().await.fail().await;
    assert!(rig.state().await == json!(state));
}

#[tokio::test]
async fn a_shortened_state_leaves_none_of_its_former_text() {
    let rig = Rig::start().await;
    let state = rig.fill(100).await;
    rig.set(&state[..30]).await;
    let prefix = format!("of/{}/state", thread().line());
    let query = RowQuery::page(THREADS, &prefix, None, usize::MAX);
    let rows = rig.node.store.rows(query).await.unwrap();
    assert!(rows.len() > 1);
    for gone in &state[30..100] {
        let word = &gone.as_str().unwrap()[..32];
        assert!(!rows.iter().any(|row| row.value.as_str().contains(word)));
    }
}
