//! Puts back a thread's messages that an inbox call received but the workflow's function never read. Another call can
//! then take them, or the thread's next turn is told of them.

use std::collections::BTreeSet;

use super::entry::{Deciding, Dropped};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::run::state::workflows::Stage;
use crate::workflow::WorkflowEntry;

impl Deciding<'_, '_> {
    /// Puts back the messages of an inbox call that its function cancelled too late.
    pub(super) fn return_cancelled(&mut self, id: &str) -> Result<(), Dropped> {
        let inbox = &self.run.facts.workflows.inbox;
        match self.record()?.find(id) {
            Some((step, _)) if inbox.has_messages(step) => self.return_messages(step),
            Some(_) | None => Ok(()),
        }
    }

    /// When a function returns, puts back the messages of the calls whose results it did not read.
    pub(super) fn return_unread(&mut self, entry: &WorkflowEntry) -> Result<(), Dropped> {
        let (run, record) = (&*self.run, self.record()?);
        let mut unread = Vec::from_iter(run.facts.workflows.inbox.calls_with_messages());
        if unread.is_empty() {
            return Ok(());
        }
        let unreached = entry.unreached.iter().filter_map(|id| record.find(id));
        let unreached = BTreeSet::from_iter(unreached.map(|(step, _)| step));
        let is_unread = |step: StepIndex| {
            let mut own = run.callers(step).chain([step]);
            record.calls.get(&step).is_some_and(|call| {
                let is_read = call.stage == Stage::Ended && call.ended <= entry.after;
                !is_read || own.all(|step| unreached.contains(&step))
            })
        };
        unread.retain(|step| run.outward_steps(*step).any(is_unread));
        (unread.into_iter()).try_for_each(|step| self.return_messages(step))
    }

    fn return_messages(&mut self, step: StepIndex) -> Result<(), Dropped> {
        self.apply(self.run.about(step, Event::MessagesReturned))
    }
}
