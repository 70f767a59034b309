//! The database that the first release has written.

use std::process::Command;

use super::kit::{Database, until, waiting};
use crate::postgres::{PostgresStore, verify};
use crate::{RowQuery, RunStore, Table};

/// All that a migration changes.
const STATE: &str = "SELECT md5(string_agg(events::text, '' ORDER BY run_id, after)), \
     (SELECT string_agg(name, '' ORDER BY version) FROM migrations), to_regclass('tool_rows') FROM journal";
/// Takes a lease as the process does that has written the database.
const REJOIN: &str =
    "INSERT INTO nodes SELECT 99, node, application, now(), now() FROM nodes WHERE node = 'vm'";

/// The kept database, whose node has a lease for this long.
fn kept(lease: &str) -> Database<'static> {
    let database = Database::shared();
    let dump = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../tests/stores/format-1-postgresql.sql.gz"
    );
    let sql = Command::new("gzip").args(["-dc", dump]).output().unwrap();
    database.server.restore(&database.name, &sql.stdout);
    database.sql(&format!(
        "UPDATE nodes SET lease_until = now() + interval '{lease}'"
    ));
    database
}

async fn assert_whole(database: &Database<'_>, store: &PostgresStore) {
    let report = verify(database.options("check")).await.unwrap();
    assert_eq!((report.runs, &report.findings[..]), (10, &[][..]));
    assert_eq!(
        database.sql("SELECT name FROM migrations WHERE version = 1"),
        "001_schema"
    );
    let todos = store.rows(RowQuery::shared("todo_store")).await.unwrap();
    assert_eq!(todos.len(), 3);
    let key = "01a2b33b-c890-7c03-baa0-ab057257bbb1/first/1";
    let receipt = store.receipt(&Table::shared("todo_store"), key).await;
    assert!(receipt.unwrap().unwrap().as_str().contains("once"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn new_nodes_wait_for_the_leases_of_old_ones_and_migrate_once() {
    let database = kept("1 hour");
    database.sql("CREATE VIEW public.mine AS SELECT status FROM crane_runs");
    let (before, client) = (database.sql(STATE), database.client().await);
    let report = verify(database.options("check")).await.unwrap();
    assert_eq!((report.runs, &report.findings[..]), (10, &[][..]));
    let stop_old_node = async {
        let sql = "SELECT FROM pg_stat_activity WHERE query = 'ROLLBACK' AND datname = current_database()";
        until("both wait", async || {
            client.query(sql, &[]).await.unwrap().len() == 2
        })
        .await;
        assert_eq!(database.sql(STATE), before);
        database.sql("UPDATE nodes SET lease_until = now()");
    };
    let (a, _b, ()) = tokio::join!(database.open("a"), database.open("b"), stop_old_node);
    assert_ne!(database.sql(STATE), before);
    assert_whole(&database, &a).await;
    assert_eq!(database.sql("SELECT count(*) FROM public.mine"), "10");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_node_that_dies_before_the_commit_leaves_the_old_data() {
    let database = kept("-1 s");
    let before = database.sql(STATE);
    let (blocker, client) = (database.client().await, database.client().await);
    // The migration changes this row when it has converted everything.
    let block = "BEGIN; SELECT FROM migrations WHERE version = 1 FOR UPDATE";
    blocker.batch_execute(block).await.unwrap();
    tokio::select! {
        _ = database.open("a") => panic!("it was not blocked"),
        () = until("it is blocked", async || waiting(&client).await == 1) => {}
    }
    blocker.batch_execute("ROLLBACK").await.unwrap();
    assert_eq!(database.sql(STATE), before);
    assert_whole(&database, &database.open("a").await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_old_node_that_returns_can_neither_join_nor_write() {
    let database = kept("-1 s");
    let client = database.client().await;
    let events = database.sql("SELECT events FROM journal LIMIT 1");
    let append = format!("INSERT INTO journal VALUES (gen_random_uuid(), 0, 1, 1, 1, '{events}')");
    for is_migrated in [false, true] {
        for sql in [REJOIN, &append] {
            let tried = client.batch_execute(&format!("BEGIN; {sql}")).await;
            assert_eq!(tried.is_err(), is_migrated, "{sql}");
            client.batch_execute("ROLLBACK").await.unwrap();
        }
        database.open("a").await;
    }
}
