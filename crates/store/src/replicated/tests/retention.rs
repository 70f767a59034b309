//! Retention by age, when the clocks of the members differ.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::kit::{Site, THREE, eventually, expect_run, join, open, take_over};
use crate::conformance::TestClock;
use crate::embedded::tests::kit::ModelRun;
use crate::faults::{Faults, Order};
use crate::{RunStore as _, Write, commit};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

#[tokio::test]
#[ignore = "slow"]
async fn removes_runs_only_by_the_clocks_of_a_majority() {
    let site = Site::small();
    let (clock, looks) = (TestClock::default(), Arc::new(AtomicU32::new(0)));
    let (mut fast, counted) = (site.options("c", &THREE), Arc::clone(&looks));
    (fast.local.now, fast.local.retention.age) = (clock.as_clock(), Duration::from_secs(8));
    fast.local.faults = Faults::new(move |point| {
        counted.fetch_add((point == "history.retire").into(), Ordering::SeqCst);
        Order::Continue
    });
    let (a, _b, c) = tokio::join!(
        join(&site, "a", &THREE),
        join(&site, "b", &THREE),
        open(fast)
    );
    let (c, fences, mut run) = (c.unwrap(), take_over(&a).await, ModelRun::new(1));
    let append = run.next(fences[usize::from(run.run.shard().0)].epoch, 10, true);
    commit(&a, Write::Append(append)).await.unwrap();
    expect_run(&c, &run).await;

    clock.advance(YEAR);
    let before = looks.load(Ordering::SeqCst);
    let has_looked = async || (looks.load(Ordering::SeqCst) >= before + 3).then_some(());
    let checkpoint = async {
        c.checkpoint().await.unwrap();
        std::future::pending().await
    };
    tokio::select! {
        () = eventually("retention has run three times", has_looked) => {}
        () = checkpoint => {}
    }
    expect_run(&a, &run).await;

    site.clock.advance(YEAR);
    let is_removed = async || a.summary(run.run).await.ok()?.is_none().then_some(());
    eventually("the run is removed", is_removed).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn proposes_no_horizon_in_the_future() {
    let site = Site::new(|options| {
        (
            options.local.retention.bytes,
            options.local.history_segment_bytes,
        ) = (0, 4 << 10);
    });
    let a = join(&site, "a", &[]).await;
    let fences = take_over(&a).await;
    let future = site.clock.as_clock()().after(YEAR);
    let mut runs = Vec::from_iter((0..200).map(ModelRun::new));
    for run in &mut runs {
        let mut append = run.next(fences[usize::from(run.run.shard().0)].epoch, 100, true);
        append.summary.completed_at = Some(future);
        commit(&a, Write::Append(append)).await.unwrap();
    }
    let is_reported = async || (site.notices("ended in the future") > 0).then_some(());
    eventually("the notice", is_reported).await;
    assert!(a.summary(runs[0].run).await.unwrap().is_some());
}
