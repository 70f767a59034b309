//! What the files of the large table promise. The crash tests of the store write to it too.

#![allow(clippy::unwrap_used)]

use std::fs;

use memchr::memmem;

use super::*;
use crate::conformance::{large_row, large_write, put_large};
use crate::embedded::copy::files_in;
use crate::embedded::tests::kit::{
    ModelRun, epoch, memory_dir, open, tight_options, write, write_rows,
};
use crate::embedded::tests::scrub::MARKER;
use crate::embedded::{EmbeddedStore, record, restore, scrub, verify};
use crate::faults::Order;
use crate::tables::{SPARE_PREFIX, THREADS};
use crate::{RunStore as _, Table};

/// A table without a store, whose records are numbered by the test.
struct Bare {
    table: LargeTable,
    merger: Merger,
    dir: tempfile::TempDir,
}

impl Bare {
    fn new(segment_bytes: u64) -> Self {
        let dir = memory_dir();
        let mut options = tight_options(dir.path());
        options.segment_bytes = segment_bytes;
        let table = LargeTable::open(&options).unwrap();
        table.create().unwrap();
        let merger = Merger::default();
        Self { table, merger, dir }
    }

    /// Writes rows to a file.
    fn save(&mut self, rows: impl IntoIterator<Item = (String, Option<String>)>) {
        self.table.apply(large_write(rows).texts(), 1);
        if let Some(lsn) = self.table.freeze(true) {
            self.merger.save(&self.table, lsn).unwrap();
        }
    }

    fn merge(&mut self) {
        while self.merger.step(&self.table).unwrap() {}
    }

    fn text(&self, key: &str) -> Option<String> {
        let row = self.table.row(key, Reach::Disk).unwrap();
        row.map(|row| row.to_string())
    }

    fn bytes(&self) -> u64 {
        let files = files_in(&self.dir.path().join(LARGE)).unwrap();
        files
            .iter()
            .map(|file| file.metadata().unwrap().len())
            .sum()
    }
}

/// A JSON string of so many characters, which compression shortens by a sixth at most.
fn noise(seed: u64, length: usize) -> String {
    let mut state = seed;
    let mut next = || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        char::from(
            b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
                [(state >> 58) as usize],
        )
    };
    format!("\"{}\"", String::from_iter((0..length).map(|_| next())))
}

fn numbered(numbers: std::ops::Range<u64>, length: usize) -> Vec<(String, Option<String>)> {
    let row = |number| (format!("{number:08}"), Some(noise(number, length)));
    numbers.map(row).collect()
}

fn format_of(dir: &Path) -> String {
    fs::read_to_string(dir.join("FORMAT")).unwrap()
}

/// Whether any entry of any file has the marker, also one that a newer file hides.
fn has_marker(dir: &Path) -> bool {
    let table = LargeTable::open(&tight_options(dir)).unwrap();
    let (files, reading) = (table.files(), table.reading(Reach::Once));
    assert_eq!(files_in(&dir.join(LARGE)).unwrap().len(), files.len() + 1);
    let mut all = Vec::new();
    for file in files.iter() {
        let mut cursor = Cursor::at(file, &[], reading).unwrap();
        while let Some((key, _)) = cursor.entry() {
            all.extend_from_slice(key);
            all.extend(format!("{:?}", cursor.json(reading).unwrap()).bytes());
            cursor.advance(reading).unwrap();
        }
    }
    memmem::find(&all, MARKER.as_bytes()).is_some()
}

