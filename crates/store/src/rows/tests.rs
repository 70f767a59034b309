//! Repeats, limits, forgetting, and the way through stored rows and back.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use crane_core::limits;

use super::data::Item;
use super::*;

fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

fn write(run: Option<RunId>, key: &str, rows: &[(&str, Option<&str>)]) -> RowWrite {
    let rows = rows
        .iter()
        .map(|(row, value)| ((*row).to_owned(), value.map(Json::from_trusted)));
    RowWrite {
        receipt: Some(Receipt {
            key: key.into(),
            run,
            result: Json::from_trusted(format!("\"{key}\"")),
        }),
        ..RowWrite::new(todo(), rows.collect())
    }
}

fn todo() -> Table {
    Table::shared("todo")
}

/// Writes what is dirty into `stored`, as a checkpoint does.
fn store(data: &mut RowData, stored: &mut BTreeMap<Vec<u8>, Vec<u8>>) {
    for (key, value) in data.take_dirty() {
        match value {
            Some(value) => stored.insert(key, value),
            None => stored.remove(&key),
        };
    }
    assert!(data.dirty.is_empty());
}

/// Everything there is, as it would be stored.
fn dump(data: &mut RowData) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut all = BTreeSet::new();
    for (table, found) in &data.tables {
        let rows = found.rows.keys().map(|key| (table.clone(), key.clone()));
        all.extend(rows.map(|(table, key)| Item::Row { table, key }));
        let receipts = found.receipts.keys();
        let receipts = receipts.map(|key| (table.clone(), key.clone()));
        all.extend(receipts.map(|(table, key)| Item::Receipt { table, key }));
    }
    let dirty = std::mem::replace(&mut data.dirty, all);
    let stored = data.take_dirty().into_iter();
    let stored = stored.map(|(key, value)| (key, value.unwrap())).collect();
    data.dirty = dirty;
    stored
}

fn reload(stored: &BTreeMap<Vec<u8>, Vec<u8>>) -> RowData {
    let mut data = RowData::default();
    for (key, value) in stored {
        data.load(key, value).unwrap();
    }
    data
}

#[test]
fn a_repeat_is_told_apart_and_changes_nothing() {
    let mut data = RowData::default();
    assert!(data.apply(&write(None, "k", &[("a", Some("1"))])));
    data.take_dirty();
    assert!(!data.apply(&write(None, "k", &[("a", Some("2"))])));
    assert!(data.dirty.is_empty());
    assert_eq!(data.row(&todo(), "a"), Some(Json::from_trusted("1")));
    assert_eq!(
        data.receipt(&todo(), "k"),
        Some(Json::from_trusted("\"k\""))
    );
    assert_eq!(data.receipt(&Table::shared("other"), "k"), None);
}

#[test]
fn rebuilds_the_same_data_after_any_number_of_checkpoints() {
    let mut data = RowData::default();
    let mut stored = BTreeMap::new();
    for number in 0..60_u8 {
        let row = (number % 7).to_string();
        let value = (number % 5 != 0).then(|| number.to_string());
        let by = (number % 3 != 0).then(|| run(number % 4));
        data.apply(&write(by, &number.to_string(), &[(&row, value.as_deref())]));
        if number % 11 == 0 {
            data.forget_run(run(1));
        }
        if number % 4 == 0 {
            store(&mut data, &mut stored);
            assert_eq!(stored, dump(&mut data));
            let mut loaded = reload(&stored);
            assert!(loaded.dirty.is_empty());
            assert_eq!(dump(&mut loaded), stored);
            assert_eq!(
                loaded.rows(&RowQuery::shared("todo")),
                data.rows(&RowQuery::shared("todo"))
            );
            assert_eq!(loaded.tables[&todo()].bytes, data.tables[&todo()].bytes);
            data = loaded;
        }
    }
}

#[test]
fn what_could_not_be_written_can_be_given_back() {
    let mut data = RowData::default();
    data.apply(&write(None, "k", &[("a", Some("1"))]));
    let lost = data.take_dirty();
    data.apply(&write(None, "l", &[("a", Some("2"))]));
    data.mark_dirty(lost.iter().map(|(key, _)| &key[..]));
    let mut stored = BTreeMap::new();
    store(&mut data, &mut stored);
    assert_eq!(dump(&mut reload(&stored)), dump(&mut data));
    assert_eq!(stored.len(), 3);
}

