//! The queue for room, in paused time.
#![allow(clippy::unwrap_used)]

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

/// The most bytes that fifty jobs have had together, each of which grows in steps to 100 bytes.
async fn peak(limit: usize) -> u64 {
    let memory = Memory::new(limit);
    let (taken, peak) = (AtomicU64::new(0), AtomicU64::new(0));
    let job = async |_| {
        let hold = memory.hold();
        for bytes in [25, 50, 75, 100] {
            hold.cover(bytes).await;
            peak.fetch_max(
                taken.fetch_add(25, Ordering::Relaxed) + 25,
                Ordering::Relaxed,
            );
            sleep(Duration::from_secs(3)).await;
        }
        taken.fetch_sub(100, Ordering::Relaxed);
    };
    timeout(HOUR, join_all((0..50).map(job))).await.unwrap();
    assert_eq!(
        memory.in_use(),
        MemoryUse {
            bytes: 0,
            waiters: 0
        }
    );
    peak.into_inner()
}

#[tokio::test(start_paused = true)]
async fn jobs_that_grow_all_finish_within_the_limit() {
    assert!((300..=400).contains(&peak(400).await));
    assert_eq!(peak(usize::MAX).await, 5_000);
}

#[tokio::test(start_paused = true)]
async fn jobs_larger_than_the_limit_pass_alone() {
    assert_eq!(peak(20).await, 100);
}

#[tokio::test(start_paused = true)]
async fn later_work_does_not_pass_a_waiter_unless_that_gives_up() {
    let memory = Memory::new(100);
    let [first, large, later] = [(); 3].map(|()| memory.hold());
    first.cover(50).await;
    let mut waiting = Box::pin(large.cover(70));
    assert!(timeout(HOUR, &mut waiting).await.is_err());
    assert!(!later.try_cover(1));
    drop(waiting);
    assert!(later.try_cover(1));
}

#[tokio::test(start_paused = true)]
async fn clients_go_first_but_not_for_ever() {
    let memory = Memory::new(100);
    let (first, run) = (memory.hold(), memory.hold());
    first.cover(50).await;
    let mut waiting = pin!(run.cover(70));
    assert!(waiting.as_mut().now_or_never().is_none());
    assert!(memory.urgent_hold().try_cover(1));
    sleep(MEMORY_HEAD_START).await;
    assert!(!memory.urgent_hold().try_cover(1));
}

#[tokio::test(start_paused = true)]
async fn a_value_counts_once_and_blocks_nobody_for_ever() {
    let memory = Memory::new(1 << 20);
    memory.count(&Json::from_string("1".repeat(UNCOUNTED_BYTES)));
    let value = Json::from_string("1".repeat(1 << 20));
    let clone = value.clone();
    memory.count(&value);
    memory.count(&clone);
    drop(value);
    assert_eq!(memory.in_use().bytes, 5 << 18);
    assert!(!memory.hold().try_cover(1));
    timeout(2 * MEMORY_STALL, memory.hold().cover(1))
        .await
        .unwrap();
    drop(clone);
    assert_eq!(memory.in_use().bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn a_timeout_counts_the_work_and_not_the_wait() {
    for (seconds, is_in_time) in [(4, true), (6, false)] {
        let memory = Memory::new(100);
        let (first, hold) = (memory.hold(), memory.hold());
        first.cover(100).await;
        let work = async {
            sleep(Duration::from_secs(5)).await;
            hold.cover(50).await;
            sleep(Duration::from_secs(seconds)).await;
        };
        let release = async {
            sleep(Duration::from_secs(100)).await;
            first.set(0);
        };
        let (done, ()) = tokio::join!(hold.timeout(Duration::from_secs(10), work), release);
        assert_eq!(done.is_some(), is_in_time);
    }
}
