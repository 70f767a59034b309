//! The directory that the first release has written, with further records for what it lacks.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crane_core::{Json, Run, RunId, RunStatus, Seq};
use tempfile::TempDir;

use super::*;
use crate::embedded::copy::files_in;
use crate::embedded::frame::{Builder, put_block};
use crate::embedded::snapshots::{Batch, Snapshots};
use crate::embedded::tests::kit::{copy, memory_dir, run_id, tight_options};
use crate::embedded::{EmbeddedStore, record, restore, scan, segments, verify};
use crate::faults::Order;
use crate::format1::tests::golden;
use crate::{Filter, Page, RowQuery, RunStore, Table, codec};

/// A failed run with five events, which is in history.
const FAILED: &str = "01a2b33b-9850-78e3-869b-1b5587790a4d";
/// A completed run that is only in the journal, with the receipt of a todo.
const WITH_TODO: &str = "01a2b33b-9a3a-783b-b2be-270c3eab0fbe";

/// The kept directory. Its journal ends in fewer zeros, which are slow to search.
fn kept() -> TempDir {
    let dir = memory_dir();
    let archive = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../tests/stores/format-1.tar.gz"
    );
    let mut tar = Command::new("tar");
    tar.args(["--strip-components=1", "-xzf", archive, "-C"]);
    assert!(tar.arg(dir.path()).status().unwrap().success());
    segment(dir.path()).set_len(32 << 10).unwrap();
    dir
}

fn segment(dir: &Path) -> fs::File {
    let path = segments::path(&dir.join("journal"), 1);
    fs::File::options().write(true).open(path).unwrap()
}

/// A value of format 1.
fn old(value: impl serde::Serialize) -> Vec<u8> {
    bincode::serde::encode_to_vec(([1_u8, 0], value), bincode::config::standard()).unwrap()
}

/// An event of format 1 from its kind and fields.
fn event(seq: u64, event: impl serde::Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_block(&mut bytes, |out| out.extend(old((seq, 1_i64, event))));
    bytes
}

/// Events behind `expected`, with the summary of a running run.
fn image(expected: u64, events: &[Vec<u8>]) -> Vec<u8> {
    let count = codec::u32_of(events.len());
    let mut bytes = [&expected.to_le_bytes()[..], &count.to_le_bytes()].concat();
    let (seq, none) = (expected + u64::from(count), None::<i64>);
    put_block(&mut bytes, |out| {
        out.extend(old((seq, 1_u32, 1_u32, 1_i64, none, none)))
    });
    put_block(&mut bytes, |_| {});
    [bytes, events.concat()].concat()
}

/// Appends a frame with one record to the journal.
fn journal(dir: &Path, record: impl FnOnce(&mut Vec<u8>)) {
    let found = scan::scan(&dir.join("journal"), &[1], None, |_, _, _| Ok(())).unwrap();
    let mut frame = Builder::default();
    frame.record(record);
    let bytes = frame.finish(found.next_lsn.unwrap(), 1);
    segment(dir)
        .write_all_at(bytes, found.end.unwrap().1)
        .unwrap();
}

fn append(dir: &Path, run: RunId, image: &[u8]) {
    journal(dir, |out| {
        out.push(2);
        put_block(out, |out| out.extend([&run.to_bytes()[..], image].concat()));
    });
}

fn accepted(plan: &str) -> Vec<u8> {
    let (none, labels) = (None::<&str>, BTreeMap::from([("from", "sled")]));
    event(
        1,
        (0_u32, none, Some(plan), "{}", labels, None::<u128>, none),
    )
}

