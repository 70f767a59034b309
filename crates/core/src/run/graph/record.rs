//! The steps of a workflow: the one that runs its function, and the calls in its record.

use crate::event::{Divergence, ErrorDetail, RecordedCall};
use crate::ids::{Address, StepIndex};
use crate::plan::Step;
use crate::run::Run;

impl Run {
    /// Whether the step carries out a function of a worker.
    pub fn is_workflow(&self, step: StepIndex) -> bool {
        self.definition(step).is_some_and(Step::is_workflow)
    }

    /// Whether the step runs the function of a workflow. Its attempts are tasks without a timeout.
    pub fn is_code(&self, step: StepIndex) -> bool {
        self.begins_turn(step)
            && self
                .added_by(step)
                .is_some_and(|around| self.is_workflow(around))
    }

    /// Whether the step is a call that runs in the process of its function. It has no task.
    pub fn is_local(&self, _step: StepIndex) -> bool {
        false
    }

    /// What a function has asked for in this step.
    pub fn recorded_call(&self, _step: StepIndex) -> Option<&RecordedCall> {
        None
    }

    /// The address of the workflow whose function has made this call.
    pub fn called_by(&self, step: StepIndex) -> Option<Address> {
        self.recorded_call(step)?;
        self.address(self.added_by(step)?)
    }

    /// Whether the workflow of this function has any call or value in its record.
    pub fn has_record(&self, _code: StepIndex) -> bool {
        false
    }

    /// Why this function is held for a person.
    pub fn divergence(&self, _code: StepIndex) -> Option<&Divergence> {
        None
    }

    /// The class and data of the exception with which a workflow, its function or one of its calls has failed.
    pub fn error_detail(&self, _step: StepIndex) -> Option<&ErrorDetail> {
        None
    }

    /// The guarded calls that functions have ended without.
    pub fn unmatched_calls(&self) -> impl Iterator<Item = &Address> {
        std::iter::empty()
    }
}
