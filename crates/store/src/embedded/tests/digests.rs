//! The write of a digest is not waited for, so it may come after its run has gone.

use crane_core::limits;
use crane_core::run::view::Digest;
use serde_json::json;

use super::kit::{memory_dir, open, run_id};
use super::payloads::create;
use crate::conformance::sample_chat;
use crate::embedded::EmbeddedStore;
use crate::rows::digests;
use crate::{Error, RowWrite, RunStore as _, Write, commit};

fn write_of(run: u64) -> RowWrite {
    let searched = json!({"status": "failed", "labels": {}, "tools": [], "texts": ["secret"],
        "asks_outcome": false, "is_retrying": false, "is_paused": false});
    let digest = json!({"run": run_id(run), "seq": limits::DIGEST_EVENTS, "ended": 1, "summary": {}, "searched": searched});
    digests::write(&Digest::decode(&digest.to_string()).unwrap()).unwrap()
}

/// Looks at the receipt itself, since no reader finds the digest of a missing run.
async fn is_stored(store: &EmbeddedStore, run: u64) -> bool {
    let write = write_of(run);
    let key = write.receipt.unwrap().key;
    store.receipt(&write.table, &key).await.unwrap().is_some()
}

#[tokio::test]
async fn an_erasure_removes_a_digest_and_refuses_a_late_one() {
    let dir = memory_dir();
    let store = open(dir.path());
    create(&store, 1, &sample_chat(0..20), true).await.unwrap();
    commit(&store, Write::Rows(write_of(1))).await.unwrap();
    assert!(is_stored(&store, 1).await);
    store.erase(vec![run_id(1)]).await.unwrap();
    let late = commit(&store, Write::Rows(write_of(1))).await;
    assert!(!is_stored(&store, 1).await);
    assert!(matches!(late, Err(Error::RowChanged { .. })), "{late:?}");
}

#[tokio::test]
async fn a_start_drops_a_digest_without_a_run() {
    let dir = memory_dir();
    let store = open(dir.path());
    create(&store, 1, &sample_chat(0..20), true).await.unwrap();
    for run in [1, 2] {
        commit(&store, Write::Rows(write_of(run))).await.unwrap();
        assert!(is_stored(&store, run).await);
    }
    drop(store);
    let store = open(dir.path());
    assert!(is_stored(&store, 1).await);
    assert!(!is_stored(&store, 2).await);
}
