//! Aborting a run that is about to be erased: it is cancelled in one turn, without undos.
//!
//! Its children get no order, since a cancel would start their undos. The caller aborts them afterwards.

use crate::event::Event;
use crate::run::{Decision, Phase, Rejected, Run};

impl Run {
    /// Cancels everything that is in progress, and then the run.
    pub(super) fn abort(&self, decision: &mut Decision) -> Result<(), Rejected> {
        if self.phase == Phase::Empty || self.status().is_ended() {
            return self.refuse("cancel");
        }
        self.abort_running(None, decision);
        self.cancel_active(|_| true, decision);
        if self.phase != Phase::Cancelling && !self.is_undoing() {
            decision.note(Event::RunCancelRequested);
        }
        decision.note(Event::RunCancelled);
        Ok(())
    }
}