/// The events of each run, and the todos, after a start.
async fn contents(dir: &Path) -> (BTreeMap<RunId, Run>, usize) {
    let store = EmbeddedStore::open(tight_options(dir)).unwrap();
    let mut runs = BTreeMap::new();
    let listing = store.list(Filter::default(), Page::new(0, 100)).await;
    for (id, summary) in listing.unwrap().runs {
        let events = store.load(id).await.unwrap().unwrap().events;
        let run = Run::fold(id, codec::decode(&events).unwrap(), |_| None).unwrap();
        assert_eq!((run.seq, run.status()), (summary.seq, summary.status));
        runs.insert(id, run);
    }
    let todos = store.rows(RowQuery::shared("todo_store")).await.unwrap();
    store.close().await.unwrap();
    (runs, todos.len())
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let parts = ["FORMAT", "journal", "snapshots", "export", "history"];
    let paths = parts
        .iter()
        .flat_map(|part| files_in(&dir.join(part)).unwrap());
    paths
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

/// Opens `dir`, and dies the `nth` time that `is_counted` holds for a point. Returns whether it got that far.
fn dies(dir: &Path, nth: usize, is_counted: impl Fn(&str) -> bool + Send + Sync + 'static) -> bool {
    let (mut options, passed) = (tight_options(dir), Arc::new(AtomicUsize::new(0)));
    options.faults = Faults::new(move |point| {
        match is_counted(point) && passed.fetch_add(1, Ordering::SeqCst) == nth {
            true => Order::Crash,
            false => Order::Continue,
        }
    });
    drop(EmbeddedStore::open(options.clone()));
    options.faults.crashed()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_crash_at_any_point_loses_nothing() {
    let whole = contents(kept().path()).await;
    assert_eq!((whole.0.len(), whole.1), (10, 3));
    let mut points = vec![("migration.run", 0), ("migration.run", 9)];
    for point in [
        "open.format",
        "journal.sync",
        "checkpoint.history_sync",
        "migration.commit",
    ] {
        points.push((point, 0));
    }
    points.extend([0, 2, 4].map(|nth| ("migration.remove", nth)));
    points.extend((0..PARTS.len()).map(|nth| ("migration.rename", nth)));
    points.extend([("migration.clean", 0), ("migration.format", 0)]);
    for (point, nth) in points {
        let (dir, after) = (kept(), memory_dir());
        let before = files(dir.path());
        assert!(dies(dir.path(), nth, move |name| name == point), "{point}");
        if layout::has_format(dir.path(), FORMAT_1) {
            assert!(
                files(dir.path()) == before,
                "{point} has changed the old data"
            );
        }
        // A dead store keeps the lock of its sled in this process.
        copy(dir.path(), after.path());
        assert!(contents(after.path()).await == whole, "{point} {nth}");
        assert!(!after.path().join(WORK).exists(), "{point}");
    }
}

/// The negative control of the test above.
#[tokio::test]
async fn a_commit_before_the_end_loses_runs() {
    let (dir, after) = (kept(), memory_dir());
    assert!(dies(dir.path(), 5, |point| point == "migration.run"));
    copy(dir.path(), after.path());
    layout::set_format(after.path(), MIGRATING_FORMAT).unwrap();
    assert!(contents(after.path()).await.0.len() < 10);
}

#[tokio::test]
async fn joins_history_and_snapshots_with_the_journal() {
    let (dir, failed, resting) = (kept(), FAILED.parse().unwrap(), run_id(1));
    append(dir.path(), failed, &image(5, &[event(6, (11_u32, 2_u32))]));
    // Large enough for two appends, and with a plan that is refused today.
    let plan = r#"{"steps":[{"id":"a","tool":"echo"}],"output":"${'a' ? b}"}"#;
    let input = format!("\"{}\"", "x".repeat(1 << 20));
    let started = event(3, (3_u32, 0_u32, 1_u32, &input));
    let value = [
        vec![1, 0],
        image(0, &[accepted(plan), event(2, 2_u32), started]),
    ]
    .concat();
    let row = [&crc32c::crc32c(&value).to_le_bytes()[..], &value].concat();
    let mut batch = Batch::default();
    batch.put_raw(&[&b"r"[..], &resting.to_bytes()].concat(), &row);
    let snapshots = Snapshots::open(&dir.path().join("snapshots")).unwrap();
    snapshots
        .apply(batch)
        .and_then(|()| snapshots.flush())
        .unwrap();
    drop(snapshots);
    append(
        dir.path(),
        resting,
        &image(3, &[event(4, (5_u32, 0_u32, 1_u32))]),
    );

    let (runs, _) = contents(dir.path()).await;
    assert_eq!((runs[&failed].seq, runs[&failed].round.0), (Seq(6), 2));
    assert_eq!(
        (runs[&resting].seq, runs[&resting].status()),
        (Seq(4), RunStatus::Running)
    );
    let store = EmbeddedStore::open(tight_options(dir.path())).unwrap();
    assert_eq!(
        crate::embedded::tests::kit::labelled(&store, "from", "sled").await,
        [resting]
    );
}

#[tokio::test]
async fn keeps_receipts_unless_their_run_was_retired() {
    for is_retired in [false, true] {
        let (dir, run) = (kept(), WITH_TODO.parse().unwrap());
        journal(dir.path(), |out| {
            out.push(3);
            put_block(out, |out| out.extend(golden("tool_write_loose")));
        });
        if is_retired {
            journal(dir.path(), |out| record::put_retired(out, &[run]));
        }
        let store = EmbeddedStore::open(tight_options(dir.path())).unwrap();
        let table = Table::shared("todo_store");
        let receipt = store.receipt(&table, &format!("{run}/step_1/1")).await;
        assert_eq!(receipt.unwrap().is_none(), is_retired);
        assert_eq!(store.summary(run).await.unwrap().is_none(), is_retired);
        let loose = store.receipt(&table, "0199/step_1/1").await.unwrap();
        assert_eq!(loose, Some(Json::from_trusted(r#"{"deleted":true}"#)));
    }
}

#[tokio::test]
async fn migrates_without_sled() {
    let dir = kept();
    fs::remove_dir_all(dir.path().join("snapshots")).unwrap();
    let (runs, todos) = contents(dir.path()).await;
    assert_eq!((runs.len(), todos), (10, 3));
}

#[test]
fn damage_stops_it_until_the_loss_is_accepted() {
    let dir = kept();
    append(dir.path(), run_id(1), &image(7, &[event(8, 2_u32)]));
    let (before, mut options) = (files(dir.path()), tight_options(dir.path()));
    let error = EmbeddedStore::open(options.clone())
        .unwrap_err()
        .to_string();
    assert!(error.contains("store.accept_corruption"), "{error}");
    assert_eq!(verify(dir.path()).unwrap().findings.len(), 1);
    assert!(files(dir.path()) == before && !dir.path().join(WORK).exists());
    options.accept_corruption = true;
    drop(EmbeddedStore::open(options).unwrap());
    assert_eq!(verify(dir.path()).unwrap().runs, 10);
}

#[test]
fn an_accepted_loss_keeps_the_old_files_also_across_a_crash() {
    let first_segment = |dir: &Path| fs::read(segments::path(&dir.join("journal"), 1)).unwrap();
    for point in ["migration.remove", "migration.rename", "migration.clean"] {
        let (dir, after) = (kept(), memory_dir());
        append(dir.path(), run_id(1), &image(7, &[event(8, 2_u32)]));
        let (before, mut options) = (first_segment(dir.path()), tight_options(dir.path()));
        options.accept_corruption = true;
        options.faults = Faults::new(move |name| match name == point {
            true => Order::Crash,
            false => Order::Continue,
        });
        assert!(EmbeddedStore::open(options).is_err(), "{point}");
        copy(dir.path(), after.path());
        assert_eq!(verify(after.path()).unwrap().runs, 10, "{point}");
        let aside = after.path().join("format-1.damaged-1");
        assert!(first_segment(&aside) == before, "{point}");
    }
    let sound = kept();
    drop(EmbeddedStore::open(tight_options(sound.path())).unwrap());
    assert!(!sound.path().join("format-1.damaged-1").exists());
}

#[tokio::test]
async fn a_copy_is_restored_in_its_own_format() {
    let (dir, restored) = (kept(), memory_dir());
    restore(dir.path(), restored.path()).unwrap();
    assert_eq!(contents(restored.path()).await.0.len(), 10);
}
