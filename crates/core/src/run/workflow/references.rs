//! Records what the code of a step does with its `reference`, the id by which outside services know the call.
//!
//! A step that may be repeated and reads its reference probably sends it as an idempotency key. Its attempts then have
//! their effect once, but another call has another reference, and would have it again. So the guards want to know of
//! such a step. An SDK reports the read with its next entry, which costs no write of its own. The worker of a tool
//! reports it to the task queues, from which the run's actor takes it along with other commands.
//!
//! The guard can also *withhold* the reference from an attempt (`guard/renames.rs`). The SDK then stops the code that
//! asks for it.

use std::sync::Arc;

use super::entry::{CutShort, Deciding};
use crate::event::Note;
use crate::ids::StepIndex;
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::{Outcome, Phase, Run};
use crate::tool::{ErrorKind, ToolError};
use crate::workflow::WorkflowEntry;

const STOPPED: &str =
    "the step was stopped when it read its reference, since it may repeat a recorded call";

impl Run {
    /// Notes that a tool has read its reference, if a function has called it and may still make an equal call.
    pub(in crate::run) fn note_reference_of_tool(&self, cx: &mut Context<'_>, step: StepIndex) {
        if let Some((workflow, call)) = self.parent_of(step).zip(self.recorded_call(step))
            && self.is_read_news(step)
            && self.takes_notes(workflow)
        {
            cx.note(self.noted(workflow, &Note::ReferenceRead(call.id.clone())));
        }
    }

    /// Whether a read of its reference gives a call a safeguard that it does not have yet.
    fn is_read_news(&self, step: StepIndex) -> bool {
        !self.has_read_reference(step) && self.delivery(step) == Delivery::AtLeastOnce
    }
}

impl Deciding<'_, '_> {
    /// Notes the steps that an entry reports as having read their references for the first time.
    pub(super) fn note_references(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        for id in &entry.referenced {
            if let Some(step) = self.run.local_call(self.reply.code, id)
                && self.run.is_read_news(step)
            {
                self.note_unless_cancelled(&Note::ReferenceRead(id.clone()))?;
            }
        }
        Ok(())
    }

    /// Ends the attempt of a step that has asked for a withheld reference. The step is ready again at once, so that the
    /// guard sees it a second time.
    pub(super) fn stop_at_reference(
        &mut self,
        step: StepIndex,
        id: &Arc<str>,
    ) -> Result<(), CutShort> {
        self.note_unless_cancelled(&Note::ReferenceWithheld(id.clone()))?;
        let outcome = match self.run.delivery(step) {
            // The attempt does not count, and is not undone: a refund for it would come on top of the recorded call's.
            Delivery::AtLeastOnce => {
                Outcome::Withdrawn(ToolError::new(ErrorKind::Unavailable, STOPPED))
            }
            // A step around it has made it at most once, so its body must not run again.
            Delivery::AtMostOnce => Outcome::Released,
        };
        self.report(step, outcome)
    }

    /// The record of a run that is being cancelled takes no notes.
    fn note_unless_cancelled(&mut self, note: &Note) -> Result<(), CutShort> {
        match self.run.phase {
            Phase::Cancelling => Ok(()),
            _ => self.note(note),
        }
    }
}
