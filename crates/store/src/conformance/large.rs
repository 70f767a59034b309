//! Conformance tests for the *large table*, which holds the rows of threads and is read from disk on demand. They cover
//! order, paging, conditional writes, limits, and the rows that keep files and runs from being removed.

use std::collections::BTreeMap;

use crane_core::{Epoch, Json, RunStatus, ShardId, limits};
use futures_util::future::join_all;

use super::files::{sweep_files, upload_file};
use super::sample::SampleRun;
use super::{Open, Retire, Session};
use crate::tables::{FILE_PREFIX, SPARE_PREFIX, THREADS};
use crate::{Error, Fence, Receipt, RowQuery, RowWrite, RunStore, Table, Write, commit, rows};

fn texts<K: ToString, T: AsRef<str>>(
    rows: impl IntoIterator<Item = (K, Option<T>)>,
) -> BTreeMap<String, Option<Json>> {
    let json = |text: T| Json::from_trusted(text.as_ref());
    let rows = rows.into_iter();
    rows.map(|(key, text)| (key.to_string(), text.map(json)))
        .collect()
}

/// A write to the large table that sets these rows, and deletes those without a text.
pub fn large_write<K: ToString, T: AsRef<str>>(
    rows: impl IntoIterator<Item = (K, Option<T>)>,
) -> RowWrite {
    RowWrite::new(Table::shared(THREADS), texts(rows))
}

/// Sets or deletes a row of the large table.
///
/// # Errors
/// The store fails or refuses the write.
pub async fn put_large(store: &dyn RunStore, key: &str, text: Option<&str>) -> Result<(), Error> {
    commit(store, Write::Rows(large_write([(key, text)]))).await
}

/// The text of a row of the large table.
pub async fn large_row(store: &dyn RunStore, key: &str) -> Option<String> {
    let row = store.row(&Table::shared(THREADS), key).await;
    row.expect("a row is read").map(|row| row.to_string())
}

impl Session {
    async fn write_large(&self, write: RowWrite) -> Result<(), Error> {
        commit(&*self.store, Write::Rows(write)).await
    }

    /// All rows with a prefix, read in pages of `limit`.
    async fn large_pages(&self, prefix: &str, limit: usize) -> Vec<(String, Json)> {
        let mut found: Vec<(String, Json)> = Vec::new();
        loop {
            let after = found.last().map(|(key, _)| &key[prefix.len()..]);
            let page = self
                .store
                .rows(RowQuery::page(THREADS, prefix, after, limit));
            let page = page.await.expect("rows are read");
            assert!(page.len() <= limit);
            let is_last = page.len() < limit;
            found.extend(page.into_iter().map(|row| (row.key, row.value)));
            if is_last {
                return found;
            }
        }
    }
}

/// Rows are set, replaced and deleted between checkpoints and restarts, and every way of reading agrees with a map.
pub async fn large_rows_agree_with_a_model(open: &Open) {
    const PREFIXES: [&str; 4] = ["a/", "a0", "ä/\u{10FFFF}", "b%/"];
    let key = |number: usize| format!("{}{}", PREFIXES[number % 4], number % 61);
    let mut session = Session::start(open).await;
    assert!(session.store.keeps_large_tables().await.expect("an answer"));
    let mut model = BTreeMap::new();
    for round in 0..12 {
        let row = |number: usize| {
            let bytes = [1, 40, 700, 5_000][number % 7 % 4];
            let text = format!("\"{round} {}\"", "x".repeat(bytes));
            (
                key(number * (round + 1)),
                (!number.is_multiple_of(3)).then_some(text),
            )
        };
        let write = large_write((round..round + 200 / (round + 1)).map(row));
        model.extend(write.rows.clone());
        session.write_large(write).await.expect("it is durable");
        match round % 4 {
            0 | 1 => session.store.checkpoint().await.expect("a checkpoint"),
            2 => {}
            _ => session = session.restart(open).await,
        }
        for (prefix, limit) in [
            ("", usize::MAX),
            ("a/", 7),
            ("ä/", 20),
            ("b%", 30),
            ("b_", 1),
        ] {
            let rows = model.iter().filter(|(key, _)| key.starts_with(prefix));
            let rows = rows.filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
            let is_same = session.large_pages(prefix, limit).await == Vec::from_iter(rows);
            assert!(is_same, "the rows of {prefix:?} in round {round}");
        }
        for key in (round..round + 8).map(key) {
            let text = model
                .get(&key)
                .cloned()
                .flatten()
                .map(|row| row.to_string());
            assert_eq!(large_row(&*session.store, &key).await, text, "{key}");
        }
    }
}

