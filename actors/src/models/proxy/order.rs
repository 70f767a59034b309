//! Keeps identical requests to the model proxy in the order in which a workflow's function made them, even if they
//! reach the run by different routes.
//!
//! The run gives identical requests their recorded answers in the order of arrival. So a request names its predecessor,
//! and waits here until that one is *placed*, which means that the run has taken it in.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use crane_core::proxy::fingerprint;
use tokio::sync::watch;

use super::messages::ProxySender;

/// The node's latest requests that are placed, or that another request is waiting for.
#[derive(Debug, Default)]
pub(crate) struct Arrivals(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    /// The value is `None` once the request is placed. Dropping the sender wakes the requests that wait for it.
    by_id: HashMap<u128, Option<watch::Sender<()>>>,
    oldest_first: VecDeque<u128>,
}

/// One request among the [`Arrivals`].
#[derive(Clone, Debug)]
pub(crate) struct Arrival(Arc<Arrivals>, u128);

impl Recent {
    fn insert(&mut self, id: u128, awaited: Option<watch::Sender<()>>) {
        if self.by_id.insert(id, awaited).is_none() {
            self.oldest_first.push_back(id);
        }
        if self.oldest_first.len() > limits::PROXY_REMEMBERED_REQUESTS
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.by_id.remove(&oldest);
        }
    }
}

impl Arrivals {
    /// The request with this id. An id counts only for the key under which it was sent.
    pub(crate) fn of(self: &Arc<Self>, sender: &ProxySender, id: &str) -> Arrival {
        let text = format!("{} {id}", sender.key_sha256);
        Arrival(self.clone(), fingerprint(text.as_bytes()))
    }

    fn lock(&self) -> MutexGuard<'_, Recent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Arrival {
    /// Marks the request as placed: from now on, no other request can reach the run before it.
    pub(crate) fn note_placed(&self) {
        self.0.lock().insert(self.1, None);
    }

    /// Waits until this request is placed. Returns false if that takes too long.
    pub(crate) async fn wait(&self) -> bool {
        if let Some(mut placed) = self.subscribe() {
            drop(tokio::time::timeout(limits::PROXY_AFTER_WAIT, placed.changed()).await);
        }
        matches!(self.0.lock().by_id.get(&self.1), Some(None))
    }

    fn subscribe(&self) -> Option<watch::Receiver<()>> {
        let mut recent = self.0.lock();
        if !recent.by_id.contains_key(&self.1) {
            recent.insert(self.1, Some(watch::Sender::new(())));
        }
        Some(recent.by_id.get(&self.1)?.as_ref()?.subscribe())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn sender(key: &str) -> ProxySender {
        ProxySender::read(&format!("{key}.dGFzaw"), "-").unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn waits_only_for_a_request_of_the_same_key_that_has_no_place() {
        let arrivals = Arc::new(Arrivals::default());
        let [first, foreign] = ["one", "two"].map(|key| arrivals.of(&sender(key), "a"));
        let mut waiting = Box::pin(first.wait());
        assert_eq!(waiting.as_mut().now_or_never(), None);
        first.note_placed();
        assert_eq!(waiting.now_or_never(), Some(true));
        assert_eq!(first.wait().now_or_never(), Some(true));
        assert!(!foreign.wait().await);
    }

    #[test]
    fn forgets_the_oldest() {
        let mut recent = Recent::default();
        (0..=limits::PROXY_REMEMBERED_REQUESTS).for_each(|id| recent.insert(id as u128, None));
        assert_eq!(recent.by_id.len(), limits::PROXY_REMEMBERED_REQUESTS);
        assert!(!recent.by_id.contains_key(&0));
    }
}