#[test]
fn receipts_are_forgotten_with_their_run() {
    let mut data = RowData::default();
    data.apply(&write(Some(run(1)), "one", &[("a", Some("1"))]));
    data.apply(&write(Some(run(2)), "two", &[]));
    data.apply(&write(None, "loose", &[]));
    data.forget_run(run(1));
    data.forget_run(run(9));
    assert_eq!(data.receipt(&todo(), "one"), None);
    assert!(data.receipt(&todo(), "two").is_some());
    assert!(data.receipt(&todo(), "loose").is_some());
    assert!(data.row(&todo(), "a").is_some());
    assert!(data.apply(&write(Some(run(3)), "one", &[("a", Some("2"))])));
}

#[test]
fn drops_the_oldest_loose_receipts_first() {
    let mut data = RowData::default();
    for number in 0..=limits::LOOSE_RECEIPTS {
        data.apply(&write(None, &number.to_string(), &[]));
    }
    assert_eq!(data.receipt(&todo(), "0"), None);
    assert!(data.receipt(&todo(), "1").is_some());
    let mut stored = BTreeMap::new();
    store(&mut data, &mut stored);
    assert_eq!(stored.len(), limits::LOOSE_RECEIPTS);
    let mut data = reload(&stored);
    data.apply(&write(None, "next", &[]));
    assert_eq!(data.receipt(&todo(), "1"), None);
    assert!(data.receipt(&todo(), "2").is_some());
    assert!(data.receipt(&todo(), "next").is_some());
}

#[test]
fn every_limit_is_checked_and_named() {
    let mut data = RowData::default();
    let refused = |data: &RowData, write: &RowWrite, what: &str| {
        let error = data.check(write).unwrap_err();
        assert!(error.to_string().contains(what), "{error}");
        assert!(error.to_string().contains("todo"), "{error}");
    };
    let long = "x".repeat(limits::ROW_KEY_BYTES + 1);
    refused(&data, &write(None, &long, &[]), "idempotency key");
    refused(&data, &write(None, "k", &[(&long, None)]), "row's key");
    let large = "x".repeat(limits::ROW_BYTES + 1);
    refused(&data, &write(None, "k", &[("a", Some(&large))]), "a row of");
    let names: Vec<String> = (0..=limits::WRITE_ROWS).map(|n| n.to_string()).collect();
    let rows: Vec<_> = names.iter().map(|name| (&**name, Some("1"))).collect();
    refused(&data, &write(None, "k", &rows), "number of rows of a write");
    let fits = "x".repeat(limits::ROW_BYTES);
    let names = &names[..=limits::WRITE_BYTES / limits::ROW_BYTES];
    let rows: Vec<_> = names.iter().map(|n| (&**n, Some(&*fits))).collect();
    refused(&data, &write(None, "k", &rows), "a write of");

    for chunk in 0..limits::TABLE_ROWS / limits::WRITE_ROWS {
        let names: Vec<String> = (0..limits::WRITE_ROWS)
            .map(|n| format!("{chunk}/{n}"))
            .collect();
        let rows: Vec<_> = names.iter().map(|name| (&**name, Some("1"))).collect();
        let write = write(None, &chunk.to_string(), &rows);
        data.check(&write).unwrap();
        data.apply(&write);
    }
    refused(
        &data,
        &write(None, "k", &[("new", Some("1"))]),
        "number of rows",
    );
    data.check(&write(None, "k", &[("0/0", Some("2"))]))
        .unwrap();
    data.check(&write(None, "k", &[("0/0", None)])).unwrap();
    data.check(&write(None, "k", &[("0/0", None), ("new", Some("1"))]))
        .unwrap();
    // A repeat changes nothing, so it may not fail.
    data.check(&write(None, "0", &[("new", Some(&large))]))
        .unwrap();
}

#[test]
fn the_bytes_of_a_table_are_bounded() {
    let mut data = RowData::default();
    let value = "x".repeat(limits::ROW_BYTES);
    let mut number = 0;
    let error = loop {
        let write = write(
            None,
            &number.to_string(),
            &[(&number.to_string(), Some(&value))],
        );
        if let Err(error) = data.check(&write) {
            break error;
        }
        // The value is shared, so that the test does not take what the limit allows.
        let mut write = write;
        write.rows.clear();
        data.apply(&write);
        data.tables.get_mut(&todo()).unwrap().bytes += value.len();
        number += 1;
    };
    assert!(error.to_string().contains("all rows"), "{error}");
    assert!(number > 1_000);
}

