//! The caps of one node that is alone, in paused time: who is woken, and when.

use std::time::Duration;

use crane_core::Epoch;
use crane_core::cap::Settings;
use crane_store::Fence;
use crane_store::memory::MemoryStore;
use serde_json::{Value, json};

use super::*;
use crate::support::supervised::faults::assert_recovers;

const ECHO: Resource<'static> = Resource::Call {
    name: "echo",
    endpoint: None,
};

struct Node {
    caps: Caps,
    waker: CapWaker,
    woken: Arc<Notify>,
}

impl Node {
    /// A node whose time of day is always this.
    async fn start(store: &Arc<MemoryStore>, time: i64) -> Self {
        let caps = Caps::new(store.clone(), Clock::new(move || Timestamp(time)));
        let fence = Fence {
            shard: cap::SHARD,
            epoch: Epoch(1),
        };
        caps.own(Arc::new(ShardTerm::new(
            fence,
            None,
            Vec::new(),
            Default::default(),
        )));
        caps.refresh().await.unwrap();
        caps.start(|_| 1);
        let woken = Arc::new(Notify::new());
        let notify = woken.clone();
        let waker: CapWaker = Arc::new(move |_: &Tenant| notify.notify_one());
        Self { caps, waker, woken }
    }

    async fn put(&self, settings: Option<Value>) {
        let now = self.caps.0.clock.now();
        let cap = settings.map(|settings| Cap {
            settings: Settings::read(&settings).unwrap(),
            created_at: now,
            updated_at: now,
        });
        let put = self.caps.rows().update("c", |_| Ok::<_, ()>(cap.clone()));
        put.await.unwrap().unwrap();
    }

    fn take(&self) -> Result<Option<CapPermit>, CapBlocked> {
        self.caps.take(ECHO, &Share::default(), 0, &self.waker)
    }

    /// Tries again whenever it is woken.
    async fn admitted(&self) -> Option<CapPermit> {
        loop {
            self.woken.notified().await;
            if let Ok(permit) = self.take() {
                return permit;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_is_woken_by_a_free_place_and_by_the_end_of_its_cap() {
    let node = Node::start(&Arc::new(MemoryStore::new()), 0).await;
    assert!(node.take().unwrap().is_none());
    let cap = json!({ "on": ["e*"], "parallel": 1 });
    node.put(Some(cap)).await;
    let first = node.take().unwrap().unwrap();
    let blocked = node.take().unwrap_err();
    assert_eq!(blocked.shortage, Shortage::Places);
    assert_eq!(node.caps.obstacle(ECHO, &Tenant::default()), Some(blocked));
    drop(first);
    let second = node.admitted().await;
    assert!(second.is_some() && node.take().is_err());
    node.put(None).await;
    assert!(node.admitted().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_waiter_is_woken_after_a_panic_of_the_task() {
    let node = Node::start(&Arc::new(MemoryStore::new()), 0).await;
    node.put(Some(json!({ "on": ["echo"], "parallel": 1 })))
        .await;
    let first = node.take().unwrap();
    assert!(node.take().is_err());
    drop(first);
    assert_recovers("caps", async { assert!(node.admitted().await.is_some()) }).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_gives_no_new_burst() {
    let store = Arc::new(MemoryStore::new());
    let first = Node::start(&store, 0).await;
    let cap = json!({ "on": ["echo"], "rate": "1/1m", "burst": 2 });
    first.put(Some(cap)).await;
    assert!(first.take().is_ok() && first.take().is_ok() && first.take().is_err());
    drop(first);
    let begun = Instant::now();
    let second = Node::start(&store, 1).await;
    assert_eq!(second.take().unwrap_err().shortage, Shortage::Rate);
    assert!(second.admitted().await.is_some());
    assert!(begun.elapsed() >= Duration::from_secs(60));
}
