//! The files of payloads: damage, leftovers, retention, a slow or full disk.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use crane_core::payload::Payload;
use futures_util::FutureExt as _;

use super::kit::{ModelRun, TestClock, epoch, open, payload_files, run_id, tight_options, write};
use crate::blocks::BLOCK_BYTES;
use crate::conformance::sample_payload;
use crate::embedded::payloads::{PayloadDir, file};
use crate::embedded::{EmbeddedStore, verify};
use crate::faults::{Faults, Order};
use crate::{Error, RunStore};

pub(super) async fn create(
    store: &EmbeddedStore,
    number: u64,
    payload: &Payload,
    ends: bool,
) -> Result<(), Error> {
    let append = ModelRun::new(number).next_with(epoch(store).await, 1, Some(payload), ends);
    write(store, append).await
}

pub(super) async fn has(store: &EmbeddedStore, payload: &Payload) -> bool {
    store
        .payload(payload.hash, 0..usize::MAX)
        .await
        .unwrap()
        .is_some()
}

/// Leaves a closed store in which the live run 1 and the ended run 2 name the payload.
async fn shared_by_two(dir: &Path, payload: &Payload) -> PayloadDir {
    let store = open(dir);
    create(&store, 1, payload, false).await.unwrap();
    create(&store, 2, payload, true).await.unwrap();
    store.close().await.unwrap();
    PayloadDir(dir.join("payloads"))
}

#[track_caller]
fn assert_found(dir: &Path, runs: &[u64], text: &str) {
    let findings = verify(dir).unwrap().findings;
    let named = findings.iter().map(|finding| finding.run.unwrap());
    assert!(named.eq(runs.iter().copied().map(run_id)), "{findings:?}");
    assert!(
        findings.iter().all(|finding| finding.detail.contains(text)),
        "{findings:?}"
    );
}

#[tokio::test]
async fn names_the_runs_when_a_file_is_missing_or_cut() {
    let (dir, payload) = (tempfile::tempdir().unwrap(), sample_payload(1, 2_000));
    let names = shared_by_two(dir.path(), &payload).await;
    let report = verify(dir.path()).unwrap();
    assert_eq!(
        (report.payloads, report.payload_bytes, report.findings),
        (1, 2_000, vec![])
    );
    fs::remove_file(names.reference(payload.hash, run_id(2), 2_000)).unwrap();
    assert_found(dir.path(), &[2], "has no reference");
    let path = names.content(payload.hash);
    fs::write(&path, &fs::read(&path).unwrap()[..1_000]).unwrap();
    assert_found(dir.path(), &[1, 2], "is damaged");
    fs::remove_file(path).unwrap();
    assert_found(dir.path(), &[1, 2], "is missing");
    assert!(!has(&open(dir.path()), &payload).await);
}

#[tokio::test]
async fn refuses_a_damaged_block_until_a_run_brings_it_again() {
    let (dir, payload) = (
        tempfile::tempdir().unwrap(),
        sample_payload(1, 2 * BLOCK_BYTES),
    );
    let path = shared_by_two(dir.path(), &payload)
        .await
        .content(payload.hash);
    let mut bytes = fs::read(&path).unwrap();
    bytes[BLOCK_BYTES + 1_000] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert_found(dir.path(), &[1, 2], "fails its checksum");
    let store = open(dir.path());
    assert!(store.payload(payload.hash, 0..BLOCK_BYTES).await.is_ok());
    let read = store.payload(payload.hash, 0..BLOCK_BYTES + 1).await;
    assert!(matches!(read, Err(Error::Corrupt { .. })));
    create(&store, 3, &payload, false).await.unwrap();
    assert!(has(&store, &payload).await);
}

#[test]
fn a_file_keeps_its_form_and_any_flipped_bit_is_noticed() {
    let (dir, payload) = (tempfile::tempdir().unwrap(), sample_payload(1, 4));
    let path = dir.path().join("payload");
    file::write_bytes(&path, &payload.hash, payload.value.as_str().as_bytes()).unwrap();
    let good = fs::read(&path).unwrap();
    assert_eq!(&good[..20], b"CRANEPL1\x04\0\0\0\0\0\0\0\"00\"");
    assert_eq!(good[20..], [107, 208, 121, 107]);
    assert!(file::is_valid(&path, payload.hash));
    assert!(!file::is_valid(&path, sample_payload(1, 5).hash));
    for bit in 0..good.len() * 8 {
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        fs::write(&path, bad).unwrap();
        assert!(!file::is_valid(&path, payload.hash), "bit {bit}");
    }
}

#[tokio::test]
async fn removes_leftovers_when_it_starts_after_a_crash() {
    for point in [
        "payload.synced",
        "payload.reference",
        "payload.directory_synced",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = tight_options(dir.path());
        options.faults = Faults::new(move |at| {
            if at == point {
                Order::Error
            } else {
                Order::Continue
            }
        });
        let store = EmbeddedStore::open(options).unwrap();
        let outcome = create(&store, 1, &sample_payload(1, 2_000), false).await;
        assert!(matches!(outcome, Err(Error::Fatal(_))));
        drop(store);
        assert!(!payload_files(dir.path()).is_empty(), "{point}");
        open(dir.path()).checkpoint().await.unwrap();
        assert!(payload_files(dir.path()).is_empty(), "{point}");
    }
}

