//! What SQL can read, merged rows, and text that a database does not take as it is.

use std::sync::Arc;
use std::time::Duration;

use crane_core::event::FailureReason;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Attempt, Event, Json, RunStatus, StepIndex};

use super::kit::{
    self, Database, TestClock, Told, all_shards, expect, outcome, submit, tell, until,
};
use crate::postgres::verify;
use crate::{Filter, Page, Receipt, RowQuery, RowWrite, RunStore, Table, Write, commit};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_ended_run_can_be_read_by_sql() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let mut told = Told::new(1, &fences);
    told.step(r#"{"sum":1.5,"odd":"a\u0000b","bad":"\ud800"}"#);
    let error = ToolError::new(ErrorKind::Permanent, "it\0broke");
    let (b, attempt) = (StepIndex(1), Attempt(1));
    let input = Json::from_trusted("{}");
    told.add(Event::StepStarted { input }.of(b, attempt));
    let failed = Event::StepFailed {
        error,
        duration_us: 2_000_000,
    };
    told.add(failed.of(b, attempt));
    told.status = RunStatus::Failed;
    told.add(Event::run_failed(FailureReason::Step, "b: it broke".into()));
    tell(&store, &mut told).await;
    let mut fine = Told::new(2, &fences);
    fine.step(r#""x""#)
        .add(Event::StepSkipped.of(b, Attempt(0)));
    tell(&store, fine.end()).await;
    store.checkpoint().await.unwrap();

    let runs = database.sql(
        "SELECT status, plan, reason, error, result, started_at IS NOT NULL \
         FROM crane_runs ORDER BY created_at, run_id",
    );
    assert_eq!(
        runs,
        "failed|two|step_failed|b: it broke||t\ncompleted|two|||42|t"
    );
    let steps = database.sql(&format!(
        "SELECT position, step, tool, status, attempts, duration_ms::int, error_kind, error, \
                output, output_bytes \
         FROM crane_steps WHERE run_id = '{}' ORDER BY position",
        told.run
    ));
    // JSON that the database cannot take is left out; its size stays.
    assert_eq!(
        steps,
        "1|a|echo|completed|1|2||||43\n2|b|http|failed|1|2000|permanent|it\u{fffd}broke||"
    );
    let output = database.sql(&format!(
        "SELECT output FROM crane_steps WHERE run_id = '{}' AND position = 1",
        fine.run
    ));
    assert_eq!(output, "\"x\"");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn describes_missing_runs_when_their_shard_is_acquired() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    for number in 0..150 {
        tell(&store, Told::new(number, &fences).step("1").end()).await;
    }
    store.close().await.unwrap();
    let undescribed = "SELECT count(*) FROM runs WHERE history IS NULL";
    assert_eq!(database.sql(undescribed), "0");
    database.sql("UPDATE runs SET history = NULL");
    let store = database.open("a").await;
    store.acquire(all_shards()).await.unwrap();
    until("all are described", async || {
        database.sql(undescribed) == "0"
    })
    .await;
}

/// The statements are prepared while the tables are almost empty, and must stay fast when they grow.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn describes_runs_without_reading_whole_tables() {
    const RUNS: u64 = 300;
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    store.checkpoint().await.unwrap();
    for number in 0..RUNS {
        tell(&store, Told::new(number, &fences).step("1").end()).await;
    }
    store.close().await.unwrap();
    // A connection reports its statistics when it ends.
    let total = |column: &str| -> u64 {
        let tables = "pg_stat_user_tables WHERE relname IN ('runs', 'journal')";
        database
            .sql(&format!("SELECT sum({column}) FROM {tables}"))
            .parse()
            .unwrap()
    };
    until("the statistics are there", async || {
        total("n_tup_upd") >= RUNS
    })
    .await;
    let read = total("seq_tup_read + idx_tup_fetch");
    assert!(read < 20 * RUNS, "{read} rows were read");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_rows_of_a_long_run_are_merged_and_nothing_is_lost() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let mut told = Told::new(1, &fences);
    let other = |number: usize| {
        let input = Json::from_trusted(number.to_string());
        Event::StepStarted { input }.of(StepIndex(0), Attempt(u32::try_from(number).unwrap()))
    };
    for number in 0..700 {
        tell(&store, told.add(other(number))).await;
    }
    store.checkpoint().await.unwrap();
    let rows: usize = database
        .sql("SELECT count(*) FROM journal")
        .parse()
        .unwrap();
    assert!(rows < 300, "{rows} rows");
    expect(&store, &told).await;
    // Old batches are still known, were they merged or not.
    for (from, upto) in [(0, 2), (100, 140), (250, 260), (698, 702)] {
        outcome(submit(&store, told.part(from, upto)))
            .await
            .unwrap();
    }
    // A statement that was sent twice may leave a row behind, which counts for nothing.
    let (id, epoch) = (told.run, told.epoch.0);
    database.sql(&format!(
        "INSERT INTO journal SELECT '{id}', 3, 4, {epoch}, incarnation, events FROM journal \
         WHERE after = 0"
    ));
    expect(&store, &told).await;
    tell(&store, told.step("1").end()).await;
    store.checkpoint().await.unwrap();
    expect(&store, &told).await;
    let report = verify(database.options("check")).await.unwrap();
    assert_eq!((report.events, report.findings), (705, Vec::new()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn text_with_zero_characters_is_kept_and_found() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let mut told = Told::new(1, &fences);
    let mut append = told.batch();
    let label = ("te\0am".to_owned(), "\0\u{1}".to_owned());
    append.labels = Some(Arc::new([label.clone()].into()));
    outcome(submit(&store, append)).await.unwrap();
    let page = Page::new(0, 10);
    let find = async |labels| {
        let filter = Filter {
            statuses: Vec::new(),
            labels,
            ..Filter::default()
        };
        store.list(filter, page).await.unwrap().total
    };
    assert_eq!(find(vec![label]).await, 1);
    assert_eq!(
        find(vec![("te\0am".to_owned(), "\u{1}0".to_owned())]).await,
        0
    );

    let row = ("a\0b".to_owned(), Some(Json::from_trusted("\"x\"")));
    let write = RowWrite {
        receipt: receipt("\0"),
        ..RowWrite::new(Table::shared("t\0"), [row.clone()].into())
    };
    let table = write.table.clone();
    commit(&store, Write::Rows(write)).await.unwrap();
    let rows = store.rows(RowQuery::shared("t\0")).await.unwrap();
    assert_eq!(
        (&rows[0].key, Some(&rows[0].value)),
        (&row.0, row.1.as_ref())
    );
    assert!(store.receipt(&table, "\0").await.unwrap().is_some());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn two_nodes_write_to_one_table_and_each_key_counts_once() {
    let database = Database::shared();
    let (a, b) = (database.open("a").await, database.open("b").await);
    let write = |key: usize| {
        let value = Some(Json::from_trusted(key.to_string()));
        let rows = [((key % 10).to_string(), value)].into();
        RowWrite {
            receipt: receipt(&key.to_string()),
            ..RowWrite::new(Table::shared("counter"), rows)
        }
    };
    let writes =
        (0..200).flat_map(|key| [&a, &b].map(|store| commit(store, Write::Rows(write(key)))));
    for result in futures_util::future::join_all(writes).await {
        result.unwrap();
    }
    let counted = database.sql("SELECT rows, loose, bytes FROM row_tables");
    let real = database.sql(
        "SELECT (SELECT count(*) FROM table_rows), (SELECT count(*) FROM receipts), \
                (SELECT sum(octet_length(key) + octet_length(value)) FROM table_rows)",
    );
    assert_eq!(counted, real);
    assert!(counted.starts_with("10|200|"), "{counted}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn two_nodes_may_remove_old_runs_at_once() {
    let database = Database::shared();
    let clock = TestClock::default();
    let open = |node: &str| {
        let mut options = database.options(node);
        options.now = clock.as_clock();
        kit::open(options)
    };
    let (a, b) = (open("a").await.unwrap(), open("b").await.unwrap());
    let fences = a.acquire(all_shards()).await.unwrap();
    for number in 0..300 {
        tell(&a, Told::new(number, &fences).end()).await;
    }
    let mut live = Told::new(1_000, &fences);
    tell(&a, &mut live).await;
    clock.advance(Duration::from_secs(30 * 24 * 3600));
    let (one, two) = tokio::join!(a.checkpoint(), b.checkpoint());
    one.unwrap();
    two.unwrap();
    until("old runs are gone", async || {
        database.sql("SELECT count(*) FROM runs") == "1"
    })
    .await;
    assert_eq!(
        database.sql("SELECT count(DISTINCT run_id) FROM journal"),
        "1"
    );
    expect(&a, &live).await;
}

fn receipt(key: &str) -> Option<Receipt> {
    Some(Receipt {
        key: key.to_owned(),
        run: None,
        result: Json::null(),
    })
}
