//! Puts back messages that a workflow's function was given but never read, so that none is lost.
//!
//! A function that runs in a thread can make an *inbox call* to receive the messages that arrive during its run. The
//! call may take a message just as the function cancels it or returns. The message would then count as delivered
//! although no code saw it. Once it is put back, another inbox call can take it, or the thread's next run is told of
//! it.

use std::collections::BTreeSet;

use super::entry::{CutShort, Deciding};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::run::state::workflows::Stage;
use crate::workflow::WorkflowEntry;

impl Deciding<'_, '_> {
    /// Puts back the messages of an inbox call that its function cancelled too late.
    pub(super) fn return_cancelled(&mut self, step: StepIndex) -> Result<(), CutShort> {
        match self.run.facts.workflows.inbox.has_messages(step) {
            true => self.return_messages(step),
            false => Ok(()),
        }
    }

    /// When a function returns, puts back the messages of the calls whose results it did not read.
    pub(super) fn return_unread(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        let (run, record) = (&*self.run, self.record()?);
        let mut unread = Vec::from_iter(run.facts.workflows.inbox.calls_with_messages());
        if unread.is_empty() {
            return Ok(());
        }
        let unreached = entry.unreached.iter().filter_map(|id| record.find(id));
        let unreached = BTreeSet::from_iter(unreached.map(|(step, _)| step));
        // A result is unread if it arrived after the last event that the function has seen. It is also unread if an
        // earlier attempt got it, and this one reached neither the call nor a local call around it. A call that a drop
        // has cut off has no result to read.
        let is_unread = |step: StepIndex| {
            let mut call_and_callers = run.callers(step).chain([step]);
            record.calls.get(&step).is_some_and(|call| {
                let is_read = call.stage == Stage::Ended && call.ended <= entry.after;
                !is_read
                    || run.is_cut_off(step)
                    || call_and_callers.all(|step| unreached.contains(&step))
            })
        };
        // The inbox call may be nested in one of this function's calls, so check the steps around it as well.
        unread.retain(|step| run.outward_steps(*step).any(is_unread));
        (unread.into_iter()).try_for_each(|step| self.return_messages(step))
    }

    fn return_messages(&mut self, step: StepIndex) -> Result<(), CutShort> {
        self.apply(self.run.about(step, Event::MessagesReturned))
    }
}
