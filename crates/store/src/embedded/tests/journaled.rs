//! Payloads that go into the journal with their append, and get their files later.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::limits;

use super::kit::{ModelRun, TestClock, copy, epoch, memory_dir, payload_files, run_id, write};
use super::payloads::{create, has};
use crate::RunStore;
use crate::conformance::sample_payload;
use crate::embedded::payloads::PayloadDir;
use crate::embedded::{EmbeddedStore, Options, scrub, verify};
use crate::faults::{Faults, Order};

/// With segments of the default size. The checkpointer finds no space for files while `is_full` is set.
fn options(dir: &Path, is_full: &Arc<AtomicBool>) -> Options {
    let mut options = Options::new(dir, TestClock::default().as_clock());
    let is_full = Arc::clone(is_full);
    options.faults = Faults::new(move |point| {
        let is_checkpointer = std::thread::current().name() == Some("crane-checkpoint");
        match point == "payload.write" && is_checkpointer && is_full.load(Ordering::SeqCst) {
            true => Order::NoSpace,
            false => Order::Continue,
        }
    })
    .with_free_bytes(|| u64::MAX);
    options.spare_segments = 0;
    options
}

fn open_full(dir: &Path) -> (EmbeddedStore, Arc<AtomicBool>) {
    let is_full = Arc::new(AtomicBool::new(true));
    let store = EmbeddedStore::open(options(dir, &is_full)).unwrap();
    (store, is_full)
}

#[tokio::test]
async fn the_journal_alone_keeps_a_payload_until_it_has_a_file() {
    let (dir, payload) = (memory_dir(), sample_payload(1, 20_000));
    let (store, _) = open_full(dir.path());
    create(&store, 1, &payload, false).await.unwrap();
    create(&store, 2, &payload, true).await.unwrap();
    assert!(has(&store, &payload).await);
    drop(store);
    assert!(payload_files(dir.path()).is_empty());
    let report = verify(dir.path()).unwrap();
    assert_eq!((report.payloads, report.findings), (1, vec![]));

    let (store, is_full) = open_full(dir.path());
    assert!(store.checkpoint().await.is_err() && has(&store, &payload).await);
    is_full.store(false, Ordering::SeqCst);
    store.checkpoint().await.unwrap();
    // The payload, and a reference of each run.
    assert_eq!(payload_files(dir.path()).len(), 3);
    assert!(has(&store, &payload).await);
}

#[tokio::test]
async fn a_start_and_a_check_use_the_journal_only_from_the_cursor_on() {
    let (dir, payload) = (memory_dir(), sample_payload(1, 2_000));
    let (data, early) = (dir.path().join("data"), dir.path().join("early"));
    let mut options = options(&data, &Arc::default());
    options.segment_bytes = 64 << 10;
    let store = EmbeddedStore::open(options.clone()).unwrap();
    create(&store, 1, &payload, false).await.unwrap();
    store.close().await.unwrap();
    drop(store);
    copy(&data, &early);
    let store = EmbeddedStore::open(options.clone()).unwrap();
    let long = ModelRun::new(2).next(epoch(&store).await, 63 << 10, false);
    write(&store, long).await.unwrap();
    store.close().await.unwrap();
    drop(store);
    for (dir, is_kept) in [(early, true), (data, false)] {
        fs::remove_file(PayloadDir(dir.join("payloads")).content(payload.hash)).unwrap();
        assert_eq!(verify(&dir).unwrap().findings.is_empty(), is_kept);
        options.dir = dir;
        let store = EmbeddedStore::open(options.clone()).unwrap();
        assert_eq!(has(&store, &payload).await, is_kept);
    }
}

#[tokio::test]
async fn payloads_get_their_files_first_when_too_many_wait_or_they_are_large() {
    let dir = memory_dir();
    let (store, _) = open_full(dir.path());
    let size = limits::JOURNALED_PAYLOAD_BYTES;
    let large = sample_payload(99, size + 1);
    create(&store, 99, &large, false).await.unwrap();
    assert_eq!(payload_files(dir.path()).len(), 2);
    let room = (limits::UNSAVED_PAYLOAD_BYTES / size) as u64;
    for number in 0..=room {
        assert_eq!(payload_files(dir.path()).len(), 2, "{number}");
        let payload = sample_payload(number, size);
        create(&store, number, &payload, false).await.unwrap();
    }
    assert_eq!(payload_files(dir.path()).len(), 4);
}

#[tokio::test]
async fn an_erased_payload_never_gets_a_file_and_a_scrub_removes_its_bytes() {
    let dir = memory_dir();
    let (erased, kept) = (sample_payload(1, 20_000), sample_payload(2, 20_000));
    let is_anywhere = |text: &str| {
        let files = crate::embedded::copy::files_in(dir.path()).unwrap();
        let mut contents = files.iter().map(|file| fs::read(file).unwrap());
        contents.any(|bytes| memchr::memmem::find(&bytes, text.as_bytes()).is_some())
    };
    let (store, _) = open_full(dir.path());
    create(&store, 1, &erased, true).await.unwrap();
    create(&store, 2, &kept, true).await.unwrap();
    store.erase(vec![run_id(1)]).await.unwrap();
    assert!(!has(&store, &erased).await);
    drop(store);
    let (store, _) = open_full(dir.path());
    assert!(!has(&store, &erased).await && has(&store, &kept).await);
    drop(store);
    assert!(is_anywhere(erased.value.as_str()));
    scrub(options(dir.path(), &Arc::default())).unwrap();
    assert!(!is_anywhere(erased.value.as_str()) && is_anywhere(kept.value.as_str()));
    assert_eq!(verify(dir.path()).unwrap().findings, vec![]);
}

#[tokio::test]
async fn a_backup_has_a_payload_that_had_no_file() {
    let (dir, payload) = (memory_dir(), sample_payload(1, 20_000));
    let open = |name| EmbeddedStore::open(options(&dir.path().join(name), &Arc::default()));
    let store = open("data").unwrap();
    create(&store, 1, &payload, false).await.unwrap();
    store.backup(dir.path().join("backup")).await.unwrap();
    assert_eq!(verify(&dir.path().join("backup")).unwrap().findings, vec![]);
    assert!(has(&open("backup").unwrap(), &payload).await);
}