#[tokio::test]
async fn removes_the_oldest_runs_when_payloads_take_too_much() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = tight_options(dir.path());
    options.retention.bytes = 35_000;
    // That of run 0 does not count, since the run has not ended; the last three are equal and count once.
    let payloads = [0, 1, 2, 3, 4, 5, 5, 5].map(|seed| sample_payload(seed, 10_000));
    for (number, payload) in (0..).zip(&payloads) {
        let store = EmbeddedStore::open(options.clone()).unwrap();
        create(&store, number, payload, number > 0).await.unwrap();
        store.checkpoint().await.unwrap();
    }
    let store = open(dir.path());
    for (number, payload) in (0..).zip(&payloads) {
        let stays = ![1, 2].contains(&number);
        let run = store.summary(run_id(number)).await.unwrap();
        assert_eq!(
            (run.is_some(), has(&store, payload).await),
            (stays, stays),
            "run {number}"
        );
    }
}

#[tokio::test]
async fn removes_expired_runs_although_nothing_is_written() {
    let (dir, payload) = (tempfile::tempdir().unwrap(), sample_payload(1, 2_000));
    let (mut options, clock) = (tight_options(dir.path()), TestClock::default());
    (options.now, options.retention.age) = (clock.as_clock(), Duration::from_secs(8));
    let store = EmbeddedStore::open(options).unwrap();
    create(&store, 1, &payload, true).await.unwrap();
    store.checkpoint().await.unwrap();
    assert!(has(&store, &payload).await);
    clock.advance(Duration::from_secs(3_600));
    let removed = async {
        while has(&store, &payload).await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), removed)
        .await
        .unwrap();
    assert_eq!(store.summary(run_id(1)).await.unwrap(), None);
}

/// The writer has found the file of an ended run, and is held up before its own reference is on disk.
#[tokio::test]
async fn a_slow_writer_blocks_no_run_and_loses_no_payload() {
    let (dir, payload) = (tempfile::tempdir().unwrap(), sample_payload(1, 2_000));
    let (holds, barrier) = (Arc::new(AtomicBool::new(false)), Arc::new(Barrier::new(2)));
    let (holding, held) = (Arc::clone(&holds), Arc::clone(&barrier));
    let (mut options, clock) = (tight_options(dir.path()), TestClock::default());
    options.now = clock.as_clock();
    options.faults = Faults::new(move |point| {
        if point == "payload.reference" && holding.swap(false, Ordering::SeqCst) {
            held.wait();
            held.wait();
        }
        Order::Continue
    });
    let store = EmbeddedStore::open(options).unwrap();
    // Another run, and one that gets the id of the removed one.
    for (old, new) in [(1, 2), (3, 3)] {
        create(&store, old, &payload, true).await.unwrap();
        holds.store(true, Ordering::SeqCst);
        let mut slow = create(&store, new, &payload, true).boxed();
        assert!((&mut slow).now_or_never().is_none());
        barrier.wait();
        let other = create(&store, old + 10, &sample_payload(old + 10, 2_000), false).await;
        clock.advance(Duration::from_secs(365 * 24 * 3600));
        let retired = store.checkpoint().await;
        let removed = store.summary(run_id(old)).await;
        barrier.wait();
        other.and(retired).and(slow.await).unwrap();
        assert!(removed.unwrap().is_none() && has(&store, &payload).await);
    }
}

#[tokio::test]
async fn only_accepted_runs_wait_when_a_payload_finds_no_space() {
    let (dir, payload) = (tempfile::tempdir().unwrap(), sample_payload(1, 2_000));
    let is_full = Arc::new(AtomicBool::new(true));
    let seen = Arc::clone(&is_full);
    let (tried, mut tries) = tokio::sync::watch::channel(0);
    let mut options = tight_options(dir.path());
    options.faults = Faults::new(move |point| {
        if point == "payload.sync" && seen.load(Ordering::SeqCst) {
            tried.send_modify(|tries| *tries += 1);
            return Order::NoSpace;
        }
        Order::Continue
    });
    let store = EmbeddedStore::open(options).unwrap();
    let refused = create(&store, 1, &payload, false).await;
    assert!(matches!(refused, Err(Error::DiskReserve { .. })));
    assert!(payload_files(dir.path()).is_empty());

    let (mut run, epoch) = (ModelRun::new(2), epoch(&store).await);
    write(&store, run.next(epoch, 1, false)).await.unwrap();
    let mut waiting = write(&store, run.next_with(epoch, 1, Some(&payload), false)).boxed();
    assert!((&mut waiting).now_or_never().is_none());
    tries.wait_for(|tries| *tries >= 3).await.unwrap();
    assert!(store.refusing().is_some());
    is_full.store(false, Ordering::SeqCst);
    waiting.await.unwrap();
    assert!(store.refusing().is_none() && has(&store, &payload).await);

    is_full.store(true, Ordering::SeqCst);
    let last = run.next_with(epoch, 1, Some(&sample_payload(2, 2_000)), false);
    let outcomes = tokio::join!(write(&store, last), async { store.close().await });
    assert!(matches!(
        outcomes,
        (Err(Error::Fatal(_)), Err(Error::Fatal(_)))
    ));
}
