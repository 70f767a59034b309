//! Messages that a call has got, and its function has not. The turn returns them, so that another call takes them, or
//! the next turn is told of them.

use std::collections::BTreeSet;

use super::entry::{Deciding, Dropped};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::run::state::workflows::Stage;
use crate::workflow::Entry;

impl Deciding<'_, '_> {
    /// Returns the messages of an inbox call that its function has cancelled too late.
    pub(super) fn return_cancelled(&mut self, id: &str) -> Result<(), Dropped> {
        let inbox = &self.run.facts.workflows.inbox;
        match self.record()?.find(id) {
            Some((step, _)) if inbox.has_messages(step) => self.return_messages(step),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the messages in the calls whose ends a function has not read when it returns.
    pub(super) fn return_unread(&mut self, entry: &Entry) -> Result<(), Dropped> {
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