#[test]
fn malformed_keys_and_values_are_refused() {
    let mut data = RowData::default();
    for key in [
        &b""[..],
        b"r",
        b"x\0\0\0\x01ta",
        b"r\0\0\0\x09ta",
        b"r\0\0\0\x01\xff",
    ] {
        assert!(
            matches!(data.load(key, &[2, 0, 0]), Err(Error::Corrupt { .. })),
            "{key:?}"
        );
    }
    assert!(data.load(b"r\0\0\0\x01ta", &[2, 0, 9]).is_err());
    let error = data.load(b"r\0\0\0\x01ta", &[7, 0, 0]).unwrap_err();
    assert!(error.to_string().contains("version 7"), "{error}");
    assert!(data.tables.is_empty());
}

#[test]
fn a_write_counts_only_when_rows_are_as_expected() {
    let value = |text: &str| Some(Json::from_trusted(text));
    let set = |from: Option<&str>, to: &str| RowWrite {
        expected: BTreeMap::from([("a".to_owned(), from.and_then(value))]),
        ..RowWrite::new(todo(), BTreeMap::from([("a".to_owned(), value(to))]))
    };
    let mut data = RowData::default();
    let first = set(None, "1");
    assert!(data.check(&first).unwrap());
    data.apply(&first);
    // A repeat, and then somebody else who expects no row.
    assert!(!data.check(&first).unwrap());
    let error = data.check(&set(None, "2")).unwrap_err();
    assert!(
        matches!(&error, Error::RowChanged { table, key } if table == "todo" && key == "a"),
        "{error}"
    );
    assert!(data.check(&set(Some("1"), "2")).unwrap());
    assert!(data.check(&set(Some("0"), "2")).is_err());
}

#[test]
fn pages_of_rows_follow_each_other_over_shards() {
    let mut data = RowData::default();
    let mut all = Vec::new();
    for shard in [1, 2, 9] {
        for key in ["a/1", "a/2", "b"] {
            let value = Json::from_trusted(shard.to_string());
            let table = Table::of(ShardId(shard), "t");
            let rows = BTreeMap::from([(key.to_owned(), Some(value.clone()))]);
            data.apply(&RowWrite::new(table, rows));
            let shard = Some(ShardId(shard));
            let key = key.to_owned();
            all.push(Row { shard, key, value });
        }
    }
    let mut query = RowQuery::of([9, 1, 2, 1].map(ShardId).to_vec(), "t");
    assert_eq!(data.rows(&query), all);
    query.limit = 2;
    let mut paged = Vec::new();
    loop {
        let page = data.rows(&query);
        let Some(last) = page.last() else { break };
        query.after = Some((last.shard, last.key.clone()));
        paged.extend(page);
    }
    assert_eq!(paged, all);
    let mut query = RowQuery::of(vec![ShardId(2)], "t");
    query.prefix = "a/".to_owned();
    assert_eq!(data.rows(&query), all[3..5]);
    assert_eq!(data.rows(&RowQuery::shared("t")), []);
}

#[test]
fn the_large_table_has_no_limit_on_its_rows() {
    let numbered = |keys: std::ops::Range<usize>| {
        crate::conformance::large_write(keys.map(|key| (key, Some("0"))))
    };
    let mut data = RowData::default();
    data.apply(&numbered(1..limits::TABLE_ROWS + 1));
    assert!(data.check(&numbered(0..1)).unwrap());
}

#[test]
fn a_copy_gets_each_receipt_once_and_those_without_a_run_by_age() {
    let (mut data, one) = (RowData::default(), Some(run(1)));
    for (run, key) in [(one, "d"), (None, "c"), (one, "a"), (None, "b")] {
        data.apply(&write(run, key, &[]));
    }
    let first = data.next_receipt(&todo(), None);
    let all = std::iter::successors(first, |last| data.next_receipt(&todo(), Some(last)));
    assert_eq!(String::from_iter(all.map(|receipt| receipt.key)), "cbad");
}
