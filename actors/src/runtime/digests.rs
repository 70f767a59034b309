//! Reads and renews *digests*, the stored summaries of ended runs with which lists and searches avoid reading events.

use crane_core::run::view::Digest;
use crane_core::{Run, RunId};

use super::Runtime;

impl Runtime {
    /// The digest of a run as it is now, if the store has one and can read it. Otherwise the events have to be read.
    pub async fn digest(&self, id: RunId) -> Option<Digest> {
        self.services.store.digest(id).await.ok().flatten()
    }

    /// Stores the digest of a run that had to be loaded because it had none, if it should have one.
    pub fn renew_digest(&self, run: &Run) {
        if Digest::is_due(run.status(), run.seq) {
            metrics::counter!("crane_run_digest_misses_total").increment(1);
        }
        if let Some(digest) = Digest::of(run) {
            self.services.store.put_digest(digest);
        }
    }
}
