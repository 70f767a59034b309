//! The four meanings of the event `step_waiting`.
//!
//! One stored event serves for waits that change a step in different ways: a queued call stays running, for example,
//! while a call that needs approval has not started. The check and the fold must agree on the meaning, so both get it
//! from `Run::waiting_for`.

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
    /// Whether the running attempt of a step is recorded as waiting in the queue of its tool. If such a call ends now,
    /// it counts as not made. A pure call may in fact just have begun, but the fold cannot tell, since it must not
    /// depend on what tools declare.
    pub fn is_in_tool_queue(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(StepState::is_in_tool_queue)
    }
}
