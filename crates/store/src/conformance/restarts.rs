//! Conformance tests for a run's life cycle in the store: passivation (its actor stops), its end, retries, restarts and
//! retention. `Session::tell` stores a sample run's new events, and `Session::expect` asserts that the store holds
//! exactly what was written of the run.

use crane_core::{RunStatus, Timestamp};
use futures_util::StreamExt;

use super::sample::SampleRun;
use super::{Open, Retire, Session};
use crate::{Error, Fence, Filter, Page, Unfinished, Write, commit};

/// A run whose actor has stopped is read and continues as before.
pub async fn a_passivated_run_is_loaded_and_continued(open: &Open) {
    let session = Session::start(open).await;
    let mut samples: Vec<SampleRun> = (0..20).map(SampleRun::plain).collect();
    for sample in &mut samples {
        session.tell(sample.start().step("1").wait()).await;
        session.store.passivate(sample.run);
    }
    let done = session.store.checkpoint().await;
    done.expect("the checkpoint succeeds");
    for sample in &mut samples {
        session.expect(sample).await;
        session.tell(sample.step("2")).await;
        session.expect(sample).await;
        session.store.passivate(sample.run);
    }
    let session = session.restart(open).await;
    for sample in &mut samples {
        session.expect(sample).await;
        session.tell(sample.end(RunStatus::Completed)).await;
        session.store.passivate(sample.run);
        session.expect(sample).await;
    }
}

/// An ended run is read at once, after a checkpoint, and after a restart.
pub async fn an_ended_run_is_loaded(open: &Open) {
    let session = Session::start(open).await;
    let mut sample = SampleRun::plain(1);
    session.tell(&mut sample).await;
    session
        .tell(sample.start().step("1").end(RunStatus::Cancelled))
        .await;
    session.expect(&sample).await;
    let done = session.store.checkpoint().await;
    done.expect("the checkpoint succeeds");
    session.expect(&sample).await;
    let session = session.restart(open).await;
    session.expect(&sample).await;
    assert_eq!(unfinished(&session, session.fences()).await, []);
}

/// A retried run is live again with all its events, and never appears as two runs.
pub async fn an_ended_run_can_be_reopened_and_ends_again(open: &Open) {
    let mut session = Session::start(open).await;
    let mut sample = SampleRun::plain(1);
    for round in 0..3 {
        session.tell(sample.step("1").end(RunStatus::Failed)).await;
        if round > 0 {
            let done = session.store.checkpoint().await;
            done.expect("the checkpoint succeeds");
        }
        if round == 1 {
            session = session.restart(open).await;
        }
        session.expect(&sample).await;
        assert_eq!(unfinished(&session, session.fences()).await, []);
        session.tell(sample.reopen()).await;
        session.expect(&sample).await;
        if round == 2 {
            session = session.restart(open).await;
        }
        let live = Unfinished {
            labels: (!sample.labels.is_empty()).then(|| sample.labels.clone().into()),
            run: sample.run,
            summary: sample.summary(),
        };
        assert_eq!(unfinished(&session, session.fences()).await, [live]);
        assert_one_run(&session, &sample).await;
    }
    session.tell(sample.end(RunStatus::Completed)).await;
    let session = session.restart(open).await;
    session.expect(&sample).await;
    assert_one_run(&session, &sample).await;
}

/// A closed store refuses writes with an error.
pub async fn writes_after_close_are_refused(open: &Open) {
    let session = Session::start(open).await;
    let mut sample = SampleRun::plain(1);
    session.tell(&mut sample).await;
    let closed = session.store.close().await;
    closed.expect("the store closes");
    let next = sample.clone().start().next_batch(session.epoch(sample.run));
    let result = session.write(next).await;
    assert!(matches!(result, Err(Error::Fatal(_))), "{result:?}");
    let write = super::rows::write("todo_store", "late", &[("a", Some("1"))]);
    let result = commit(&*session.store, Write::Rows(write)).await;
    assert!(matches!(result, Err(Error::Fatal(_))), "{result:?}");
    drop(session);
    let session = Session::start(open).await;
    session.expect(&sample).await;
}

/// A *probe* is a test write that stores nothing. It is answered when a real write would be, changes nothing that can
/// be read, and fails once the store does not write any more.
pub async fn a_probe_goes_the_way_of_a_write_and_leaves_no_trace(open: &Open) {
    let session = Session::start(open).await;
    let mut sample = SampleRun::plain(1);
    session.store.probe().await.expect("an empty store writes");
    session.tell(&mut sample).await;
    let probes = [session.store.probe(), session.store.probe()];
    session.tell(sample.start().step("1")).await;
    for probe in probes {
        probe.await.expect("the store writes");
    }
    session.expect(&sample).await;
    let session = session.restart(open).await;
    session.expect(&sample).await;
    let counts = session.store.counts().await.expect("runs are counted");
    assert_eq!(counts.values().sum::<usize>(), 1);
    session.store.close().await.expect("the store closes");
    let late = session.store.probe().await;
    assert!(matches!(late, Err(Error::Fatal(_))), "{late:?}");
}

