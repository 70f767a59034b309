//! Recipes and chunks: what they take, when they go, and what a start makes of them.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Barrier};

use super::kit::{copy, memory_dir, payload_files, run_id, tight_options};
use super::payloads::{create, has};
use crate::conformance::sample_chat;
use crate::embedded::copy::files_in;
use crate::embedded::payloads::{Key, PayloadDir};
use crate::embedded::{
    EmbeddedStore, Options, frame, layout, lock, restore, scrub, segments, verify,
};
use crate::faults::{Faults, Order};
use crate::{Error, RunStore};

/// With one segment for all that a test writes, which takes 64 KiB of payloads at a time.
fn options(dir: &Path) -> Options {
    Options {
        segment_bytes: 1 << 20,
        spare_segments: 0,
        ..tight_options(dir)
    }
}

fn open(dir: &Path) -> EmbeddedStore {
    EmbeddedStore::open(options(dir)).unwrap()
}

/// A store whose checkpointer finds no space, so that what is new stays in the journal.
fn open_full(dir: &Path) -> EmbeddedStore {
    let faults = Faults::new(|point| match point {
        "payload.write" | "payload.reference" => Order::NoSpace,
        _ => Order::Continue,
    });
    EmbeddedStore::open(Options {
        faults,
        ..options(dir)
    })
    .unwrap()
}

/// Writes ended runs, each with as many messages as its number.
async fn talk(store: &EmbeddedStore, turns: Range<u64>) {
    for turn in turns {
        create(store, turn, &sample_chat(0..turn), true)
            .await
            .unwrap();
    }
}

async fn erase(store: &EmbeddedStore, runs: Range<u64>) {
    store.erase(runs.map(run_id).collect()).await.unwrap();
}

/// The bytes in the files of payloads, without the header and the checksum of each.
fn stored(dir: &Path) -> u64 {
    let sizes = payload_files(dir)
        .into_iter()
        .map(|path| path.metadata().unwrap().len());
    sizes.map(|size| size.saturating_sub(20)).sum()
}

fn journaled(dir: &Path) -> usize {
    let (bytes, mut end) = (
        fs::read(segments::path(&dir.join("journal"), 1)).unwrap(),
        0,
    );
    while let Ok(frame) = frame::parse(&bytes[end..], 1) {
        end += frame.size;
    }
    end
}

#[track_caller]
fn assert_counted(store: &EmbeddedStore) {
    let (references, bytes) = (
        lock(&store.shared.payloads.references),
        stored(store.root()),
    );
    assert_eq!((references.bytes, references.ended_bytes), (bytes, bytes));
}

#[tokio::test]
async fn a_chat_takes_a_few_times_its_text_and_retention_counts_just_that() {
    let dir = memory_dir();
    let store = open(dir.path());
    talk(&store, 1..60).await;
    store.checkpoint().await.unwrap();
    let sizes = (stored(dir.path()), journaled(dir.path()));
    assert!(sizes.0 < 6 * 60_000 && sizes.1 < 7 * 60_000, "{sizes:?}");
    assert_counted(&store);
    erase(&store, 1..50).await;
    assert_counted(&store);
    drop(store);
    let store = open(dir.path());
    store.checkpoint().await.unwrap();
    assert_counted(&store);
    erase(&store, 50..60).await;
    assert_counted(&store);
    assert!(payload_files(dir.path()).is_empty());
}

#[tokio::test]
async fn a_store_that_starts_anew_for_each_turn_still_shares() {
    let dir = memory_dir();
    for turn in 50..54 {
        let store = open(dir.path());
        talk(&store, turn..turn + 1).await;
        store.close().await.unwrap();
        let recipe = Key::Recipe(sample_chat(0..turn).hash);
        assert_eq!(store.shared.payloads.dir.path(recipe).exists(), turn > 50);
    }
}

/// What the later records rely on is in files, or else in the records of runs that are gone.
#[tokio::test]
async fn a_record_without_bytes_outlives_the_runs_that_brought_them() {
    for has_files in [false, true] {
        let dir = memory_dir();
        let store = if has_files {
            open(dir.path())
        } else {
            open_full(dir.path())
        };
        talk(&store, 30..33).await;
        assert_eq!(store.checkpoint().await.is_ok(), has_files);
        drop(store);
        let (store, before) = (open_full(dir.path()), journaled(dir.path()));
        let chats = [30, 32, 33].map(|turn| sample_chat(0..turn));
        for (number, chat) in (1..).zip(&chats) {
            create(&store, number, chat, false).await.unwrap();
            assert!(number == 3 || journaled(dir.path()) < before + 1_000);
        }
        erase(&store, 30..33).await;
        drop(store);
        assert_eq!(verify(dir.path()).unwrap().findings, vec![]);
        for _ in 0..2 {
            let store = open(dir.path());
            store.checkpoint().await.unwrap();
            for chat in &chats {
                assert!(has(&store, chat).await, "{has_files}: {chat:?}");
            }
            assert!(!has(&store, &sample_chat(0..31)).await);
            drop(store);
            fs::remove_dir_all(dir.path().join("snapshots")).unwrap();
        }
    }
}