/// A conditional write takes effect only if the rows are as expected, even if they are not in memory. Repeating it
/// succeeds.
pub async fn large_rows_are_changed_only_when_they_are_as_expected(open: &Open) {
    let change = |from: Option<&str>, to: &str| RowWrite {
        expected: texts([("head", from)]),
        ..large_write([("head", Some(to)), ("state", Some(to))])
    };
    let mut session = Session::start(open).await;
    session
        .write_large(change(None, "1"))
        .await
        .expect("the first");
    for (write, is_accepted) in [
        (change(None, "2"), false),
        (change(Some("3"), "2"), false),
        (change(Some("1"), "2"), true),
        (change(Some("1"), "2"), true),
        (change(Some("1"), "3"), false),
    ] {
        session = session.restart(open).await;
        match session.write_large(write).await {
            Err(Error::RowChanged { key, .. }) => assert!(!is_accepted && key == "head"),
            outcome => assert!(is_accepted && outcome.is_ok(), "{outcome:?}"),
        }
    }
    assert_eq!(
        large_row(&*session.store, "state").await.as_deref(),
        Some("2")
    );
    let mut write = change(Some("2"), "3");
    let (shard, epoch) = (ShardId(3), session.epochs[&ShardId(3)]);
    write.fence = Some(Fence {
        shard,
        epoch: Epoch(epoch.0 - 1),
    });
    let fenced = session.write_large(write.clone()).await;
    assert!(matches!(fenced, Err(Error::Fenced { .. })), "{fenced:?}");
    write.fence = Some(Fence { shard, epoch });
    write.expected.insert("missing".to_owned(), None);
    session.write_large(write).await.expect("the owner writes");
    assert_eq!(session.large_pages("", 9).await.len(), 2);
}

/// Of writers who expect the same row, one wins each time.
pub async fn no_change_of_a_large_row_is_lost(open: &Open) {
    let session = Session::start(open).await;
    let store = &*session.store;
    let add = |writer: usize| {
        rows::update(store, THREADS, move |mut write: RowWrite| async move {
            let head = store.row(&write.table, "head").await?;
            let count = head.as_ref().and_then(|head| head.to_value().as_u64());
            let next = Some((count.unwrap_or_default() + 1).to_string());
            write.rows = texts([
                ("head".to_owned(), next.clone()),
                (format!("by/{writer}"), next),
            ]);
            write.expected.insert("head".to_owned(), head);
            Ok::<_, Error>((write, ()))
        })
    };
    for outcome in join_all((0..12).map(add)).await {
        outcome.expect("every writer gets its turn");
    }
    assert_eq!(large_row(store, "head").await.as_deref(), Some("12"));
}

/// The large table accepts a row above the codec's size limit, but refuses receipts and long expected values.
pub async fn the_large_table_has_limits_of_its_own(open: &Open) {
    let session = Session::start(open).await;
    let long = format!("\"{}\"", "x".repeat(crate::codec::VALUE_BYTES + (1 << 20)));
    put_large(&*session.store, "long", Some(&long))
        .await
        .expect("a long row");
    let mut write = large_write([("long", Some("1"))]);
    write.expected = texts([("long", Some(&long[..=limits::ROW_BYTES]))]);
    let refused = session.write_large(write.clone()).await;
    assert!(matches!(refused, Err(Error::Limit { .. })), "{refused:?}");
    write.expected.clear();
    write.receipt = Some(Receipt {
        key: "k".to_owned(),
        run: None,
        result: Json::null(),
    });
    let refused = session.write_large(write).await;
    assert!(matches!(refused, Err(Error::Unsuitable(_))), "{refused:?}");
    let session = session.restart(open).await;
    assert!(large_row(&*session.store, "long").await == Some(long));
}

/// A file is kept as long as a row of the large table refers to it.
pub async fn a_large_row_keeps_a_file(open: &Open) {
    let mut session = Session::start(open).await;
    let kept = upload_file(&session.store, b"kept").await;
    let other = upload_file(&session.store, b"other").await;
    let key = format!("{FILE_PREFIX}{}/state", kept.id);
    put_large(&*session.store, &key, Some("0"))
        .await
        .expect("a row");
    session = session.restart(open).await;
    assert_eq!(sweep_files(&*session.store, 100).await, 1);
    assert_eq!(sweep_files(&*session.store, 200).await, 0);
    assert!(session.has_file(&kept).await && !session.has_file(&other).await);
    put_large(&*session.store, &key, None)
        .await
        .expect("no row");
    assert_eq!(sweep_files(&*session.store, 300).await, 0);
    assert_eq!(sweep_files(&*session.store, 400).await, 1);
}

/// Retention keeps a run while a `spare/` row names it, also across a restart. Erasing removes it anyway.
pub async fn a_large_row_spares_a_run(open: &Open, retire: &Retire) {
    let mut session = Session::start(open).await;
    let mut runs = [1, 2].map(SampleRun::plain);
    let keys = runs
        .each_ref()
        .map(|run| format!("{SPARE_PREFIX}{}", run.run));
    for (run, key) in runs.iter_mut().zip(&keys) {
        put_large(&*session.store, key, Some("0"))
            .await
            .expect("a row");
        session.tell(run.start().end(RunStatus::Completed)).await;
    }
    for _ in 0..2 {
        retire(session.store.clone()).await;
        session = session.restart(open).await;
        session.expect(&runs[0]).await;
        session.expect(&runs[1]).await;
    }
    session
        .store
        .erase(vec![runs[1].run])
        .await
        .expect("it is erased");
    assert_eq!(session.load(runs[1].run).await, None);
    put_large(&*session.store, &keys[0], None)
        .await
        .expect("no row");
    retire(session.store.clone()).await;
    assert_eq!(session.load(runs[0].run).await, None);
}
