//! The four meanings of `step_waiting`. The stored event does not say which one it has; its step does.

use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::run::{Run, StepState, StepStatus};

/// What a `step_waiting` event means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) enum WaitingFor {
    /// A running call waits in the queue of a tool of this node.
    ToolQueue,
    /// A running call waits for a worker.
    Worker,
    /// A step does not start until a person approves it, or a budget has room.
    Release,
    /// A `wait` step of the plan begins.
    PlannedWait,
}

impl Run {
    /// The meaning of a `step_waiting` event that is not applied yet. The check and the fold both ask here.
    pub(super) fn waiting_for(
        &self,
        step: StepIndex,
        kind: WaitKind,
        has_text: bool,
    ) -> WaitingFor {
        let definition = self.definition(step);
        let is_call = definition.is_some_and(|step| step.is_call());
        let is_running = self
            .step(step)
            .is_some_and(|state| state.status == StepStatus::Running);
        let is_question = definition.is_some_and(|step| step.answers_to().is_some());
        match kind {
            WaitKind::Approval | WaitKind::Budget if !is_question => WaitingFor::Release,
            // The text is the name of the tool.
            _ if is_call && is_running && has_text => WaitingFor::ToolQueue,
            _ if is_call => WaitingFor::Worker,
            _ => WaitingFor::PlannedWait,
        }
    }

    /// Whether the running attempt of a step is recorded as waiting in the queue of its tool. Such a call counts as not
    /// made if it ends now. A pure one may just have begun, but the fold cannot depend on what tools declare.
    pub fn is_in_tool_queue(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(StepState::is_in_tool_queue)
    }
}
