//! Turns that regenerate or edit the latest one.

use std::sync::atomic::Ordering::SeqCst;

use crane_core::RunId;
use serde_json::{Value, json};

use super::column;
use super::rig::{Rig, thread};
use crate::mail::submit::SubmitError;
use crate::runtime::{Irreplaceable, ThreadRefusal};

impl Rig {
    /// Sends the message `id` again, with this text.
    async fn edit(&self, id: &str, text: &str, turn: RunId) -> Result<RunId, Irreplaceable> {
        match self.submit(self.of_page(id, json!(text), Some(turn))).await {
            Err(SubmitError::Thread(ThreadRefusal::Irreplaceable(why))) => Err(why),
            other => Ok(other.unwrap()),
        }
    }

    /// Sends a message as a page does, and completes its turn after these calls.
    async fn chat(&self, id: &str, calls: &[Value]) -> RunId {
        self.post(id).await.unwrap();
        let mut function = self.next().await;
        for call in calls {
            function.call(call.clone()).await;
        }
        function.append().await
    }

    /// The turns that a page sees, read one at a time.
    async fn shown(&self) -> Vec<RunId> {
        let (thread, mut before, mut runs) = (thread(), None, Vec::new());
        loop {
            let (page, next) = self.runtime.sent_turns(&thread, before, 1).await.unwrap();
            runs.splice(..0, page.iter().map(|turn| turn.run));
            if next.is_none() {
                break;
            }
            before = next;
        }
        let (all, _) = self.runtime.sent_turns(&thread, None, 9).await.unwrap();
        assert_eq!(Vec::from_iter(all.iter().map(|turn| turn.run)), runs);
        runs
    }
}

fn refund(delivery: &str) -> Value {
    json!({ "id": "refund", "tool": "effect", "input": { "usd": 5 }, "options": { "delivery": delivery } })
}

#[tokio::test]
async fn a_turn_is_regenerated_twice_from_the_state_before_it() {
    let rig = Rig::start().await;
    let (first, mut latest) = (rig.chat("a", &[]).await, rig.chat("b", &[]).await);
    for text in ["b", "edited"] {
        let old = latest;
        latest = rig.edit("b", text, old).await.unwrap();
        assert_eq!(rig.edit("b", text, old).await, Ok(latest));
        for is_open in [true, false] {
            assert_eq!(rig.shown().await, [first, latest]);
            assert_eq!(rig.sent("b").await.unwrap().run, latest);
            if is_open {
                rig.next().await.append().await;
            }
        }
        assert_eq!(rig.state().await, json!(["a", text]));
    }
    assert_eq!(rig.turns().await.len(), 4, "operators see them all");
    rig.turn("c").await;
    assert_eq!(rig.state().await, json!(["a", "edited", "c"]));
}

#[tokio::test]
async fn the_state_of_a_replaced_turn_is_gone_however_the_new_one_ends() {
    for has_earlier in [false, true] {
        for is_completed in [false, true] {
            let rig = Rig::start().await;
            if has_earlier {
                rig.turn("a").await;
            }
            let old = rig.chat("b", &[]).await;
            rig.edit("b", "edited", old).await.unwrap();
            let function = rig.next().await;
            rig.faults.is_failing.store(true, SeqCst);
            match is_completed {
                true => function.end(json!({ "output": "no state" })).await,
                false => function.fail().await,
            };
            let rig = rig.crash().await;
            assert_eq!(rig.state().await, json!(has_earlier.then_some(["a"])));
            rig.send("c").await;
            let inputs = column(&rig.next().await.interrupted(), "input");
            let edited = (!is_completed).then(|| json!({ "chat": "k", "text": "edited" }));
            assert_eq!(inputs, json!(Vec::from_iter(edited)));
        }
    }
}

#[tokio::test]
async fn a_failed_or_unadmitted_turn_that_is_replaced_is_not_reported_and_not_retried() {
    let rig = Rig::start().await;
    let failed = rig.post("a").await.unwrap();
    rig.next().await.fail().await;
    rig.edit("a", "A", failed).await.unwrap();
    rig.next().await.append().await;
    assert!(rig.runtime.retry(failed, Box::default()).await.is_err());

    rig.post("b").await.unwrap();
    let waiting = rig.post("c").await.unwrap();
    rig.runtime.cancel(waiting).await.unwrap();
    rig.next().await.fail().await;
    rig.edit("c", "C", waiting).await.unwrap();
    rig.next().await.append().await;
    rig.turn("d").await;
    assert_eq!(rig.state().await, json!(["A", "b", "C", "d"]));
}

