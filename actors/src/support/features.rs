//! Remembers whether the cluster supports a feature, for callers that ask often and must not wait for the store.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crane_store::{ClusterFeature, RunStore};
use futures_util::FutureExt as _;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::background::background;

/// How long an answer is used before the store is asked again. An upgrade may be finished or rolled back at any time.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// How long a caller waits for the store's answer. After that, the last answer counts.
const PATIENCE: Duration = Duration::from_millis(100);

/// The last answer about one feature. It is "no" until the store has answered.
pub(crate) struct KnownFeature {
    feature: ClusterFeature,
    is_supported: Arc<AtomicBool>,
    asked_at: Mutex<Option<Instant>>,
}

impl KnownFeature {
    pub(crate) fn new(feature: ClusterFeature) -> Self {
        Self {
            feature,
            is_supported: Arc::default(),
            asked_at: Mutex::default(),
        }
    }

    /// Whether all nodes know the feature. Only a caller that would get "no" waits for a newer answer.
    pub(crate) async fn is_supported(&self, store: &Arc<dyn RunStore>) -> bool {
        let known = || self.is_supported.load(Ordering::Relaxed);
        if self.is_due() {
            let (done, answered) = oneshot::channel();
            let store = Arc::clone(store);
            let feature = self.feature;
            let is_supported = Arc::clone(&self.is_supported);
            let mut asking = Box::pin(async move {
                // An outage of the store says nothing about the nodes, so the last answer stays.
                if let Ok(answer) = store.supports(feature).await {
                    is_supported.store(answer, Ordering::Relaxed);
                }
                _ = done.send(());
            });
            if (&mut asking).now_or_never().is_none() {
                background(asking);
            }
            if !known() {
                _ = timeout(PATIENCE, answered).await;
            }
        }
        known()
    }

    /// Whether the caller is the one to ask the store now.
    fn is_due(&self) -> bool {
        let mut asked_at = self.asked_at.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let is_due = asked_at.is_none_or(|at| now >= at + FRESH_FOR);
        if is_due {
            *asked_at = Some(now);
        }
        is_due
    }
}
