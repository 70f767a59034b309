//! Aborts a run that is about to be erased. An ordinary cancel waits for the running calls to end, and then undoes the
//! completed steps. An abort does neither: the run ends as cancelled in the same decision.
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
        // Stop the running attempts, and record every open step as cancelled without waiting for their reports.
        self.abort_running(cx, None);
        self.cancel_active(cx, |_| true);
        // The journal shows a request before the cancellation, unless the run is already on its way to an end because
        // it is being cancelled or is running its undos.
        if self.phase != Phase::Cancelling && !self.is_undoing() {
            cx.note(Event::RunCancelRequested);
        }
        cx.note(Event::RunCancelled);
        Ok(())
    }
}
