//! Looking at a run inside of its actor. That costs what the look costs, whereas the store has to be read and folded from
//! the first event on.
//!
//! Architecture Invariant: a viewer sees only what is durable, and so the same as a reader of the store.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::{Run, RunId, limits};
use tokio::sync::oneshot;

use crate::support::error::ChangeError;
use crate::support::term::ShardTerm;

type Look = dyn FnOnce(Result<&Run, ChangeError>) + Send + Sync;

/// A caller that takes what it needs from a run. Dropping it closes its receiver.
pub(crate) struct Viewer(Box<Look>);

impl Viewer {
    /// A viewer, and the receiver of what `show` makes of the run. That runs in the actor, and must be quick.
    pub(crate) fn new<T: Send + 'static>(
        show: impl FnOnce(&Run) -> T + Send + Sync + 'static,
    ) -> (Self, oneshot::Receiver<Result<T, ChangeError>>) {
        let (sender, shown) = oneshot::channel();
        let look = move |run: Result<&Run, ChangeError>| {
            // The caller may have gone; that cancels nothing.
            if !sender.is_closed() {
                drop(sender.send(run.map(show)));
            }
        };
        (Self(Box::new(look)), shown)
    }

    pub(crate) fn show(self, run: Result<&Run, ChangeError>) {
        (self.0)(run);
    }
}

impl fmt::Debug for Viewer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Viewer")
    }
}

/// The actors of the runs with at least [`limits::LONG_RUN_EVENTS`] events. Shorter ones are not worth a message.
#[derive(Debug, Default)]
pub(crate) struct LongRuns(Mutex<HashMap<RunId, LongRun>>);

/// The actor of one of them.
#[derive(Clone)]
pub(crate) struct LongRun {
    pub(crate) actor: ractor::ActorId,
    /// Sends a viewer to that actor.
    pub(crate) send: Arc<dyn Fn(Viewer) + Send + Sync>,
    pub(crate) term: Arc<ShardTerm>,
}

impl fmt::Debug for LongRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LongRun").field(&self.actor).finish()
    }
}

/// Keeps an actor among the [`LongRuns`] until it is dropped.
#[derive(Debug)]
pub(crate) struct Listing(Arc<LongRuns>, RunId, ractor::ActorId);

impl LongRuns {
    fn lock(&self) -> MutexGuard<'_, HashMap<RunId, LongRun>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn list(self: &Arc<Self>, id: RunId, run: LongRun) -> Listing {
        let listing = Listing(self.clone(), id, run.actor);
        self.lock().insert(id, run);
        listing
    }

    pub(crate) fn find(&self, id: RunId) -> Option<LongRun> {
        self.lock().get(&id).cloned()
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        let mut runs = self.0.lock();
        // The run may have its next actor already.
        if (runs.get(&self.1)).is_some_and(|run| run.actor == self.2) {
            runs.remove(&self.1);
        }
    }
}

impl LongRun {
    /// What `show` makes of the run; `None` if the store has to tell.
    pub(crate) async fn view<T: Send + 'static>(
        self,
        show: impl FnOnce(&Run) -> T + Send + Sync + 'static,
    ) -> Option<T> {
        let (viewer, shown) = Viewer::new(show);
        (self.send)(viewer);
        let shown = tokio::time::timeout(limits::LONG_RUN_WAIT, shown).await;
        // Without the lease, another node may have written to the run since.
        shown.ok()?.ok()?.ok().filter(|_| self.term.may_call())
    }
}
