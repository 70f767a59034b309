//! Lost commits and their marks. `tests/e2e/rewinds` has real failovers and dumps.

use std::time::Duration;

use crane_core::run::Extent;
use crane_core::{Json, Timestamp};

use super::kit::{Database, Told, all_shards, outcome, submit, tell};
use crate::leases::Leases as _;
use crate::postgres::PostgresStore;
use crate::postgres::connect::Purpose;
use crate::{Error, RowWrite, RunStore, Table, Write, rewinds, tables};

/// No renewal comes by itself.
const LONG: Duration = Duration::from_secs(3600);

const OLD_JOIN: &str = "INSERT INTO nodes (incarnation, node, application, joined_at, lease_until) \
     VALUES (nextval('incarnations'), 'old', 'old', now(), now())";

async fn marks_after_connecting(store: &PostgresStore) -> usize {
    let connector = &store.shared.connector;
    connector.connect_checked(Purpose::Write).await.unwrap();
    rewinds::read(store).await.unwrap().all().len()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_loss_of_one_commit_of_any_kind_is_marked_and_ends_all_terms() {
    let database = Database::shared();
    let store = database.open_for("a", LONG).await;
    let kinds = ["append", "renewal", tables::PLANS, tables::THREADS];
    for (before, kind) in kinds.into_iter().enumerate() {
        let fences = store.acquire(all_shards()).await.unwrap();
        let mut told = Told::new(before.try_into().unwrap(), &fences);
        tell(&store, &mut told).await;
        database.sql("CREATE TABLE kept AS TABLE commits");
        match kind {
            "append" => tell(&store, told.step("1")).await,
            "renewal" => store.renew().await.unwrap(),
            table => {
                let row = [("a".to_owned(), Some(Json::from_string("1".to_owned())))];
                let write = RowWrite::new(Table::shared(table), row.into());
                crate::commit(&store, Write::Rows(write)).await.unwrap();
            }
        }
        assert_eq!(marks_after_connecting(&store).await, before, "{kind}");
        database.sql("DELETE FROM commits; INSERT INTO commits TABLE kept; DROP TABLE kept");
        assert_eq!(marks_after_connecting(&store).await, before + 1, "{kind}");
        let written = outcome(submit(&store, told.step("2").batch())).await;
        assert!(matches!(written, Err(Error::Fenced { .. })), "{written:?}");
        assert!(matches!(store.renew().await, Err(Error::LeaseLost { .. })));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_late_node_does_not_mark_a_cleared_rewind_again() {
    let database = Database::shared();
    let first = database.open_for("a", LONG).await;
    let late = database.open_for("b", LONG).await;
    for store in [&first, &late] {
        store.join().await.unwrap();
        store.renew().await.unwrap();
    }
    database.sql("DELETE FROM commits");
    assert_eq!(marks_after_connecting(&first).await, 1);
    first.renew().await.unwrap_err();
    first.join().await.unwrap();
    rewinds::clear(&first, Timestamp(1)).await.unwrap();
    assert_eq!(marks_after_connecting(&late).await, 1);
    first.renew().await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_shard_is_taken_after_a_failover_until_each_node_is_back_or_overdue() {
    let database = Database::shared();
    let back = database.open_for("back", LONG).await;
    let gone = database.open_for("gone", LONG).await;
    back.join().await.unwrap();
    gone.join().await.unwrap();
    database.sql("UPDATE timeline SET id = 4000");
    let first = database.open_for("first", LONG).await;
    first.join().await.unwrap();
    database.sql("UPDATE nodes SET awaited_until = awaited_until + '1 hour'");
    assert_eq!(first.acquire(all_shards()).await.unwrap(), []);
    database.sql("UPDATE nodes SET awaited_until = now() WHERE node = 'gone'");
    assert_eq!(first.acquire(all_shards()).await.unwrap(), []);
    back.renew().await.unwrap_err();
    back.join().await.unwrap();
    assert!(!first.acquire(all_shards()).await.unwrap().is_empty());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_a_certain_mark_keeps_older_versions_away() {
    let database = Database::shared();
    let (store, old) = (database.open("a").await, database.client().await);
    for (extent, versions) in [(Extent::Possible, "4"), (Extent::Certain, "5")] {
        let marked = rewinds::mark(&store, Timestamp(1), extent, "a test");
        marked.await.unwrap();
        assert_eq!(database.sql("SELECT count(*) FROM migrations"), versions);
        let joined = old.batch_execute(OLD_JOIN).await;
        assert_eq!(joined.is_ok(), extent == Extent::Possible, "{joined:?}");
    }
    database.open("b").await.join().await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn old_commits_are_forgotten_but_the_last_one_stays() {
    let database = Database::shared();
    let store = database.open_for("a", LONG).await;
    store.join().await.unwrap();
    for _ in 0..34 {
        store.renew().await.unwrap();
    }
    assert_eq!(database.sql("SELECT count(*) FROM commits"), "3");
    database.open_for("b", LONG).await.join().await.unwrap();
    assert_eq!(database.sql("SELECT count(*) FROM commits"), "1");
    assert_eq!(marks_after_connecting(&store).await, 0);
}
