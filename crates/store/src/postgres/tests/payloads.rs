//! Payloads in their tables: what SQL and the checker see, uploads, and removals that meet a writer.

use crane_core::payload::Payload;
use crane_core::{Attempt, Event, StepIndex, limits};

use super::kit::{Database, Told, all_shards, outcome, run_id, submit, tell, until, waiting};
use crate::blocks::BLOCK_BYTES;
use crate::conformance::sample_payload;
use crate::postgres::verify;
use crate::{Append, Error, Fence, RunStore};

const ROWS: &str = "SELECT (SELECT count(*) FROM payloads) + (SELECT count(*) FROM payload_blocks) \
     + (SELECT count(*) FROM payload_references)";

/// A whole run whose step returns the payload.
pub(super) fn run_with(number: u64, fences: &[Fence], payload: &Payload) -> Append {
    let mut told = Told::new(number, fences);
    let completed = told.step("0").records.last_mut().unwrap();
    *completed.event.value_mut().unwrap() = payload.reference();
    told.add(Event::StepSkipped.of(StepIndex(1), Attempt(0)));
    Append {
        payloads: vec![payload.clone()],
        ..told.end().batch()
    }
}

pub(super) async fn has(store: &dyn RunStore, payload: &Payload) -> bool {
    let read = store.payload(payload.hash, 0..usize::MAX).await.unwrap();
    read.is_some_and(|read| read == payload.value.as_str().as_bytes())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sql_reads_a_payload_and_the_checker_finds_its_damage() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let payload = sample_payload(1, 2 * BLOCK_BYTES);
    for number in [1, 2] {
        outcome(submit(&store, run_with(number, &fences, &payload)))
            .await
            .unwrap();
    }
    store.checkpoint().await.unwrap();
    let shown = "SELECT count(*) FROM crane_steps s JOIN crane_payloads p USING (run_id) \
         WHERE p.hash = s.output #>> '{$payload,hash}' AND length(p.value) = s.output_bytes";
    assert_eq!(database.sql(shown).trim(), "2");
    let report = verify(database.options("check")).await.unwrap();
    assert_eq!((report.payloads, report.findings), (1, vec![]));
    let unreferenced = format!(
        "DELETE FROM payload_references WHERE run_id = '{}'",
        run_id(1)
    );
    for (damage, runs, text) in [
        (unreferenced.as_str(), 1, "has no reference"),
        (
            "UPDATE payload_blocks SET data = set_byte(data, 9, 0) WHERE number = 1",
            2,
            "checksum",
        ),
        (
            "DELETE FROM payload_blocks WHERE number = 0",
            2,
            "a block is missing",
        ),
        ("DELETE FROM payloads", 2, "is missing"),
    ] {
        database.sql(damage);
        let found = verify(database.options("check")).await.unwrap().findings;
        assert_eq!((found.len(), found[0].run), (runs, Some(run_id(1))));
        assert!(found[0].detail.contains(text), "{found:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn other_runs_write_while_the_largest_payload_is_uploaded() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let payload = sample_payload(1, 64 << 20);
    let mut upload = submit(&store, run_with(1, &fences, &payload));
    let neighbor = (2..).find(|number| run_id(*number).shard() == run_id(1).shard());
    tell(&store, &mut Told::new(neighbor.unwrap(), &fences)).await;
    assert!(upload.try_recv().is_err(), "the upload came first");
    // Retention leaves what is being uploaded.
    store.checkpoint().await.unwrap();
    outcome(upload).await.unwrap();
    assert!(has(&store, &payload).await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn removes_an_upload_when_its_events_cannot_follow() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let payload = sample_payload(1, limits::STATEMENT_PAYLOAD_BYTES + 1);
    tell(&store, &mut Told::new(1, &fences)).await;
    let refused = outcome(submit(&store, run_with(1, &fences, &payload))).await;
    assert!(matches!(refused, Err(Error::Conflict { .. })));
    store.checkpoint().await.unwrap();
    assert_eq!(database.sql(ROWS).trim(), "0");

    // Leaves what a crash between the upload and the events leaves.
    database.sql("ALTER TABLE journal ADD CHECK (false) NOT VALID");
    outcome(submit(&store, run_with(2, &fences, &payload)))
        .await
        .unwrap_err();
    store.checkpoint().await.unwrap();
    assert_ne!(database.sql(ROWS).trim(), "0");
    assert!(!has(&store, &payload).await);
    store.release(fences).await.unwrap();
    store.checkpoint().await.unwrap();
    assert_eq!(database.sql(ROWS).trim(), "0");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn inserts_a_payload_again_when_its_removal_commits_first() {
    let database = Database::shared();
    let store = database.open("a").await;
    let fences = store.acquire(all_shards()).await.unwrap();
    let payload = sample_payload(1, 2_000);
    outcome(submit(&store, run_with(1, &fences, &payload)))
        .await
        .unwrap();
    let (remover, observer) = (database.client().await, database.client().await);
    let removal =
        "BEGIN; UPDATE payload_references SET named = false; SELECT release_payloads(9, 9)";
    remover.batch_execute(removal).await.unwrap();
    let pending = submit(&store, run_with(2, &fences, &payload));
    until("the writer waits", async || waiting(&observer).await > 0).await;
    remover.batch_execute("COMMIT").await.unwrap();
    outcome(pending).await.unwrap();
    assert!(has(&store, &payload).await);
}
