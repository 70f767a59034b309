//! What the local store needs of the driver: retention, and a journal that catches up.

use std::time::Duration;

use tokio::sync::oneshot;

use super::Driver;
use crate::embedded::horizon;
use crate::replicated::command::Change;
use crate::replicated::session::Job;

/// After so long without a command, the journal catches up with the log.
const QUIET: Duration = Duration::from_millis(500);

impl Driver {
    /// Has the journal catch up once commands have stopped, so that the directory of an idle node is complete.
    pub(super) fn flush_when_quiet(&mut self) {
        let machine = self.replica.machine();
        if machine.index() != self.last_index {
            (self.last_index, self.flush_at) = (machine.index(), Some(self.now + QUIET));
        } else if self.flush_at.take_if(|due| *due <= self.now).is_some() {
            machine.local.flush_soon();
        }
    }

    /// Proposes the horizon that the retention of this node asks for.
    pub(super) fn move_horizon(&mut self) {
        self.retiring.take_if(|outcome| {
            !matches!(outcome.try_recv(), Err(oneshot::error::TryRecvError::Empty))
        });
        let has_leader = self.leader().is_some();
        let machine = self.replica.machine_mut();
        let before = machine.local.wanted_horizon().0;
        if has_leader
            && self.retiring.is_none()
            && before > machine.horizon().unwrap_or(horizon::NONE.0)
        {
            let (responder, outcome) = oneshot::channel();
            machine
                .session
                .push(Job::Change(Change::Retire { before }, responder));
            self.retiring = Some(outcome);
        }
    }
}
