//! Limits how many notifications are sent to one subscription at once, so that a receiver which hangs cannot take all
//! run slots and delay others. A *lane* is the semaphore of one subscription.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use tokio::sync::Semaphore;

/// A lane for each subscription that has attempts in progress on this node.
#[derive(Debug)]
pub(super) struct Lanes {
    /// The most requests that one lane may have in progress.
    parallel: usize,
    /// The permits of each lane, and how many attempts have or want one.
    lanes: Mutex<HashMap<String, (Arc<Semaphore>, usize)>>,
}

/// Counts an attempt in its lane.
struct Place<'a> {
    lanes: &'a Lanes,
    name: &'a str,
}

impl Lanes {
    /// Creates the lanes for a node with this many run slots.
    pub(super) fn new(slots: usize) -> Self {
        Self {
            parallel: (slots / limits::SLOTS_PER_DELIVERY).clamp(1, limits::PARALLEL_DELIVERIES),
            lanes: Mutex::default(),
        }
    }

    /// Makes a request of this subscription once its lane has room; `None` if that would take long.
    pub(super) async fn run<T>(&self, name: &str, request: impl Future<Output = T>) -> Option<T> {
        let (permits, _place) = self.join(name)?;
        let permit = tokio::time::timeout(limits::DELIVERY_WAIT, permits.acquire()).await;
        let _permit = permit.ok()?.ok()?;
        Some(request.await)
    }

    fn join<'a>(&'a self, name: &'a str) -> Option<(Arc<Semaphore>, Place<'a>)> {
        let mut lanes = self.lock();
        let new = || (Arc::new(Semaphore::new(self.parallel)), 0);
        let (permits, count) = lanes.entry(name.to_owned()).or_insert_with(new);
        if *count >= self.parallel * (1 + limits::WAITING_DELIVERIES) {
            return None;
        }
        *count += 1;
        Some((permits.clone(), Place { lanes: self, name }))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, (Arc<Semaphore>, usize)>> {
        self.lanes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut lanes = self.lanes.lock();
        match lanes.get_mut(self.name) {
            Some((_, count)) if *count > 1 => *count -= 1,
            Some(_) | None => drop(lanes.remove(self.name)),
        }
    }
}
