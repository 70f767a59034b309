//! Aborting a run that is about to be erased: it is cancelled in one turn, without undos.
//!
//! The run does not tell its child runs to cancel, since that would start their undos. The caller aborts them
//! afterwards.

use crate::event::Event;
use crate::run::machine::context::Context;
use crate::run::{Phase, Rejected, Run};

impl Run {
    /// Cancels everything that is in progress, and then the run.
    pub(super) fn abort(&self, cx: &mut Context<'_>) -> Result<(), Rejected> {
        if self.phase == Phase::Empty || self.status().is_ended() {
            return self.refuse("cancel");
        }
        self.abort_running(cx, None);
        self.cancel_active(cx, |_| true);
        if self.phase != Phase::Cancelling && !self.is_undoing() {
            cx.note(Event::RunCancelRequested);
        }
        cx.note(Event::RunCancelled);
        Ok(())
    }
}
