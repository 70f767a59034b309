//! What is counted of runs, after any order of requests: finished = submitted + reopened - unfinished.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crane_core::{Limits, RunStatus};
use crane_store::memory::MemoryStore;
use serde_json::{Value, json};

use super::shared::SharedStore;
use super::{Node, World, one};
use crate::Owning;

/// Marsaglia's xorshift64: requests in another order for each seed, and the same again.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % limit as u64).unwrap()
    }
}

fn failing() -> Value {
    json!({ "steps": [{
        "id": "a", "tool": "web", "input": { "host": "down" },
        "retry": { "max_attempts": 1 }, "start_within": "0s",
    }] })
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn finished_runs_add_up_whatever_is_asked_of_them() {
    for seed in 1..=20 {
        let store = Arc::new(MemoryStore::new());
        // It keeps the paused clock from jumping over writes.
        let outer = Arc::new(SharedStore::new(store.clone()));
        let (world, limits) = (Arc::new(World::new()), Limits::default());
        let node = Node::owning(store, outer, world, limits, Owning::All).await;
        node.world.failing.store(true, Ordering::SeqCst);
        let mut random = Random(seed * 0x9e37_79b9);
        let mut runs = Vec::new();
        for _ in 0..60 {
            let plan = match random.below(3) {
                0 => one("block"),
                1 => one("echo"),
                _ => failing(),
            };
            match random.below(6) {
                0 | 1 => runs.push(node.submit(plan).await),
                2 => node.world.open.add_permits(1),
                _ if runs.is_empty() => {}
                // Most of these are refused: the run has ended, or has not.
                3 | 4 => {
                    let run = runs[random.below(runs.len())];
                    drop(node.runtime.cancel(run).await);
                }
                _ => {
                    let run = runs[random.below(runs.len())];
                    drop(node.runtime.retry(run, Box::default()).await);
                }
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let counts = node.runtime.counts().await.unwrap();
        let unfinished = |status| counts.get(&status).copied().unwrap_or(0) as u64;
        let unfinished = unfinished(RunStatus::Pending)
            + unfinished(RunStatus::Running)
            + unfinished(RunStatus::Waiting);
        let (submitted, reopened, finished) = node.runtime.counted_runs();
        assert_eq!(submitted, runs.len() as u64, "seed {seed}");
        assert_eq!(finished, submitted + reopened - unfinished, "seed {seed}");
        assert!(reopened > 0, "seed {seed}");
    }
}
