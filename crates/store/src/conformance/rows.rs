//! Conformance tests for the rows of tables: receipts (idempotency keys with their results), order, paging, fencing,
//! and writes that expect certain contents.

use std::collections::BTreeMap;

use crane_core::{Json, RunId, RunStatus, ShardId, limits};

use super::sample::SampleRun;
use super::{Open, Retire, Session};
use crate::{Error, Fence, Receipt, Row, RowQuery, RowWrite, Table, Write, commit};

const TABLE: &str = "todo_store";

fn map(rows: &[(&str, Option<&str>)]) -> BTreeMap<String, Option<Json>> {
    let rows = rows.iter();
    rows.map(|(key, value)| ((*key).to_owned(), value.map(Json::from_trusted)))
        .collect()
}

/// A write to a shared table, with a receipt that belongs to no run.
pub(super) fn write(table: &str, key: &str, rows: &[(&str, Option<&str>)]) -> RowWrite {
    RowWrite {
        receipt: Some(Receipt {
            key: key.to_owned(),
            run: None,
            result: Json::from_trusted(format!("\"{key}\"")),
        }),
        ..RowWrite::new(Table::shared(table), map(rows))
    }
}

/// A write to the table of a shard.
fn owned(fence: Fence, rows: &[(&str, Option<&str>)]) -> RowWrite {
    RowWrite {
        fence: Some(fence),
        ..RowWrite::new(Table::of(fence.shard, TABLE), map(rows))
    }
}

impl Session {
    async fn put(&self, write: RowWrite) -> Result<(), Error> {
        commit(&*self.store, Write::Rows(write)).await
    }

    async fn read(&self, query: RowQuery) -> Vec<Row> {
        self.store.rows(query).await.expect("rows are read")
    }

    async fn rows(&self, table: &str) -> Vec<(String, String)> {
        let rows = self.read(RowQuery::shared(table)).await;
        rows.into_iter()
            .map(|row| (row.key, row.value.to_string()))
            .collect()
    }

    async fn row(&self, table: &str, key: &str) -> Option<String> {
        let row = self.store.row(&Table::shared(table), key).await;
        row.expect("a row is read").map(|row| row.to_string())
    }

    async fn receipt(&self, table: &str, key: &str) -> Option<String> {
        let receipt = self.store.receipt(&Table::shared(table), key).await;
        let receipt = receipt.expect("a receipt is read");
        receipt.map(|json| json.to_string())
    }

    fn fence(&self, shard: u16) -> Fence {
        let shard = ShardId(shard);
        Fence {
            shard,
            epoch: self.epochs[&shard],
        }
    }
}

/// A second write with the same key changes nothing, and the first one's result stays.
pub async fn a_write_of_rows_with_a_receipt_counts_once(open: &Open) {
    let session = Session::start(open).await;
    assert_eq!(session.receipt(TABLE, "k").await, None);
    let first = write(TABLE, "k", &[("a", Some("1"))]);
    session.put(first.clone()).await.expect("it is durable");
    session.put(first).await.expect("a repeat succeeds");
    let other = write(TABLE, "k", &[("a", Some("2")), ("b", Some("3"))]);
    session.put(other).await.expect("a repeat succeeds");
    assert_eq!(session.rows(TABLE).await, [("a".into(), "1".into())]);
    assert_eq!(session.receipt(TABLE, "k").await.as_deref(), Some("\"k\""));
    // A receipt's key applies only within its table.
    let elsewhere = write("other", "k", &[("a", Some("9"))]);
    session.put(elsewhere).await.expect("it is durable");
    assert_eq!(session.row("other", "a").await.as_deref(), Some("9"));
    assert_eq!(session.row(TABLE, "a").await.as_deref(), Some("1"));
}

/// Rows ascend by key; a later write replaces or deletes them.
pub async fn rows_come_by_key_and_can_be_deleted(open: &Open) {
    let session = Session::start(open).await;
    assert_eq!(session.rows(TABLE).await, []);
    for (key, row) in ["c", "a", "b", "aa"].into_iter().enumerate() {
        let put = write(TABLE, &key.to_string(), &[(row, Some("1"))]);
        session.put(put).await.expect("it is durable");
    }
    let change = write(TABLE, "x", &[("a", None), ("b", Some("2")), ("zz", None)]);
    session.put(change).await.expect("it is durable");
    let rows = [("aa", "1"), ("b", "2"), ("c", "1")];
    let rows = rows.map(|(row, value)| (row.to_owned(), value.to_owned()));
    assert_eq!(session.rows(TABLE).await, rows);
    assert_eq!(session.row(TABLE, "a").await, None);
    assert_eq!(session.row(TABLE, "b").await.as_deref(), Some("2"));
}

