//! Reads that do not wait for each other, and heads that a node remembers.

use std::sync::atomic::Ordering::SeqCst;

use crane_core::concurrency::thread::{Sent, Thread};
use crane_core::{Epoch, Round};
use futures_util::FutureExt as _;
use serde_json::json;

use super::rig::{Rig, thread, until};
use crate::runtime::ThreadRefusal;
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

#[tokio::test]
async fn a_repeated_request_finds_the_place_that_its_run_has_got_since_it_read_ahead() {
    let rig = Rig::start().await;
    let (services, request, mut thread) = (rig.services(), rig.message("a"), json!(thread()));
    thread["overflow"] = json!("refuse");
    let thread: Thread = serde_json::from_value(thread).unwrap();
    let id = request.id.unwrap();
    let round = (
        (id, Round(1)),
        services.terms.get(id.shard()).unwrap().epoch(),
    );
    let mut entries = [(); 2].map(|()| Entry::new(&services, &thread, round, Kind::Message));
    let [mut first, mut repeat] = entries.each_mut().map(|entry| Box::pin(entry.enter()));
    rig.faults.holds_rows.store(true, SeqCst);
    assert!((&mut first).now_or_never().is_none());
    assert!((&mut repeat).now_or_never().is_none());
    rig.release();
    first.await.unwrap();
    let entered = repeat.await;
    assert!(matches!(entered, Ok(Entered::Admitted(_))), "{entered:?}");
}

#[tokio::test]
async fn a_repeated_answer_is_known_if_its_turn_was_settled_since_it_read_ahead() {
    let rig = Rig::start().await;
    rig.post("a").await.unwrap();
    let mut function = rig.next().await;
    rig.answer(&mut function, "b").await;
    rig.faults.holds_rows.store(true, SeqCst);
    function.append().await;
    until(async || !rig.faults.holds_rows.load(SeqCst)).await;

    let (services, thread, sent) = (rig.services(), thread(), Sent::new("b", "p", 0, None));
    let round = ((thread.run_of_message("b", None), Round(1)), Epoch(1));
    let mut entry = Entry::new(&services, &thread, round, Kind::Message).sent_as(Some(&sent));
    let mut repeat = Box::pin(entry.enter());
    assert!((&mut repeat).now_or_never().is_none());
    rig.release();
    let entered = repeat.await;
    let is_known = matches!(entered, Ok(Entered::Refused(ThreadRefusal::KnownMessage)));
    assert!(is_known, "{entered:?}");
}
