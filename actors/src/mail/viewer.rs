//! Reads a run's state by running a closure, a *viewer*, inside the run's actor. For a long run, that is much cheaper
//! than loading and folding all its events from the store.
//!
//! Architecture Invariant: a viewer sees only what is durable, and so the same as a reader of the store.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::run::{DoubtRecord, Precondition};
use crane_core::{Run, limits};
use tokio::sync::oneshot;

use crate::mail::directory::Directory;
use crate::support::error::ChangeError;
use crate::support::term::ShardTerm;

type Look = dyn FnOnce(Result<&Run, ChangeError>) + Send + Sync;

/// A caller that takes what it needs from a run. Dropping it closes its receiver.
pub(crate) struct Viewer {
    look: Box<Look>,
    /// Set when the run accepts the input that the viewer comes with.
    is_decided: Option<Arc<AtomicBool>>,
    /// A condition that the run must meet, or else it refuses the input that the viewer comes with.
    pub(crate) precondition: Option<Precondition>,
    /// What is stored beside the run about its calls in doubt, which it must know before it takes that input.
    pub(crate) records: Vec<DoubtRecord>,
}

impl Viewer {
    /// Creates a viewer, and the receiver for the result of `show`. That closure runs in the actor, and must be quick.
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
        let viewer = Self {
            look: Box::new(look),
            is_decided: None,
            precondition: None,
            records: Vec::new(),
        };
        (viewer, shown)
    }

    /// Sets the flag by which a caller that gets no answer can tell an input that may have been written from one that
    /// was never processed.
    pub(crate) fn reporting_to(self, is_decided: Arc<AtomicBool>) -> Self {
        let is_decided = Some(is_decided);
        Self { is_decided, ..self }
    }

    pub(crate) fn note_decision(&self) {
        if let Some(is_decided) = &self.is_decided {
            is_decided.store(true, Ordering::Release);
        }
    }

    pub(crate) fn show(self, run: Result<&Run, ChangeError>) {
        (self.look)(run);
    }
}

impl fmt::Debug for Viewer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Viewer")
    }
}

/// A registry of the actors of runs with at least [`limits::LONG_RUN_EVENTS`] events. Shorter runs are not worth a
/// message.
pub(crate) type LongRuns = Directory<LongRun>;

/// A handle to the actor of one long run.
#[derive(Clone)]
pub(crate) struct LongRun {
    /// Sends a viewer to that actor.
    pub(crate) send: Arc<dyn Fn(Viewer) + Send + Sync>,
    pub(crate) term: Arc<ShardTerm>,
}

impl fmt::Debug for LongRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LongRun")
    }
}

impl LongRun {
    /// Applies `show` to the run inside its actor; `None` if the caller has to read the store instead.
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
