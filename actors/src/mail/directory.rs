//! A registry of direct handles to run actors, which bypass the shard's mailbox.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::RunId;
use ractor::ActorId;

/// Maps a run's id to its actor and the handle that the actor registered.
pub(crate) struct Directory<T>(Mutex<HashMap<RunId, (ActorId, T)>>);

/// Keeps an actor in a [`Directory`] until it is dropped.
pub(crate) struct Listing<T>(Arc<Directory<T>>, RunId, ActorId);

impl<T> Directory<T> {
    fn lock(&self) -> MutexGuard<'_, HashMap<RunId, (ActorId, T)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn list(self: &Arc<Self>, run: RunId, actor: ActorId, way: T) -> Listing<T> {
        self.lock().insert(run, (actor, way));
        Listing(self.clone(), run, actor)
    }

    pub(crate) fn find(&self, run: RunId) -> Option<T>
    where
        T: Clone,
    {
        self.lock().get(&run).map(|(_, way)| way.clone())
    }
}

impl<T> Default for Directory<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> fmt::Debug for Directory<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Directory")
    }
}

impl<T> fmt::Debug for Listing<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listing")
    }
}

impl<T> Drop for Listing<T> {
    fn drop(&mut self) {
        let mut runs = self.0.lock();
        // A newer actor of the run may have replaced the entry.
        if runs.get(&self.1).is_some_and(|(actor, _)| *actor == self.2) {
            runs.remove(&self.1);
        }
    }
}
