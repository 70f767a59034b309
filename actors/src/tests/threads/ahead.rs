//! Reads that do not wait for each other, and heads that a node remembers.

use std::sync::atomic::Ordering::SeqCst;

use crane_core::{Epoch, Round};
use futures_util::FutureExt as _;
use serde_json::json;

use super::rig::{Rig, thread};
use crate::triggers::threads::entry::{Entered, Entry, Kind};

#[tokio::test]
async fn a_state_is_read_beside_the_write_and_again_if_that_fails() {
    let (one, other) = Rig::pair().await;
    one.turn("a").await;
    one.settled().await;
    one.stuck(one.message("c"), &one.faults.holds_rows).await;
    assert_eq!(one.faults.state_reads.load(SeqCst), 1);
    other.turn("b").await;
    other.settled().await;
    one.release();
    one.next().await.append().await;
    assert_eq!(one.state().await, json!(["a", "b", "c"]));
}

#[tokio::test]
async fn a_holder_whose_state_cannot_be_read_gives_its_place_back() {
    let rig = Rig::start().await;
    rig.turn("a").await;
    rig.settled().await;
    rig.faults.fails_state.store(true, SeqCst);
    rig.submit(rig.message("lost")).await.unwrap_err();
    assert!(rig.keys("spare/").await.is_empty());
    rig.turn("b").await;
    assert_eq!(rig.state().await, json!(["a", "b"]));
}

#[tokio::test]
async fn a_repeated_request_sees_the_turn_that_its_run_has_had_since_it_read_ahead() {
    let (one, other) = Rig::pair().await;
    let (services, thread, request) = (one.services(), thread(), other.message("a"));
    // This write keeps the lock. The reader behind it will show the node the latest head.
    one.stuck(one.message("b"), &one.faults.holds_rows).await;
    let mut reader = Box::pin(one.view());
    assert!((&mut reader).now_or_never().is_none());
    let round = ((request.id.unwrap(), Round(1)), Epoch(1));
    let mut entry = Entry::new(&services, &thread, round, Kind::Message);
    let mut repeat = Box::pin(entry.enter());
    assert!((&mut repeat).now_or_never().is_none());

    other.submit(request).await.unwrap();
    other.next().await.append().await;
    other.settled().await;
    one.release();
    let (_, entered) = tokio::join!(reader, repeat);
    assert!(matches!(entered, Ok(Entered::Exists)), "{entered:?}");
}
