//! Forks and bulk actions through the node that owns nothing.

use serde_json::json;

use super::super::{bulk, forks};
use super::Pair;

#[tokio::test]
async fn forks_and_cancels_through_any_node() {
    let pair = Pair::new().await;
    forks::fork_large(&pair.a).await;
    bulk::cancel_some(&pair.a).await;
}

#[tokio::test]
async fn guards_a_fork_through_any_node() {
    forks::fork_guarded(&Pair::new().await.a).await;
}

/// An owner of an earlier version would ignore the guard.
#[tokio::test]
async fn refuses_a_guarded_fork_without_asking_its_owner() {
    let pair = Pair::new().await;
    let source = forks::ended_unknown(&pair.a).await;
    let calls = pair.network.calls("b");
    let path = format!("/runs/{}/fork", source["run_id"].as_str().unwrap());
    let edits = json!({"refuse_unknown_outcomes": true});
    pair.a.post(&path, &edits).await.refused(409, "conflict");
    assert_eq!(pair.network.calls("b"), calls);
}
