//! Payloads that share chunks: their bytes, removals that meet writers and each other, and older nodes.

use std::fmt::Write as _;

use crane_core::payload::{Payload, PayloadHash};
use crane_core::{Json, limits};

use super::kit::{Database, all_shards, outcome, run_id, submit, until, waiting};
use super::payloads::{has, run_with};
use super::threads::OLD_JOIN;
use crate::blocks::BLOCK_BYTES;
use crate::postgres::{PostgresStore, verify};
use crate::{Fence, RunStore as _};

const BYTES: &str = "SELECT coalesce(sum(length(data)), 0) \
     FROM (SELECT data FROM payload_blocks UNION ALL SELECT data FROM payload_chunks) stored";
const RECIPES: &str = "SELECT count(*) FROM payload_recipes";
const SMALL: usize = 40_000;

/// A text that does not repeat itself, with its version at the end.
fn version(number: u64, bytes: usize) -> Payload {
    let mut text = String::new();
    while text.len() < bytes {
        let hash = PayloadHash::of(&text.len().to_le_bytes());
        write!(text, "{hash}é").unwrap();
    }
    Payload::of(Json::from_trusted(format!("\"{text}{number}\"")))
}

/// Begins a transaction that removes the payload of a run.
fn removal(run: u64) -> String {
    format!(
        "BEGIN; UPDATE payload_references SET named = false WHERE run_id = '{}'; SELECT release_payloads(9, 9)",
        run_id(run)
    )
}

struct Fixture {
    store: PostgresStore,
    fences: Vec<Fence>,
    database: Database<'static>,
}

impl Fixture {
    /// A store in which each of the first runs has the version with its number.
    async fn with(versions: u64, bytes: usize) -> Self {
        let database = Database::shared();
        let store = database.open("a").await;
        let fences = store.acquire(all_shards()).await.unwrap();
        let fixture = Self {
            store,
            fences,
            database,
        };
        for number in 1..=versions {
            fixture.write(number, &version(number, bytes)).await;
        }
        fixture
    }

    async fn write(&self, run: u64, payload: &Payload) {
        let append = run_with(run, &self.fences, payload);
        outcome(submit(&self.store, append)).await.unwrap();
        assert!(has(&self.store, payload).await);
    }

