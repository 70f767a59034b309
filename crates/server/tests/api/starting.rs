//! When runs start: schedules and concurrency keys, in paused time.

mod concurrency;
mod schedules;

use std::time::Duration;

use crane_actors::Runtime;
use crane_core::{NodeName, Timestamp};
use crane_store::memory::MemoryStore;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::*;

/// A node whose clock is tokio's, and starts half a second after midnight.
pub(super) struct Timed {
    bench: Bench,
    pub(super) store: Arc<MemoryStore>,
    /// The tasks that start ticks: one as a rule.
    tickers: JoinSet<()>,
    _pace: JoinSet<()>,
}

impl std::ops::Deref for Timed {
    type Target = Bench;

    fn deref(&self) -> &Bench {
        &self.bench
    }
}

impl Timed {
    pub(super) async fn new() -> Self {
        let (start, first) = (
            Instant::now(),
            "2026-07-01T00:00:00.5Z".parse::<Timestamp>().unwrap(),
        );
        let (store, mut pace, mut config) = (
            Arc::new(MemoryStore::new()),
            JoinSet::new(),
            Config::default(),
        );
        // Queued runs need no slot.
        config.limits.active_runs = 2;
        pace.spawn(workers::keep_pace(store.clone()));
        let options = Options {
            clock: Clock::new(move || first.after(start.elapsed())),
            ..options(store.clone(), &config, Owning::All)
        };
        let runtime = Runtime::start(options).await.unwrap();
        let alone = crane_router::Router::alone(runtime.clone(), NodeName::new("north"));
        let api = Api::new(Parts {
            node: Node::of(runtime, alone, store.clone()),
            name: "north".to_owned(),
            limits: config.limits,
            config: config.api,
            life: Life::default(),
        });
        let mut node = Self {
            bench: Bench {
                router: router(api.clone()),
                api,
            },
            store,
            tickers: JoinSet::new(),
            _pace: pace,
        };
        node.tick();
        node
    }

    fn tick(&mut self) {
        let runtime = self.api.node.runtime().clone();
        self.tickers
            .spawn(async move { runtime.keep_schedules().await });
    }

    /// One field of all runs, oldest first, after so many seconds.
    pub(super) async fn after(&self, seconds: u64, field: &str) -> String {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let values = each(&self.get("/runs?limit=100").await.json(), field);
        Vec::from_iter(
            values
                .as_array()
                .unwrap()
                .iter()
                .rev()
                .map(|value| value.as_str().unwrap_or("-")),
        )
        .join(" ")
    }

    pub(super) async fn order(&self, path: &str) -> Answer {
        self.post(path, &json!({})).await
    }
}

fn waits() -> Value {
    json!([{ "id": "a", "wait": { "signal": "go" } }])
}
