//! A script for a store that fails as planned, and the examination of what is left.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crane_core::ShardId;

use super::super::kit::{
    ModelRun, TestClock, assert_holds, copy, epoch, memory_dir, row_write, run_id, tight, write,
    write_rows,
};
use super::model::{Model, Random, is_alive};
use super::power::Synced;
use crate::RunStore;
use crate::conformance::{large_write, sample_payload};
use crate::embedded::{EmbeddedStore, Options, verify};
use crate::faults::{Faults, Order};

/// Steps of the script; enough for every point to be passed several times.
const STEPS: u64 = 220;

/// A plan to fail: what to order at which passing of which point.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) point: &'static str,
    pub(super) passing: u32,
    pub(super) order: Order,
    /// Order it from then on at each passing.
    pub(super) forever: bool,
}

pub(super) struct Watched {
    pub(super) faults: Faults,
    pub(super) synced: Arc<Mutex<Synced>>,
    pub(super) fired: Arc<Mutex<u32>>,
}

pub(super) fn watch(dir: &Path, plan: Option<Plan>) -> Watched {
    let synced = Arc::new(Mutex::new(Synced::default()));
    let fired = Arc::new(Mutex::new(0));
    let (dir, watching, counting) = (dir.to_owned(), Arc::clone(&synced), Arc::clone(&fired));
    let passed = Mutex::new((0, false));
    let faults = Faults::new(move |point| {
        let mut passed = passed.lock().unwrap();
        let mut order = Order::Continue;
        if let Some(plan) = plan
            && plan.point == point
        {
            passed.0 += 1;
            if passed.0 == plan.passing || plan.forever && passed.0 > plan.passing {
                *counting.lock().unwrap() += 1;
                order = plan.order;
            }
        }
        // A sync that was left out has put nothing on disk.
        passed.1 |= point == "journal.sync" && order == Order::Skip;
        let unsynced = point == "journal.synced" && passed.1;
        if !unsynced {
            watching.lock().unwrap().watch(&dir, point);
        }
        order
    });
    Watched {
        faults,
        synced,
        fired,
    }
}

pub(super) fn options(dir: &Path, clock: &TestClock, faults: Faults) -> Options {
    let mut options = Options::new(dir, clock.as_clock());
    tight(&mut options);
    options.faults = faults;
    options
}

/// Runs the script until it is over or the store has died; returns whether it lives.
pub(super) async fn play(
    store: &EmbeddedStore,
    model: &mut Model,
    clock: &TestClock,
    from: u64,
) -> bool {
    let Ok(fences) = store.acquire(vec![ShardId(0)]).await else {
        return false;
    };
    let epoch = fences[0].epoch;
    let mut random = Random(from + 1);
    for step in from..from + STEPS {
        let lives = match random.below(20) {
            0 => {
                let write = row_write(step, Some(run_id(step)));
                let outcome = write_rows(store, write.clone()).await;
                model.note_rows(write, &outcome)
            }
            1 | 2 => is_alive(&store.checkpoint().await),
            3 if step > from + STEPS / 2 && model.mortal => {
                clock.advance(Duration::from_secs(30 * 24 * 3600));
                is_alive(&store.checkpoint().await)
            }
            _ => {
                let mut run = model.pick(&mut random, step);
                if random.below(8) == 0 {
                    store.passivate(run.run);
                }
                let ends = random.below(4) == 0;
                let bytes = usize::try_from(random.below(400)).unwrap();
                // Few enough for runs to share them, and for removed ones to come again. The smaller ones go into the journal.
                let size = if step % 2 == 0 { 60 } else { 300 };
                let payload = (bytes % 4 == 0).then(|| sample_payload(step % 16, size));
                let append = run.next_with(epoch, bytes, payload.as_ref(), ends);
                let outcome = write(store, append).await;
                model.note(run, outcome)
            }
        };
        if !lives || (step % 5 == 0 && !change_large(store, model, step).await) {
            return false;
        }
    }
    true
}

/// Sets a row of the large table and deletes another, of enough bytes for merges of several steps.
async fn change_large(store: &EmbeddedStore, model: &mut Model, step: u64) -> bool {
    let text = format!("\"{step:0600}\"");
    let write = large_write([(step % 23, Some(text)), (step % 37 + 9, None)]);
    let outcome = write_rows(store, write.clone()).await;
    model.note_large(write, &outcome)
}

/// Opens an image of a disk, compares it with the model, continues with it, verifies it.
pub(super) async fn examine(image: &Path, model: &Model, clock: &TestClock) -> Vec<String> {
    let store = match EmbeddedStore::open(options(image, clock, Faults::default())) {
        Ok(store) => store,
        Err(error) => return vec![format!("it does not open: {error}")],
    };
    let mut wrong = model.compare(&store).await;
    let epoch = epoch(&store).await;
    let mut more = ModelRun::new(99_999);
    for _ in 0..4 {
        write(&store, more.next(epoch, 900, false)).await.unwrap();
    }
    store.checkpoint().await.unwrap();
    store.close().await.unwrap();
    drop(store);
    let findings = verify(image).unwrap().findings;
    wrong.extend(findings.iter().map(|finding| format!("{finding:?}")));
    let again = EmbeddedStore::open(options(image, clock, Faults::default())).unwrap();
    assert_holds(again.load(more.run).await.unwrap(), &more);
    wrong
}

/// Plays the script against a store that fails as planned. Returns whether the point was passed
/// that often, and what is wrong afterwards.
pub(super) async fn fail(plan: Plan, seed: u64, mortal: bool) -> (bool, Vec<String>) {
    let script = async |store: &EmbeddedStore, model: &mut Model, clock: &TestClock| {
        play(store, model, clock, seed).await
    };
    fail_in(plan, mortal, None, script).await
}

/// Plays any `script` against a store that fails as planned, and returns what `fail` does. `segment_bytes` is for a
/// script that needs larger segments.
pub(super) async fn fail_in(
    plan: Plan,
    mortal: bool,
    segment_bytes: Option<u64>,
    script: impl AsyncFnOnce(&EmbeddedStore, &mut Model, &TestClock) -> bool,
) -> (bool, Vec<String>) {
    let dir = memory_dir();
    let data = dir.path().join("data");
    let clock = TestClock::default();
    let watched = watch(&data, Some(plan));
    let mut model = Model {
        mortal,
        ..Model::default()
    };
    let mut options = options(&data, &clock, watched.faults.clone());
    options.segment_bytes = segment_bytes.unwrap_or(options.segment_bytes);
    if let Ok(store) = EmbeddedStore::open(options)
        && script(&store, &mut model, &clock).await
    {
        // A failure on the way out is as good as any.
        let _ = store.close().await;
    }
    let fired = *watched.fired.lock().unwrap() > 0;
    let mut wrong = Vec::new();
    for power in [true, false] {
        let image = dir.path().join(format!("image-{power}"));
        copy(&data, &image);
        if power {
            watched.synced.lock().unwrap().cut_power(&data, &image);
        }
        let found = examine(&image, &model, &clock).await;
        wrong.extend(
            found
                .into_iter()
                .map(|what| format!("power cut {power}: {what}")),
        );
    }
    (fired, wrong)
}
