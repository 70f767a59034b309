//! Remembers which features the cluster supports, for callers that ask often, and that can do without a feature.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crane_store::{ClusterFeature, RunStore};
use futures_util::FutureExt as _;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::background::background;

/// How long an answer is used before the store is asked again. An upgrade may be finished or rolled back at any time.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// How long the caller that asks the store waits for it. After that, the last answer counts.
const PATIENCE: Duration = Duration::from_millis(100);

/// The store's last answer about each feature.
#[derive(Clone, Default)]
pub(crate) struct KnownFeatures(Arc<Mutex<BTreeMap<ClusterFeature, Known>>>);

#[derive(Default)]
struct Known {
    /// False until the store has answered.
    is_supported: bool,
    asked_at: Option<Instant>,
}

impl KnownFeatures {
    /// Whether all nodes know the feature. A store that is slow or down neither fails the caller nor holds it up.
    pub(crate) async fn supports(
        &self,
        store: &Arc<dyn RunStore>,
        feature: ClusterFeature,
    ) -> bool {
        if let Some(answered) = self.refresh(store, feature) {
            _ = timeout(PATIENCE, answered).await;
        }
        self.lock().entry(feature).or_default().is_supported
    }

    /// As [`Self::supports`], for a caller that cannot wait at all. A new answer of the store serves its next call.
    pub(crate) fn supported(&self, store: &Arc<dyn RunStore>, feature: ClusterFeature) -> bool {
        self.refresh(store, feature);
        self.lock().entry(feature).or_default().is_supported
    }

    /// Asks the store if that is due. Returns what tells of its answer, unless there is none to wait for.
    fn refresh(
        &self,
        store: &Arc<dyn RunStore>,
        feature: ClusterFeature,
    ) -> Option<oneshot::Receiver<()>> {
        if self.begin_asking(feature) {
            let (done, answered) = oneshot::channel();
            let store = Arc::clone(store);
            let this = self.clone();
            let mut asking = Box::pin(async move {
                // An outage of the store says nothing about the nodes, so the last answer stays.
                if let Ok(answer) = store.supports(feature).await {
                    this.lock().entry(feature).or_default().is_supported = answer;
                }
                _ = done.send(());
            });
            // A store without other nodes answers at once.
            if (&mut asking).now_or_never().is_none() {
                background(asking);
                return Some(answered);
            }
        }
        None
    }

    /// Whether the caller is the one to ask the store now.
    fn begin_asking(&self, feature: ClusterFeature) -> bool {
        let mut features = self.lock();
        let known = features.entry(feature).or_default();
        let now = Instant::now();
        let is_due = known.asked_at.is_none_or(|at| now >= at + FRESH_FOR);
        if is_due {
            known.asked_at = Some(now);
        }
        is_due
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterFeature, Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