#[test]
fn stored_forms_are_read() {
    const FILE: &str = "28b52ffd2006310000226c6f6e67221d8d867e28b52ffd202739010001000000610101000000310100000062000100000063\
        020000000000000000130000000600000019a36fe44352414e524f573113000000000000003400000027000000010a000000\
        000000001bc77cb9";
    let dir = memory_dir();
    fs::create_dir(dir.path().join(LARGE)).unwrap();
    let byte = |at: usize| u8::from_str_radix(&FILE[at..at + 2], 16).unwrap();
    let bytes = Vec::from_iter((0..FILE.len()).step_by(2).map(byte));
    fs::write(dir.path().join("large/00000007.rows"), bytes).unwrap();
    fs::write(dir.path().join("large/LIST"), "9 7 f7304707\n").unwrap();
    let table = LargeTable::open(&tight_options(dir.path())).unwrap();

    let golden = b"\x06\x11\0\0\0\x01\0\0\0a\0\x01\0\0\0d\x01\x01\0\0\x004";
    let mut written = Vec::new();
    record::put_rows(&mut written, &large_write([("a", None), ("d", Some("4"))]));
    assert_eq!(written, golden);
    for (lsn, expected) in [(8, r#"a=1 c="long""#), (9, r#"c="long" d=4"#)] {
        table.replay(record::large_rows(&golden[5..]).unwrap(), lsn);
        let rows = table.rows(&RowQuery::shared(THREADS), Reach::Disk).unwrap();
        let rows = rows.iter().map(|row| format!("{}={}", row.key, row.value));
        assert_eq!(Vec::from_iter(rows).join(" "), expected);
    }
}

#[test]
fn a_start_reads_no_block_and_the_cache_is_bounded() {
    let mut bare = Bare::new(16 << 20);
    let key = |number: usize| format!("{number:0500}");
    let text = format!("\"{}\"", "x".repeat(3_500));
    bare.save((0..10_000).map(|number| (key(number), Some(text.clone()))));
    bare.table = LargeTable::open(&tight_options(bare.dir.path())).unwrap();
    assert_eq!(bare.table.files()[0].footer.height, 4);
    assert_eq!(bare.table.cache.bytes(), 0);
    assert!(is_uncached(
        &bare.table.row(&key(7), Reach::Cache).unwrap_err()
    ));
    for number in (0..10_000).step_by(3) {
        assert!(bare.text(&key(number)).as_ref() == Some(&text));
    }
    assert!(bare.table.cache.bytes() <= limits::LARGE_CACHE_BYTES);
    assert!(bare.table.row(&key(9_999), Reach::Cache).is_ok());
    assert!(bare.table.row(&key(0), Reach::Cache).is_err());
    assert_eq!(bare.text(&key(10_000)), None);
}

#[test]
fn a_growing_row_leaves_little_beside_the_live_bytes() {
    let mut bare = Bare::new(16 << 20);
    let whole = noise(1, 500_000);
    for turn in 1..=500 {
        let state = format!("{}\"", &whole[..turn * 1_000]);
        bare.table.apply([("state", Some(state.as_str()))], 1);
        let first = 3 * turn as u64;
        let rows = large_write(numbered(first..first + 3, 333));
        bare.table.apply(rows.texts(), 1);
        if turn % 50 == 0 {
            bare.save([]);
        }
    }
    assert!(bare.bytes() < 1_000_000, "{}", bare.bytes());
}

#[test]
fn a_few_changes_leave_the_old_rows_alone_and_many_deletions_free_them() {
    let mut bare = Bare::new(4 << 10);
    bare.save(numbered(0..400, 1_000));
    let (oldest, before) = (bare.table.files()[0].number, bare.bytes());
    for round in 0..60 {
        bare.save(numbered(1_000 + round..1_001 + round, 1_000));
        bare.merge();
        let files = bare.table.files();
        assert!(files.len() <= 5 && files.last().unwrap().number == oldest);
    }
    bare.save(numbered(0..390, 0).into_iter().map(|(key, _)| (key, None)));
    bare.merge();
    assert!(bare.bytes() < before / 4, "{}", bare.bytes());
    assert_eq!(bare.text("00000007"), None);
    assert_eq!(bare.text("00000399"), Some(noise(399, 1_000)));
}

#[test]
#[ignore = "slow"]
fn a_flood_of_writes_does_not_pile_up_files() {
    for heeds_merges in [true, false] {
        let mut bare = Bare::new(4 << 10);
        for first in (0..1_200).step_by(8) {
            bare.save(numbered(first..first + 8, 500));
            while bare.merger.step(&bare.table).unwrap() && heeds_merges && bare.merger.is_behind()
            {
            }
        }
        let files = bare.table.files().len();
        assert_eq!(files <= 12, heeds_merges, "{files} files");
    }
}

#[test]
fn changes_during_a_long_merge_stay_on_top_of_it() {
    let mut bare = Bare::new(4 << 10);
    bare.save(numbered(0..60, 1_000));
    bare.save(numbered(30..90, 900));
    for number in 0..40 {
        assert!(bare.merger.step(&bare.table).unwrap() || number > 20);
        let text = (number % 2 == 0).then(|| noise(number, 800));
        bare.save([(format!("{:08}", 2 * number), text)]);
    }
    bare.merge();
    bare.table = LargeTable::open(&tight_options(bare.dir.path())).unwrap();
    for number in 0..90 {
        let expected = match number % 4 {
            0 if number < 80 => Some(noise(number / 2, 800)),
            2 if number < 80 => None,
            _ => Some(noise(number, if number < 30 { 1_000 } else { 900 })),
        };
        assert_eq!(bare.text(&format!("{number:08}")), expected, "{number}");
    }
}

#[test]
fn a_damaged_block_concerns_only_its_own_rows() {
    let mut bare = Bare::new(4 << 10);
    bare.save(numbered(0..60, 1_000));
    let path = bare.table.files()[0].path.clone();
    let mut bytes = fs::read(&path).unwrap();
    bytes[100] ^= 1;
    fs::write(&path, bytes).unwrap();
    bare.save(numbered(100..160, 1_000));
    bare.merge();
    bare.save([("00000001".to_owned(), None)]);
    let error = bare.table.row("00000002", Reach::Disk).unwrap_err();
    assert!(matches!(error, Error::Corrupt { .. }), "{error}");
    assert_eq!(bare.text("00000001"), None);
    assert_eq!(bare.text("00000059"), Some(noise(59, 1_000)));
    assert_eq!(bare.table.verify().len(), 1);
}

#[tokio::test]
async fn the_format_changes_before_the_first_write_and_not_without_one() {
    let dir = memory_dir();
    let mut options = tight_options(dir.path());
    let (root, seen) = (dir.path().to_owned(), Arc::new(Mutex::new(Vec::new())));
    let formats = Arc::clone(&seen);
    options.faults = Faults::new(move |point| {
        lock(&formats).extend((point == "journal.write").then(|| format_of(&root)));
        Order::Continue
    });
    let store = EmbeddedStore::open(options).unwrap();
    assert_eq!(large_row(&store, "a").await, None);
    store.checkpoint().await.unwrap();
    assert!(!dir.path().join(LARGE).exists());
    put_large(&store, "a", Some("1")).await.unwrap();
    assert_eq!(*lock(&seen), ["crane store 2\n", "crane store 3\n"]);
}

#[tokio::test]
async fn a_lost_file_is_never_taken_for_an_empty_table() {
    for lost in ["large", "large/LIST", "large/00000001.rows"] {
        let dir = memory_dir();
        let store = open(dir.path());
        put_large(&store, "a", Some("1")).await.unwrap();
        store.close().await.unwrap();
        drop(store);
        layout::remove_all(&dir.path().join(lost)).unwrap();
        assert_eq!(verify(dir.path()).unwrap().findings.len(), 1, "{lost}");
        let error = EmbeddedStore::open(tight_options(dir.path())).unwrap_err();
        assert!(error.to_string().contains("it is missing"), "{error}");
    }
}

#[tokio::test]
async fn a_backup_has_the_table() {
    let dir = memory_dir();
    let [data, backup, restored] = ["data", "backup", "restored"].map(|name| dir.path().join(name));
    let store = open(&data);
    write_rows(&store, large_write(numbered(0..50, 500)))
        .await
        .unwrap();
    store.backup(backup.clone()).await.unwrap();
    put_large(&store, "00000007", None).await.unwrap();
    store.close().await.unwrap();
    restore(&backup, &restored).unwrap();
    assert_eq!(
        [&backup, &restored].map(|dir| format_of(dir)),
        ["crane store 3\n"; 2]
    );
    assert_eq!(
        large_row(&open(&restored), "00000007").await,
        Some(noise(7, 500))
    );
}

#[tokio::test]
async fn a_scrub_leaves_no_byte_of_a_deleted_row() {
    let dir = memory_dir();
    let store = open(dir.path());
    let mut rows = numbered(0..50, 500);
    rows.extend([MARKER, "replaced"].map(|key| (key.to_owned(), Some(format!("\"{MARKER}\"")))));
    write_rows(&store, large_write(rows)).await.unwrap();
    store.checkpoint().await.unwrap();
    write_rows(
        &store,
        large_write([(MARKER, None), ("replaced", Some("1"))]),
    )
    .await
    .unwrap();
    store.close().await.unwrap();
    drop(store);
    assert!(has_marker(dir.path()));
    scrub(tight_options(dir.path())).unwrap();
    assert!(!has_marker(dir.path()));
    assert!(crate::embedded::tests::scrub::parts_with_marker(dir.path()).is_empty());
    assert_eq!(verify(dir.path()).unwrap().findings, []);
    let store = open(dir.path());
    assert_eq!(
        store.rows(RowQuery::shared(THREADS)).await.unwrap().len(),
        51
    );
    // The journal has begun anew, and its records must still count.
    put_large(&store, "replaced", Some("2")).await.unwrap();
    drop(store);
    let row = open(dir.path())
        .row(&Table::shared(THREADS), "replaced")
        .await;
    assert_eq!(row.unwrap().unwrap().as_str(), "2");
}

#[tokio::test]
async fn retention_by_bytes_spares_a_run_too() {
    let dir = memory_dir();
    let open = || {
        let mut options = tight_options(dir.path());
        options.retention.bytes = 0;
        EmbeddedStore::open(options).unwrap()
    };
    let store = open();
    let mut runs = Vec::from_iter((0..20).map(ModelRun::new));
    let key = format!("{SPARE_PREFIX}{}", runs[10].run);
    put_large(&store, &key, Some("0")).await.unwrap();
    for run in &mut runs {
        write(&store, run.next(epoch(&store).await, 900, true))
            .await
            .unwrap();
    }
    // Only the journal has the row when the next start applies retention.
    drop(store);
    let store = open();
    store.checkpoint().await.unwrap();
    assert!(store.load(runs[0].run).await.unwrap().is_none());
    assert!(store.load(runs[10].run).await.unwrap().is_some());
    put_large(&store, &key, None).await.unwrap();
    store.checkpoint().await.unwrap();
    assert!(store.load(runs[10].run).await.unwrap().is_none());
}