#[tokio::test]
async fn an_interrupted_refund_is_still_reported_after_a_regenerate_that_was_stopped() {
    for is_stopped in [true, false] {
        let rig = Rig::start().await;
        let paid = rig.post("a").await.unwrap();
        let mut function = rig.next().await;
        function.call(refund("at_most_once")).await;
        function.fail().await;
        rig.post("b").await.unwrap();
        let function = rig.next().await;
        let report = function.interrupted();
        assert_eq!(report[0]["steps"][0]["input"], json!({ "usd": 5 }));
        let old = function.append().await;

        let new = rig.edit("b", "B", old).await.unwrap();
        let function = rig.next().await;
        assert_eq!(function.interrupted(), report);
        if is_stopped {
            rig.runtime.cancel(new).await.unwrap();
        } else {
            function.append().await;
        }
        rig.send("c").await;
        let function = rig.next().await;
        let interrupted = function.interrupted();
        if is_stopped {
            assert_eq!(column(&interrupted, "run_id"), json!([paid, new]));
            assert_eq!(interrupted[0], report[0]);
        }
        function.append().await;
        assert_eq!(rig.state().await, json!(["a", "B", "c"]));
    }
}

#[tokio::test]
async fn a_regenerate_that_has_failed_is_retried_with_what_it_got() {
    let rig = Rig::start().await;
    rig.send("a").await;
    rig.next().await.fail().await;
    let old = rig.chat("b", &[]).await;
    let new = rig.edit("b", "B", old).await.unwrap();
    rig.next().await.fail().await;
    rig.runtime.retry(new, Box::default()).await.unwrap();
    rig.next().await.append().await;
    rig.turn("c").await;
    assert_eq!(rig.state().await, json!(["a", "B", "c"]));
}

#[tokio::test]
async fn a_regenerate_whose_run_a_crash_has_prevented_changes_nothing() {
    for is_repeated in [false, true] {
        let rig = Rig::start().await;
        let old = rig.chat("a", &[]).await;
        rig.settled().await;
        let lost = rig.of_page("a", json!("A"), Some(old));
        rig.stuck(lost.clone(), &rig.faults.holds_append).await;
        let rig = rig.crash().await;
        assert_eq!(rig.shown().await, [old]);
        let (request, state) = match is_repeated {
            true => (lost, json!(["A"])),
            false => (rig.message("b"), json!(["a", "b"])),
        };
        rig.submit(request).await.unwrap();
        rig.next().await.append().await;
        assert_eq!(rig.state().await, state);
    }
}

#[tokio::test]
async fn only_the_latest_turn_of_a_page_on_an_idle_line_is_replaced() {
    let rig = Rig::start().await;
    let again = async |id: &str, turn| rig.edit(id, "again", turn).await.unwrap_err();
    let first = rig.post("a").await.unwrap();
    assert_eq!(again("a", first).await, Irreplaceable::Busy);
    rig.next().await.append().await;
    assert_eq!(again("another id", first).await, Irreplaceable::NotLatest);
    let unsent = rig.turn("b").await;
    assert_eq!(again("a", first).await, Irreplaceable::NotLatest);
    assert_eq!(again("b", unsent).await, Irreplaceable::NotLatest);

    rig.post("c").await.unwrap();
    let taken = rig.post("d").await.unwrap();
    let mut function = rig.next().await;
    function.call(super::inbox()).await;
    function.append().await;
    rig.settled().await;
    assert_eq!(again("d", taken).await, Irreplaceable::Shared);
    let asking = rig.post("e").await.unwrap();
    let mut function = rig.next().await;
    rig.answer(&mut function, "f").await;
    function.append().await;
    assert_eq!(again("e", asking).await, Irreplaceable::Shared);

    let old = rig.chat("g", &[]).await;
    rig.settled().await;
    rig.node.store.retire_ended();
    assert_eq!(again("g", old).await, Irreplaceable::Gone);
    assert_eq!(rig.view().await.turns, 6);
}

#[tokio::test]
async fn a_turn_with_an_at_most_once_call_is_not_replaced_also_if_a_child_run_has_made_it() {
    let in_child = |delivery: &str| {
        let step = json!({ "id": "pay", "tool": "effect", "input": {}, "delivery": delivery });
        let plans = json!({ "pay": { "steps": [step] } });
        json!({ "id": "child", "plan": "pay", "_plans": plans, "options": { "child_runs": true } })
    };
    let refused = Some(Irreplaceable::AtMostOnce);
    for (delivery, expected) in [("at_most_once", refused), ("at_least_once", None)] {
        for call in [refund(delivery), in_child(delivery)] {
            let rig = Rig::start().await;
            let old = rig.chat("a", std::slice::from_ref(&call)).await;
            assert_eq!(rig.edit("a", "A", old).await.err(), expected, "{call}");
        }
    }
}
