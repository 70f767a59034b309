//! Looking at a run inside of its actor. That costs what the look costs, whereas the store has to be read and folded from
//! the first event on.
//!
//! Architecture Invariant: a viewer sees only what is durable, and so the same as a reader of the store.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::run::Precondition;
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
    /// What the caller relies on. The run refuses that input if it does not hold.
    pub(crate) precondition: Option<Precondition>,
}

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
        let viewer = Self {
            look: Box::new(look),
            is_decided: None,
            precondition: None,
        };
        (viewer, shown)
    }

    /// Lets the caller tell an input that may have been written from one that never had its turn, if no answer comes.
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

/// The actors of the runs with at least [`limits::LONG_RUN_EVENTS`] events. Shorter ones are not worth a message.
pub(crate) type LongRuns = Directory<LongRun>;

/// The actor of one of them.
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
