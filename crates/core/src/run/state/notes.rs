//! Creates the events that put a [`Note`] into a workflow's record of calls. A note is something that the node itself
//! records there, for example that a person was asked inside a call.

use crate::event::{Fact, Note};
use crate::ids::StepIndex;
use crate::run::{Phase, Run};

impl Run {
    /// The fact that notes in a workflow's record that a person was asked inside its call `call`. `None` if the call's
    /// part is stopped, if the run is not running, and in a replay.
    pub(in crate::run) fn noted_asking(&self, call: StepIndex) -> Option<Fact> {
        let workflow = self
            .parent_of(call)
            .filter(|_| !self.part_of(call).is_stopped)?;
        let note = Note::Asks(self.recorded_call(call)?.id.clone());
        (self.phase == Phase::Running && self.mode().asks_people())
            .then(|| self.noted(workflow, &note))
    }

    /// Whether a function of the run has asked a person.
    pub(in crate::run) fn has_questions(&self) -> bool {
        let mut records = self.facts.workflows.all.values();
        records.any(|record| !record.subjects.asking.is_empty())
    }

    /// The fact that puts a note into the record of a workflow.
    pub(in crate::run) fn noted(&self, workflow: StepIndex, note: &Note) -> Fact {
        self.about(workflow, note.pack(self.seq))
    }
}
