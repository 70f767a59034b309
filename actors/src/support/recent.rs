//! A map that forgets what was used least recently.

use std::num::NonZeroUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::RunId;
use lru::LruCache;

/// An LRU cache of at most `N` values. Its keys are the ids of runs, or of queues, which have the same type.
#[derive(Debug)]
pub(crate) struct Recent<T, const N: usize>(Mutex<LruCache<RunId, T>>);

impl<T, const N: usize> Recent<T, N> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, LruCache<RunId, T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T, const N: usize> Default for Recent<T, N> {
    fn default() -> Self {
        let most = NonZeroUsize::new(N).unwrap_or(NonZeroUsize::MIN);
        Self(Mutex::new(LruCache::new(most)))
    }
}
