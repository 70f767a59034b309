//! Conformance tests for *digests*, the cached summaries of long runs. A digest is valid only until its run gets
//! another event, and is removed with the run.

use std::time::Duration;

use crane_core::run::view::Digest;
use crane_core::{RunStatus, limits};
use serde_json::json;

use super::sample::SampleRun;
use super::{Open, Retire, Session};

impl Session {
    async fn has_digest(&self, sample: &SampleRun) -> bool {
        let found = self.store.digest(sample.run).await;
        found.expect("it is read").is_some()
    }

    async fn store_digest(&self, sample: &SampleRun) {
        let searched = json!({"status": "failed", "labels": {}, "tools": [], "texts": ["it's \0"],
            "asks_outcome": false, "is_retrying": false, "is_paused": false});
        let ended = sample.summary().completed_at.expect("it has ended").0;
        let digest = json!({"run": sample.run, "seq": sample.seq(), "ended": ended, "summary": {}, "searched": searched});
        let digest = Digest::decode(&digest.to_string()).expect("a digest");
        // A digest is only a cache and its write is not acknowledged, so repeat until it is there.
        for _ in 0..3_000 {
            self.store.put_digest(digest.clone());
            if self.has_digest(sample).await {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the digest was not stored");
    }

    async fn long_run(&self) -> SampleRun {
        let mut sample = SampleRun::plain(1);
        sample.start();
        while sample.seq().0 < limits::DIGEST_EVENTS {
            sample.step("1");
        }
        self.tell(sample.end(RunStatus::Failed)).await;
        sample
    }
}

/// A digest survives a restart, but not a retry of its run.
pub async fn a_digest_counts_until_the_next_event(open: &Open) {
    let session = Session::start(open).await;
    let mut sample = session.long_run().await;
    session.store_digest(&sample).await;
    session.store.checkpoint().await.expect("a checkpoint");
    let session = session.restart(open).await;
    assert!(session.has_digest(&sample).await);
    session.tell(sample.reopen()).await;
    assert!(!session.has_digest(&sample).await);
    session.tell(sample.end(RunStatus::Failed)).await;
    assert!(!session.has_digest(&sample).await);
    session.store_digest(&sample).await;
}

/// Retention removes a run's digest, so that even an identical new run does not find it.
pub async fn a_digest_goes_with_retention(open: &Open, retire: &Retire) {
    let session = Session::start(open).await;
    session.store_digest(&session.long_run().await).await;
    let session = session.restart(open).await;
    session.store.checkpoint().await.expect("a checkpoint");
    retire(session.store.clone()).await;
    assert!(!session.has_digest(&session.long_run().await).await);
}