/// A power loss may bring a removed file back, and the journal keeps the records of removed runs.
#[tokio::test]
async fn a_start_passes_over_an_old_recipe_of_a_payload_that_came_again() {
    let (dir, chat) = (memory_dir(), sample_chat(0..100));
    let (data, image) = (dir.path().join("data"), dir.path().join("image"));
    let recipe = |dir: &Path| PayloadDir(dir.join("payloads")).path(Key::Recipe(chat.hash));
    let store = open(&data);
    // The chunks of the second turn are too large for the journal, so the old recipe finds them nowhere later.
    talk(&store, 98..101).await;
    store.checkpoint().await.unwrap();
    let old = fs::read(recipe(&data)).unwrap();
    erase(&store, 98..101).await;
    drop(store);
    let store = open(&data);
    talk(&store, 50..52).await;
    create(&store, 1, &chat, false).await.unwrap();
    store.checkpoint().await.unwrap();
    drop(store);
    assert!(fs::read(recipe(&data)).unwrap() != old);
    copy(&data, &image);
    fs::write(recipe(&image), old).unwrap();
    for dir in [data, image] {
        assert_eq!(verify(&dir).unwrap().findings, vec![]);
        let store = open(&dir);
        store.checkpoint().await.unwrap();
        assert!(has(&store, &chat).await);
    }
}

/// The list of chunks is in the first block, and the damage in the second.
#[tokio::test]
async fn a_start_mends_a_long_recipe_from_the_journal() {
    let (dir, chat) = (memory_dir(), sample_chat(0..500));
    let open = || {
        EmbeddedStore::open(Options {
            segment_bytes: 16 << 20,
            ..options(dir.path())
        })
    };
    let store = open().unwrap();
    talk(&store, 200..201).await;
    create(&store, 1, &chat, false).await.unwrap();
    store.checkpoint().await.unwrap();
    let path = store.shared.payloads.dir.path(Key::Recipe(chat.hash));
    drop(store);
    let mut bytes = fs::read(&path).unwrap();
    bytes[crate::blocks::BLOCK_BYTES + 100] ^= 1;
    fs::write(&path, bytes).unwrap();
    fs::remove_dir_all(dir.path().join("snapshots")).unwrap();
    assert!(has(&open().unwrap(), &chat).await);
}

#[tokio::test]
async fn damage_to_a_chunk_or_a_recipe_is_found_and_mended_by_the_next_run_with_the_value() {
    let (dir, chat) = (memory_dir(), sample_chat(0..31));
    let store = super::kit::open(dir.path());
    talk(&store, 30..32).await;
    erase(&store, 30..31).await;
    drop(store);
    for (number, extension) in [(1, None), (2, Some("recipe"))] {
        let mut files = payload_files(dir.path()).into_iter();
        let path = files
            .find(|path| path.extension().and_then(|end| end.to_str()) == extension)
            .unwrap();
        let mut bytes = fs::read(&path).unwrap();
        bytes[30] ^= 1;
        fs::write(&path, bytes).unwrap();
        let findings = verify(dir.path()).unwrap().findings;
        assert!(
            findings
                .iter()
                .any(|finding| finding.run == Some(run_id(31)))
        );
        let store = open(dir.path());
        let read = store.payload(chat.hash, 0..usize::MAX).await;
        assert!(matches!(read, Err(Error::Corrupt { .. })));
        create(&store, number, &chat, false).await.unwrap();
        assert!(has(&store, &chat).await);
        store.close().await.unwrap();
        drop(store);
        assert_eq!(verify(dir.path()).unwrap().findings, vec![]);
    }
}

#[tokio::test]
async fn a_scrub_leaves_no_chunk_of_erased_turns_and_copies_keep_the_mark() {
    let dir = memory_dir();
    let [data, backup, restored] = ["data", "backup", "restored"].map(|name| dir.path().join(name));
    let format = |dir: &Path| fs::read_to_string(dir.join("FORMAT")).unwrap();
    let store = open(&data);
    talk(&store, 20..21).await;
    assert_eq!(format(&data), "crane store 2\n");
    talk(&store, 21..35).await;
    store.backup(backup.clone()).await.unwrap();
    restore(&backup, &restored).unwrap();
    erase(&store, 24..35).await;
    drop(store);
    scrub(options(&data)).unwrap();
    let secret = sample_chat([25]).value;
    for (dir, last) in [(data, 23), (backup, 34), (restored, 34)] {
        let mut contents = files_in(&dir)
            .unwrap()
            .into_iter()
            .map(|path| fs::read(path).unwrap());
        let word = &secret.as_str().as_bytes()[2..18];
        let is_anywhere = contents.any(|bytes| memchr::memmem::find(&bytes, word).is_some());
        assert_eq!(is_anywhere, last > 25);
        assert!(layout::is_chunked(&dir) && format(&dir) == "crane store 2, chunked\n");
        assert!(has(&open(&dir), &sample_chat(0..last)).await);
    }
}

#[tokio::test]
async fn a_writer_does_not_rely_on_a_name_that_another_has_yet_to_sync() {
    let (dir, chat) = (memory_dir(), sample_chat(0..100));
    let shared = Arc::new((AtomicUsize::new(0), Barrier::new(2)));
    let (inner, (syncs, resume)) = (Arc::clone(&shared), &*shared);
    let mut options = options(dir.path());
    options.faults = Faults::new(move |point| {
        if point == "payload.directory_sync" && inner.0.fetch_add(1, SeqCst) == 0 {
            inner.1.wait();
        }
        Order::Continue
    });
    let store = EmbeddedStore::open(options).unwrap();
    let second = async {
        while syncs.load(SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        let created = create(&store, 2, &chat, false).await;
        let seen = syncs.load(SeqCst);
        resume.wait();
        created.and(Ok(seen))
    };
    let (first, seen) = tokio::join!(create(&store, 1, &chat, false), second);
    first.unwrap();
    assert_eq!(seen.unwrap(), 2);
}

#[tokio::test]
async fn a_copy_that_was_interrupted_before_its_version_gets_the_mark() {
    let dir = memory_dir();
    talk(&open(dir.path()), 20..23).await;
    let path = dir.path().join("FORMAT");
    fs::remove_file(&path).unwrap();
    drop(open(dir.path()));
    assert!(fs::read_to_string(path).unwrap().contains("chunked"));
}
