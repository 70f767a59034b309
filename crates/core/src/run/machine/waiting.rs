//! What a step begins to wait for with the event `step_waiting`. The check and the fold both ask `Run::waiting_for`, which
//! reads that from the stored event.

use crate::ids::StepIndex;
use crate::run::{Run, StepState};

/// What a `step_waiting` event means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitingFor {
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
    /// Whether the running attempt of a step is recorded as waiting in the queue of its tool. Such a call counts as not
    /// made if it ends now. A pure one may just have begun, but the fold cannot depend on what tools declare.
    pub fn is_in_tool_queue(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(StepState::is_in_tool_queue)
    }
}