/// Rows and receipts are there after restarts, with a checkpoint in between or not.
pub async fn rows_survive_a_reopen(open: &Open) {
    let mut session = Session::start(open).await;
    for round in 0..3 {
        for number in 0..50 {
            let row = number.to_string();
            let key = format!("{round}/{number}");
            let delete = number % 7 == round;
            let value = (!delete)
                .then_some(key.as_str())
                .map(|key| format!("\"{key}\""));
            let put = write(TABLE, &key, &[(&row, value.as_deref())]);
            session.put(put).await.expect("it is durable");
        }
        if round == 1 {
            let done = session.store.checkpoint().await;
            done.expect("the checkpoint succeeds");
        }
        let before = session.rows(TABLE).await;
        assert_eq!(
            before.len(),
            50 - (0..50).filter(|n| n % 7 == round).count()
        );
        session = session.restart(open).await;
        assert_eq!(session.rows(TABLE).await, before);
        let again = write(TABLE, &format!("{round}/3"), &[("3", Some("\"again\""))]);
        session.put(again).await.expect("a repeat succeeds");
        assert_eq!(session.rows(TABLE).await, before);
    }
}

/// A write that is too large is refused with the name of the limit, and changes nothing. The store keeps working.
pub async fn a_write_of_rows_past_a_limit_is_refused(open: &Open) {
    let session = Session::start(open).await;
    let large = format!("\"{}\"", "x".repeat(limits::ROW_BYTES));
    let result = session.put(write(TABLE, "k", &[("a", Some(&large))])).await;
    assert!(matches!(result, Err(Error::Limit { .. })), "{result:?}");
    assert_eq!(session.rows(TABLE).await, []);
    assert_eq!(session.receipt(TABLE, "k").await, None);
    let small = write(TABLE, "k", &[("a", Some("1"))]);
    session.put(small).await.expect("it is durable");
    assert_eq!(session.row(TABLE, "a").await.as_deref(), Some("1"));
}

/// A write as large as allowed is made as a whole, and read again after a restart.
pub async fn the_largest_write_of_rows_survives_a_reopen(open: &Open) {
    let session = Session::start(open).await;
    let value = format!("\"{}\"", "x".repeat(limits::ROW_BYTES - 2));
    // One row fewer than would fit, to leave room for the keys.
    let keys = 1..limits::WRITE_BYTES / limits::ROW_BYTES;
    let rows = keys.map(|key| (format!("{key:03}"), value.clone()));
    let rows: Vec<(String, String)> = rows.collect();
    let put = rows.iter().map(|(key, value)| (&**key, Some(&**value)));
    let put = write(TABLE, "k", &put.collect::<Vec<_>>());
    session.put(put).await.expect("it is durable");
    let session = session.restart(open).await;
    assert!(session.rows(TABLE).await == rows, "the rows are others");
}

/// A shard's table refuses a write without a fence, with another shard's fence, or with an older epoch. A fence on a
/// write to a shared table is checked too.
pub async fn rows_of_a_shard_are_written_by_its_owner_alone(open: &Open) {
    let session = Session::start(open).await;
    let old = session.fence(7);
    let first = owned(old, &[("a", Some("1"))]);
    session.put(first).await.expect("it is durable");
    let session = session.restart(open).await;
    let mut late = owned(old, &[("a", Some("2"))]);
    let refused = async |write: &RowWrite| {
        let result = session.put(write.clone()).await;
        assert!(matches!(result, Err(Error::Fenced { .. })), "{result:?}");
    };
    refused(&late).await;
    late.table = Table::shared(TABLE);
    refused(&late).await;
    late.table = Table::of(ShardId(7), TABLE);
    late.fence = Some(session.fence(8));
    refused(&late).await;
    late.fence = None;
    refused(&late).await;
    let all = RowQuery::of(vec![ShardId(7)], TABLE);
    assert_eq!(session.read(all.clone()).await[0].value.as_str(), "1");
    assert_eq!(session.rows(TABLE).await, []);
    late.fence = Some(session.fence(7));
    session.put(late).await.expect("it is durable");
    assert_eq!(session.read(all).await[0].value.as_str(), "2");
}

/// The next owner of a shard reads what the one before has written, and that one writes no more.
pub async fn rows_of_a_shard_are_handed_over_with_it(open: &Open) {
    let session = Session::start(open).await;
    let old = session.fence(3);
    for (number, key) in ["a", "b"].into_iter().enumerate() {
        let put = owned(old, &[(key, Some(&number.to_string()))]);
        session.put(put).await.expect("it is durable");
    }
    let released = session.store.release(vec![old]).await;
    released.expect("the shard is given back");
    let taken = session.store.acquire(vec![old.shard]).await;
    let new = taken.expect("the shard is acquired")[0];
    let rows = session.read(RowQuery::of(vec![old.shard], TABLE)).await;
    assert_eq!(rows.len(), 2);
    session
        .put(owned(new, &[("a", None)]))
        .await
        .expect("it is durable");
    if new.epoch > old.epoch {
        let late = session.put(owned(old, &[("b", None)])).await;
        assert!(matches!(late, Err(Error::Fenced { .. })), "{late:?}");
    }
    let rows = session.read(RowQuery::of(vec![old.shard], TABLE)).await;
    assert_eq!(rows.len(), 1);
}

