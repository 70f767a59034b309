//! Databases with a publication, as change data capture and upgrades by logical replication have one.

use std::fs;
use std::time::Duration;

use crane_core::Timestamp;
use crane_core::run::Extent;

use super::kit::{self, Database};
use crate::leases::Leases as _;
use crate::postgres::Options;
use crate::postgres::connect::Purpose;
use crate::postgres::shards::follow_timeline;
use crate::{RunStore, rewinds};

/// No renewal comes by itself.
const LONG: Duration = Duration::from_secs(3600);

/// The tables and partitions of the database that a publication would keep from being updated.
const WITHOUT_IDENTITY: &str = "SELECT relname FROM pg_class c
    WHERE relkind IN ('r', 'p') AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')
      AND relreplident <> 'f' AND pg_get_replica_identity_index(c.oid) IS NULL ORDER BY 1";

/// Makes the schema what older releases have created.
const AGE: &str =
    "ALTER TABLE timeline REPLICA IDENTITY DEFAULT; ALTER TABLE marker REPLICA IDENTITY DEFAULT";

const PUBLISH: &str = "CREATE PUBLICATION changes FOR ALL TABLES";

async fn older_database() -> Database<'static> {
    let database = Database::shared();
    database.open("a").await.close().await.unwrap();
    database.sql(AGE);
    assert_eq!(database.sql(WITHOUT_IDENTITY), "marker\ntimeline");
    database
}

/// The options of a role that may use all tables, and owns none.
fn guest(database: &Database<'_>) -> (String, Options) {
    let role = format!("{}_guest", database.name);
    database.sql(&format!(
        "CREATE ROLE {role} LOGIN; GRANT USAGE ON SCHEMA crane TO {role}; \
         GRANT ALL ON ALL TABLES IN SCHEMA crane TO {role}; GRANT ALL ON ALL SEQUENCES IN SCHEMA crane TO {role}"
    ));
    let mut options = database.options("guest");
    options.url = options.url.replace("user=crane", &format!("user={role}"));
    (role, options)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_table_has_a_replica_identity() {
    let database = Database::shared();
    database.open("a").await.join().await.unwrap();
    assert_eq!(database.sql(WITHOUT_IDENTITY), "");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_table_of_the_sdks_has_a_replica_identity() {
    let database = Database::shared();
    for file in [
        "sdks/python/src/crane/_engine/transaction_table.py",
        "sdks/typescript/src/engine/transaction-table.ts",
        "docs/transactions.md",
    ] {
        let text = fs::read_to_string(format!("../../{file}")).unwrap();
        let (_, rest) = text.split_once("CREATE TABLE").unwrap();
        let (table, _) = rest.split_once("\n)").unwrap();
        let sql = format!(
            "RESET search_path; CREATE TABLE {table}); {WITHOUT_IDENTITY}; DROP TABLE crane_transactions"
        );
        assert_eq!(database.sql(&sql), "", "{file}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_older_schema_is_migrated_under_its_publication_and_keeps_its_version() {
    let database = older_database().await;
    database.sql(PUBLISH);
    let versions = database.sql("TABLE migrations");
    let store = database.open("a").await;
    assert_eq!(database.sql(WITHOUT_IDENTITY), "");
    assert_eq!(database.sql("TABLE migrations"), versions);
    assert_eq!(rewinds::read(&store).await.unwrap().all().len(), 0);
    let marked = rewinds::mark(&store, Timestamp(1), Extent::Certain, "a test");
    marked.await.unwrap();
    store.join().await.unwrap();
    assert_eq!(database.sql("TABLE timeline"), "1");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_running_node_that_is_led_back_to_an_older_schema_follows_and_marks_it() {
    let database = Database::shared();
    let store = database.open_for("a", LONG).await;
    store.join().await.unwrap();
    store.renew().await.unwrap();
    let connector = &store.shared.connector;

    database.sql(&format!("UPDATE timeline SET id = 4000; {AGE}; {PUBLISH}"));
    let conn = connector.connect(Purpose::Renew).await.unwrap();
    follow_timeline(&conn).await.unwrap();
    assert_eq!(database.sql("SELECT min(epoch) >> 32 FROM shards"), "1");

    database.sql(&format!("DELETE FROM commits; {AGE}"));
    connector.connect_checked(Purpose::Write).await.unwrap();
    assert_eq!(rewinds::read(&store).await.unwrap().all().len(), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_owns_no_table_is_refused_only_with_a_publication() {
    let database = older_database().await;
    let (_, options) = guest(&database);
    let store = kit::open(options.clone()).await.unwrap();
    store.join().await.unwrap();
    store.close().await.unwrap();
    database.sql(PUBLISH);
    for _ in ["timeline", "marker"] {
        let refusal = kit::open(options.clone()).await.unwrap_err().to_string();
        assert!(refusal.contains("publication \"changes\""), "{refusal}");
        let (_, statement) = refusal.split_once("as the table's owner, run ").unwrap();
        database.sql(statement);
    }
    kit::open(options).await.unwrap().join().await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dump_holds_up_a_start_only_with_a_publication() {
    let database = older_database().await;
    let dump = database.client().await;
    let reading = "BEGIN; LOCK TABLE timeline, marker IN ACCESS SHARE MODE";
    dump.batch_execute(reading).await.unwrap();
    database.open("a").await.join().await.unwrap();
    database.sql(PUBLISH);
    let mut options = database.options("b");
    options.ttl = Duration::from_millis(200);
    let refusal = kit::open(options).await.unwrap_err().to_string();
    assert!(refusal.contains("if a dump is running"), "{refusal}");
    dump.batch_execute("COMMIT").await.unwrap();
    database.open("b").await;
    assert_eq!(database.sql(WITHOUT_IDENTITY), "");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_a_server_that_withholds_its_timeline_is_not_followed() {
    let database = Database::shared();
    database.open("a").await.close().await.unwrap();
    let (role, options) = guest(&database);
    database.sql(&format!("REVOKE UPDATE ON timeline FROM {role}"));
    let store = kit::open(options).await.unwrap();
    let refusal = store.join().await.unwrap_err().to_string();
    assert!(refusal.contains("denied for table timeline"), "{refusal}");
    database.sql("REVOKE EXECUTE ON FUNCTION pg_walfile_name FROM PUBLIC");
    store.join().await.unwrap();
}
