//! Dying in a chat whose values share chunks, while retention removes its earlier turns.

use std::time::Duration;

use super::model::{Model, is_alive};
use super::script::{Plan, fail_in};
use crate::RunStore;
use crate::conformance::sample_chat;
use crate::embedded::EmbeddedStore;
use crate::embedded::tests::kit::{ModelRun, TestClock, write};
use crate::faults::{Order, POINTS};

/// A recipe with a few leaves fits into a journal with such segments, and one with a large chunk does not.
const SEGMENT_BYTES: u64 = 96 << 10;

/// Each turn names the state of the one before, which then ends, and sets the next.
async fn talk(store: &EmbeddedStore, model: &mut Model, clock: &TestClock) -> bool {
    let (epoch, mut last) = (store.epoch(), ModelRun::new(0));
    for turn in 10..40 {
        let mut run = ModelRun::new(turn);
        for length in [turn, turn + 1] {
            let append = run.next_with(epoch, 1_000, Some(&sample_chat(0..length)), false);
            if !model.note(run.clone(), write(store, append).await) {
                return false;
            }
        }
        let outcome = write(store, last.next(epoch, 1, true)).await;
        if turn % 8 == 0 {
            clock.advance(Duration::from_secs(30 * 24 * 3600));
        }
        if !model.note(last, outcome) || (turn % 4 == 0 && !is_alive(&store.checkpoint().await)) {
            return false;
        }
        last = run;
    }
    true
}

async fn fail(point: &'static str, passing: u32, order: Order) -> Vec<String> {
    let forever = order == Order::Skip;
    let plan = Plan {
        point,
        passing,
        order,
        forever,
    };
    let (fired, wrong) = fail_in(plan, true, Some(SEGMENT_BYTES), talk).await;
    assert!(fired, "{plan:?} was never reached");
    wrong
}

#[tokio::test]
#[ignore = "slow"]
async fn nothing_is_lost_by_a_crash_among_chunks() {
    let points = POINTS.iter().filter(|point| point.starts_with("payload."));
    let others = [("journal.sync", 42), ("journal.synced", 80)];
    for (point, passing) in points.map(|point| (*point, 6)).chain(others) {
        let wrong = fail(point, passing, Order::Crash).await;
        assert_eq!(wrong, Vec::<String>::new(), "{point}");
    }
}

/// The control of the test above.
#[tokio::test]
#[ignore = "slow"]
async fn a_chunk_that_is_not_synced_is_noticed() {
    let wrong = fail("payload.directory_sync", 2, Order::Skip).await;
    assert!(
        wrong.iter().any(|what| what.contains("its part")),
        "{wrong:?}"
    );
    assert!(
        wrong.iter().all(|what| what.starts_with("power cut true")),
        "{wrong:?}"
    );
}
