//! The pause, the quota and the order of the queue of a model after a restart.

use crane_core::ids::SHARD_COUNT;
use crane_core::tenant::Share;
use crane_core::{Json, ShardId};
use crane_store::RowQuery;
use crane_store::tables::BREAKERS;

use super::*;
use crate::admission::{self, Blocked, Cause};
use crate::tools::entry::ToolEntry;

impl Rig {
    /// A node with so many requests a minute, whose clock stands still at this second.
    async fn at_second(store: &Arc<MemoryStore>, second: u32, requests: u64) -> Self {
        let clock = Clock::new(move || START.after(second * SECOND));
        Self::on(store.clone(), clock, |model| {
            model.requests_per_minute = Some(requests);
        })
        .await
    }

    fn gate(&self) -> Arc<ToolEntry> {
        let model = self.runtime.services().tools.model("m").unwrap();
        model.gate.clone()
    }

    /// Why a new call would have to wait.
    fn obstacle(&self) -> Option<Blocked> {
        let (gate, share) = (self.gate(), Share::default());
        let request = admission::Request::task(&gate.spec().name, &share);
        let admission = &self.runtime.services().admission;
        gate.try_admit(admission, request).err()
    }
}

fn wait(cause: Cause, second: u32) -> Blocked {
    let until = Some(START.after(second * SECOND));
    Blocked::at_gate(cause, until)
}

/// Returns the row of the model's gate when it is stored and differs from `old`.
async fn stored(store: &MemoryStore, old: Option<&Json>) -> Json {
    let begun = std::time::Instant::now();
    let query = || RowQuery::of((0..SHARD_COUNT).map(ShardId).collect(), BREAKERS);
    loop {
        let row = store.rows(query()).await.unwrap().pop();
        if let Some(row) = row.filter(|row| Some(&row.value) != old) {
            return row.value;
        }
        assert!(begun.elapsed() < 60 * SECOND, "missing row");
        tokio::task::yield_now().await;
    }
}

/// Uses up a quota of one request at this second, and returns the stored row.
async fn use_up(store: &Arc<MemoryStore>, second: u32) -> Json {
    let rig = Rig::at_second(store, second, 1).await;
    rig.call(asking("quick", false), &[]).await.result.unwrap();
    tokio::select! {
        called = rig.call(asking("quick", false), &[]) => panic!("{called:?}"),
        row = stored(store, None) => row,
    }
}

#[tokio::test(start_paused = true)]
async fn keeps_a_pause_after_a_crash_until_a_reset() {
    let store = Arc::new(MemoryStore::new());
    let rig = Rig::at_second(&store, 0, 100).await;
    rig.call(asking("rate_limited", false), &[]).await;
    stored(&store, None).await;
    let rig = Rig::at_second(&Arc::new(store.reopen()), 1, 100).await;
    assert_eq!(rig.obstacle(), Some(wait(Cause::Pause, 3)));
    rig.runtime.reset_model("m").unwrap();
    assert_eq!(rig.obstacle(), None);
}

#[tokio::test(start_paused = true)]
async fn keeps_a_used_up_quota_after_a_crash() {
    // The last node has a higher limit.
    let used_up = Some(wait(Cause::Rate, 60));
    for (second, requests, expected) in [(10, 1, used_up), (60, 1, None), (10, 2, None)] {
        let store = Arc::new(MemoryStore::new());
        use_up(&store, 0).await;
        let rig = Rig::at_second(&Arc::new(store.reopen()), second, requests).await;
        assert_eq!(rig.obstacle(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn keeps_a_pause_as_short_when_the_clock_is_set_back() {
    let store = Arc::new(MemoryStore::new());
    let rig = Rig::at_second(&store, 1_000, 100).await;
    rig.call(asking("rate_limited", false), &[]).await;
    stored(&store, None).await;
    let rig = Rig::at_second(&Arc::new(store.reopen()), 0, 100).await;
    assert_eq!(rig.obstacle(), Some(wait(Cause::Pause, 3)));
}

#[tokio::test(start_paused = true)]
async fn closes_a_quota_only_once_when_the_clock_is_set_back() {
    let store = Arc::new(MemoryStore::new());
    let old = use_up(&store, 1_000).await;
    let store = Arc::new(store.reopen());
    let rig = Rig::at_second(&store, 0, 1).await;
    assert_eq!(rig.obstacle(), Some(wait(Cause::Rate, 60)));
    stored(&store, Some(&old)).await;
    let rig = Rig::at_second(&Arc::new(store.reopen()), 60, 1).await;
    assert_eq!(rig.obstacle(), None);
}

#[tokio::test(start_paused = true)]
async fn puts_a_call_that_returns_ahead_of_younger_ones() {
    let rig = Rig::with(|model| model.requests_per_minute = Some(1)).await;
    let (gate, admission) = (&rig.gate(), &rig.runtime.services().admission);
    let share = Share::default();
    let request = admission::Request::task(&gate.spec().name, &share);
    drop(gate.try_admit(admission, request).unwrap());
    let start = Instant::now();
    let calls = [None, Some(SECOND), Some(2 * SECOND)].map(|age| async move {
        let limit = WaitLimit::of_step(None).queued_since(age.map(|age| START.before(age)));
        drop(gate.acquire(admission, request, limit).await.unwrap());
        start.elapsed().as_secs()
    });
    assert_eq!(join_all(calls).await, [180, 120, 60]);
}