    fn count(&self, query: &str) -> usize {
        self.database.sql(query).trim().parse().unwrap()
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_further_version_costs_little_and_all_bytes_go_with_the_last() {
    for bytes in [2 * BLOCK_BYTES, limits::STATEMENT_PAYLOAD_BYTES + SMALL] {
        let fixture = Fixture::with(1, bytes).await;
        // The unchanged start of an upload would not open the gate, and be stored whole once more.
        assert!(fixture.store.begin_chunks().await.unwrap());
        fixture.write(2, &version(2, bytes)).await;
        let (before, third) = (fixture.count(BYTES), version(3, bytes));
        // The repeat and the other run bring other recipes.
        for run in [3, 3, 4] {
            fixture.write(run, &third).await;
        }
        assert!(fixture.count(BYTES) - before < SMALL);
        let store = &fixture.store;
        store.erase([1, 2, 4].map(run_id).into()).await.unwrap();
        let (range, text) = (BLOCK_BYTES - 9..BLOCK_BYTES + 9, third.value.as_str());
        let read = store.payload(third.hash, range.clone()).await.unwrap();
        assert_eq!(read.unwrap(), text.as_bytes()[range]);
        let shown = fixture.database.sql("SELECT value FROM crane_payloads");
        assert_eq!(PayloadHash::of(shown.trim().as_bytes()), third.hash);
        store.erase(vec![run_id(3)]).await.unwrap();
        assert_eq!((fixture.count(BYTES), fixture.count(RECIPES)), (0, 0));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_writer_repairs_a_damaged_chunk_that_it_needs() {
    let fixture = Fixture::with(2, SMALL).await;
    fixture.database.sql("UPDATE payload_chunks SET data = ''");
    fixture.write(3, &version(3, SMALL)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_checker_finds_a_damaged_or_missing_chunk() {
    let fixture = Fixture::with(2, SMALL).await;
    for (damage, runs) in [
        ("SELECT", 0),
        ("UPDATE payload_chunks SET data = set_byte(data, 9, 0)", 1),
        ("DELETE FROM payload_chunks", 1),
        // It also reads the schema of an older version.
        ("DROP VIEW whole_blocks CASCADE", 1),
    ] {
        fixture.database.sql(damage);
        let report = verify(fixture.database.options("check")).await.unwrap();
        assert_eq!(report.findings.len(), runs, "{damage}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_writer_waits_only_for_the_removal_of_the_last_use_and_inserts_the_chunk_again() {
    let fixture = Fixture::with(3, SMALL).await;
    let (remover, observer) = (
        fixture.database.client().await,
        fixture.database.client().await,
    );
    remover.batch_execute(&removal(2)).await.unwrap();
    fixture.write(4, &version(4, SMALL)).await;
    for run in [3, 4] {
        remover.batch_execute(&removal(run)).await.unwrap();
    }
    let commit = async {
        until("the writer waits", async || waiting(&observer).await > 0).await;
        remover.batch_execute("COMMIT").await.unwrap();
    };
    let fifth = version(5, SMALL);
    tokio::join!(fixture.write(5, &fifth), commit);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_removal_sees_what_a_writer_or_another_removal_commits_meanwhile() {
    let writing = "BEGIN; INSERT INTO payload_recipes SELECT '', 0, \
         hold_chunks('{1}', ARRAY[hash], ARRAY[data]), '{0}', '{1}' FROM payload_chunks WHERE id = 1";
    for (versions, open, left) in [(2, writing.to_owned(), 1), (3, removal(3), 0)] {
        let fixture = Fixture::with(versions, SMALL).await;
        let (other, observer) = (
            fixture.database.client().await,
            fixture.database.client().await,
        );
        other.batch_execute(&open).await.unwrap();
        let commit = async {
            until("the removal waits", async || waiting(&observer).await > 0).await;
            other.batch_execute("COMMIT").await.unwrap();
        };
        let (erased, ()) = tokio::join!(fixture.store.erase(vec![run_id(2)]), commit);
        erased.unwrap();
        assert_eq!(fixture.count("SELECT count(*) FROM payload_chunks"), left);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_older_node_is_in_a_cluster_with_a_recipe() {
    let fixture = Fixture::with(1, SMALL).await;
    let database = &fixture.database;
    fixture.write(2, &version(1, SMALL)).await;
    database.sql(OLD_JOIN);
    fixture.write(3, &version(3, SMALL)).await;
    assert!(!fixture.store.begin_chunks().await.unwrap());
    assert_eq!(fixture.count(RECIPES), 0);

    database.sql("UPDATE nodes SET lease_until = now() - interval '2 hours' WHERE node = 'old'");
    fixture.write(4, &version(4, SMALL)).await;
    // A block that is stored whole gets no recipe afterwards.
    fixture.write(5, &version(3, SMALL)).await;
    assert_eq!(fixture.count(RECIPES), 1);
    let refused = database.client().await.batch_execute(OLD_JOIN).await;
    assert!(format!("{refused:?}").contains("upgrade node old"));
    assert!(database.open("b").await.begin_chunks().await.unwrap());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_older_node_may_return_from_a_crash_until_it_is_upgraded() {
    let fixture = Fixture::with(1, SMALL).await;
    let database = &fixture.database;
    for _ in 0..2 {
        database.sql(OLD_JOIN);
        database.sql("UPDATE nodes SET lease_until = now(), dead = true WHERE node = 'old'");
        assert!(!fixture.store.begin_chunks().await.unwrap());
    }
    database.sql(OLD_JOIN);
    database.sql("UPDATE nodes SET keeps_additions = true WHERE NOT dead");
    assert!(fixture.store.begin_chunks().await.unwrap());
}