/// Tests conditional writes with a reservation, which expects that the balance is unchanged and that the reservation
/// does not exist. A repeat succeeds and changes nothing.
pub async fn rows_are_changed_only_when_they_are_as_expected(open: &Open) {
    let session = Session::start(open).await;
    let fence = session.fence(1);
    let reserve = |from: Option<&str>, to: &str, key: &str| RowWrite {
        expected: map(&[("balance", from), (key, None)]),
        ..owned(fence, &[("balance", Some(to)), (key, Some("10"))])
    };
    let first = reserve(None, "90", "run/1");
    session.put(first.clone()).await.expect("it is durable");
    session.put(first.clone()).await.expect("a repeat succeeds");
    let changed = async |write: RowWrite, wanted: &str| match session.put(write).await {
        Err(Error::RowChanged { key, .. }) => assert_eq!(key, wanted),
        other => panic!("{other:?}"),
    };
    changed(reserve(Some("100"), "90", "run/2"), "balance").await;
    changed(reserve(Some("90"), "80", "run/1"), "run/1").await;
    let second = reserve(Some("90"), "80", "run/2");
    session.put(second).await.expect("it is durable");
    changed(first, "balance").await;
    // Many at once: one of them wins.
    let tries = (0..20).map(|number| reserve(Some("80"), "70", &format!("race/{number}")));
    let tries = tries.map(|write| session.put(write));
    let results = futures_util::future::join_all(tries).await;
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1);
    let rows = session.read(RowQuery::of(vec![fence.shard], TABLE)).await;
    let rows: Vec<_> = rows.iter().map(|row| row.value.as_str()).collect();
    assert_eq!(rows, ["70", "10", "10", "10"]);
}

/// The tables of several shards that share a name are read together, ordered by shard and key, in pages and by prefix.
pub async fn rows_of_shards_come_in_pages(open: &Open) {
    let session = Session::start(open).await;
    let mut all = Vec::new();
    for shard in [2, 5, 300] {
        let keys = ["a/1", "a/2", "a_", "b"];
        let rows = keys.map(|key| (key, Some("1")));
        let put = owned(session.fence(shard), &rows);
        session.put(put).await.expect("it is durable");
        all.extend(keys.map(|key| (Some(ShardId(shard)), key.to_owned())));
    }
    let place = |row: Row| (row.shard, row.key);
    let places = |rows: Vec<Row>| rows.into_iter().map(place).collect::<Vec<_>>();
    let shards = [300, 2, 5, 9].map(ShardId).to_vec();
    let mut query = RowQuery::of(shards, TABLE);
    query.limit = 5;
    let mut paged = Vec::new();
    loop {
        let page = places(session.read(query.clone()).await);
        query.after = page.last().cloned();
        if page.is_empty() {
            break;
        }
        paged.extend(page);
    }
    assert_eq!(paged, all);
    let mut query = RowQuery::of(vec![ShardId(2), ShardId(5)], TABLE);
    query.prefix = "a/".to_owned();
    let found = places(session.read(query).await);
    assert_eq!(found, [&all[..2], &all[4..6]].concat());
    assert_eq!(session.rows(TABLE).await, []);
}

/// Receipts live as long as the run that made the write; rows stay.
pub async fn receipts_are_forgotten_with_their_run(open: &Open, retire: &Retire) {
    let session = Session::start(open).await;
    let mut ended = SampleRun::plain(1);
    let mut live = SampleRun::plain(2);
    session.tell(&mut ended).await;
    session.tell(&mut live).await;
    let by = |run: RunId, key: &str| {
        let mut write = write(TABLE, key, &[(key, Some("1"))]);
        if let Some(receipt) = &mut write.receipt {
            receipt.run = Some(run);
        }
        write
    };
    session.put(by(ended.run, "ended")).await.expect("durable");
    session.put(by(live.run, "live")).await.expect("durable");
    session
        .put(write(TABLE, "loose", &[]))
        .await
        .expect("durable");
    session.tell(ended.end(RunStatus::Completed)).await;
    let done = session.store.checkpoint().await;
    done.expect("the checkpoint succeeds");
    retire(session.store.clone()).await;
    let check = async |session: &Session| {
        assert_eq!(session.receipt(TABLE, "ended").await, None);
        assert!(session.receipt(TABLE, "live").await.is_some());
        assert!(session.receipt(TABLE, "loose").await.is_some());
        assert_eq!(session.rows(TABLE).await.len(), 2);
    };
    check(&session).await;
    let session = session.restart(open).await;
    check(&session).await;
}