/// Restore gives exactly the unfinished runs of the shards asked for, oldest first.
pub async fn restore_gives_the_unfinished_runs_oldest_first(open: &Open) {
    let session = Session::start(open).await;
    let mut live = Vec::new();
    for number in 0..200_i64 {
        // The order of creation differs from the order of writing, and some runs share a time.
        let created_at = Timestamp(1_700_000_000_000_000 + number * 7 % 50);
        let mut sample = SampleRun::new(number.unsigned_abs(), created_at, [].into());
        session.tell(&mut sample).await;
        match number % 4 {
            0 => session.tell(sample.start().end(RunStatus::Completed)).await,
            1 => session.tell(sample.start().wait()).await,
            2 => session.tell(sample.start()).await,
            _ => {}
        }
        if number % 4 != 0 {
            live.push(Unfinished {
                labels: None,
                run: sample.run,
                summary: sample.summary(),
            });
        }
    }
    live.sort_by_key(|run| (run.summary.created_at, run.run));
    assert_eq!(unfinished(&session, session.fences()).await, live);
    let session = session.restart(open).await;
    assert_eq!(unfinished(&session, session.fences()).await, live);
    let half: Vec<Fence> = session.fences().into_iter().step_by(2).collect();
    live.retain(|run| half.iter().any(|fence| fence.shard == run.run.shard()));
    assert_eq!(unfinished(&session, half).await, live);
    assert!(!live.is_empty());
}

/// Runs in every state are unchanged after restarts, whether they were written before or after a checkpoint.
pub async fn everything_survives_a_reopen(open: &Open) {
    let mut session = Session::start(open).await;
    let mut samples = Vec::new();
    for round in 0..3_u64 {
        for number in 0..40 {
            let mut sample = SampleRun::plain(round * 100 + number);
            session.tell(&mut sample).await;
            samples.push(sample);
        }
        for (number, sample) in samples.iter_mut().enumerate() {
            match (number + round as usize) % 5 {
                0 if !sample.status().is_ended() => session.tell(sample.start().step("1")).await,
                1 if !sample.status().is_ended() => {
                    session.tell(sample.end(RunStatus::Failed)).await;
                }
                2 if !sample.status().is_ended() => {
                    session.tell(sample.wait()).await;
                    session.store.passivate(sample.run);
                }
                3 if sample.status() == RunStatus::Failed => session.tell(sample.reopen()).await,
                _ => {}
            }
            if number == 30 {
                let done = session.store.checkpoint().await;
                done.expect("the checkpoint succeeds");
            }
        }
        session = session.restart(open).await;
        for sample in &samples {
            session.expect(sample).await;
        }
    }
}

/// What retention has removed is neither loaded nor listed, now and after a restart; unfinished
/// runs stay.
pub async fn a_retired_run_is_gone(open: &Open, retire: &Retire) {
    let session = Session::start(open).await;
    let mut ended = SampleRun::plain(1);
    let mut live = SampleRun::plain(2);
    session.tell(ended.start().end(RunStatus::Completed)).await;
    session.tell(live.start()).await;
    retire(session.store.clone()).await;
    assert_eq!(session.load(ended.run).await, None);
    session.expect(&live).await;
    assert_one_run(&session, &live).await;
    let session = session.restart(open).await;
    assert_eq!(session.load(ended.run).await, None);
    session.expect(&live).await;
    assert_one_run(&session, &live).await;
    // The id can be used again, and so can the idempotency key from which it may be derived.
    let mut again = SampleRun::plain(1);
    session.tell(&mut again).await;
    session.expect(&again).await;
}

/// Retention must not take the events of a run that was retried since it ended.
pub async fn a_reopened_run_outlives_its_record_in_history(open: &Open, retire: &Retire) {
    let session = Session::start(open).await;
    let mut sample = SampleRun::plain(1);
    session.tell(sample.step("1").end(RunStatus::Failed)).await;
    let done = session.store.checkpoint().await;
    done.expect("the checkpoint succeeds");
    session.tell(sample.reopen()).await;
    retire(session.store.clone()).await;
    session.expect(&sample).await;
    let session = session.restart(open).await;
    session.expect(&sample).await;
    session.tell(sample.step("2")).await;
    session.expect(&sample).await;
    assert_one_run(&session, &sample).await;
}

async fn assert_one_run(session: &Session, sample: &SampleRun) {
    let page = Page::new(0, 10);
    let listing = session.store.list(Filter::default(), page).await;
    let listing = listing.expect("runs are listed");
    assert_eq!(listing.runs, [(sample.run, sample.summary())]);
    assert_eq!(listing.total, 1);
}

async fn unfinished(session: &Session, fences: Vec<Fence>) -> Vec<Unfinished> {
    let runs = session.store.restore(fences);
    runs.map(|run| run.expect("the run is restored"))
        .collect()
        .await
}
