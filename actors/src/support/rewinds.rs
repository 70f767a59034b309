//! Caches the store's rewind *marks* on this node. A store is *rewound* if it lost writes that it had acknowledged, as
//! after the restore of a backup. Each rewind is recorded as a mark, so that runs do not repeat at-most-once calls
//! unchecked.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crane_core::Run;
use crane_core::run::Rewinds;
use crane_store::{ClusterFeature, Error};
use tokio::sync::{Mutex, watch};

use super::services::Services;

/// The marks as this node has read them last.
#[derive(Debug, Default)]
pub(crate) struct KnownRewinds {
    stored: watch::Sender<Arc<Rewinds>>,
    /// The marks that runs follow. They equal `stored`, unless a node that would not follow them can take runs over.
    for_runs: watch::Sender<Arc<Rewinds>>,
    concerns_runs: AtomicBool,
    /// How many times this node had acquired a shard before the marks were last read.
    terms: AtomicU64,
    /// Keeps an old reading from replacing a newer one.
    reading: Mutex<()>,
}

impl KnownRewinds {
    pub(crate) fn stored(&self) -> Arc<Rewinds> {
        self.stored.borrow().clone()
    }

    /// The marks that runs follow. It takes no lock if there are none.
    pub(crate) fn for_runs(&self) -> Option<Arc<Rewinds>> {
        let has_marks = self.concerns_runs.load(Ordering::Acquire);
        has_marks.then(|| self.for_runs.borrow().clone())
    }

    /// Whether a run has yet to record a mark, or its clearing.
    pub(crate) fn is_ahead_of(&self, run: &Run) -> bool {
        self.for_runs()
            .is_some_and(|marks| run.lags_rewinds(&marks))
    }

    /// Changes whenever the marks that runs follow do.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<Rewinds>> {
        self.for_runs.subscribe()
    }
}

impl Services {
    /// The marks that runs follow, as they were read after this node took up its latest shard.
    pub(crate) async fn rewinds(&self) -> Result<Arc<Rewinds>, Error> {
        self.learn_rewinds().await?;
        Ok(self.rewinds.for_runs.borrow().clone())
    }

    /// Reads the marks if this node has taken up a shard since it last did.
    pub(crate) async fn learn_rewinds(&self) -> Result<(), Error> {
        let begun = self.terms.begun();
        let is_stale = || self.rewinds.terms.load(Ordering::Acquire) < begun;
        if is_stale() {
            Box::pin(self.read_rewinds_if(is_stale)).await?;
        }
        Ok(())
    }

    /// Reads the marks in any case.
    pub(crate) async fn refresh_rewinds(&self) -> Result<(), Error> {
        self.read_rewinds_if(|| true).await
    }

    async fn read_rewinds_if(&self, is_needed: impl FnOnce() -> bool) -> Result<(), Error> {
        let known = &self.rewinds;
        let _turn = known.reading.lock().await;
        if !is_needed() {
            return Ok(());
        }
        let begun = self.terms.begun();
        let marks = Arc::new(crane_store::rewinds::read(self.store.as_ref()).await?);
        let before = known.stored.send_replace(marks.clone());
        if let Some(mark) = marks.shown().filter(|it| before.shown() != Some(*it)) {
            tracing::warn!(extent = mark.extent.as_str(), cause = &*mark.cause, marked_at = %mark.at, "the store is marked as rewound; see crane store rewound --list");
        }
        let is_new = *known.for_runs.borrow() != marks;
        // A mark of a certain rewind has locked older nodes out, so all nodes understand it.
        if is_new
            && (marks.certain_at().is_some()
                || self.store.supports(ClusterFeature::Additions).await?)
        {
            known.concerns_runs.store(true, Ordering::Release);
            known.for_runs.send_replace(marks);
        }
        known.terms.store(begun, Ordering::Release);
        Ok(())
    }
}
