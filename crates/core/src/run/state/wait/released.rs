//! `StepWait` is the public form of the reason why a step waits. It was released and cannot get new variants, so the
//! machine works with [`WaitReason`](super::WaitReason), and `compat` converts between the two. `state/wait.rs`
//! explains the reasons.

use super::Hold;
use crate::event::WaitKind;
use crate::time::Timestamp;

/// Why a step does not go on by itself. The limit on that time is [`StepState::until`](crate::run::StepState::until).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepWait {
    /// It is a `wait` step of the plan: for a time, a signal or a person.
    Planned(WaitKind),
    /// It does not start until a person or a budget lets it.
    Held(Hold),
    /// Its running attempt waits for a worker, for this reason.
    Worker(WaitKind),
    /// Its running attempt waits in the queue of a tool of the node, for this reason.
    ToolQueue(WaitKind),
    /// It is between two attempts, or between two calls of a poll.
    NextAttempt {
        /// When the next one is due.
        at: Timestamp,
        /// Whether the tool's breaker is open. Only readers set this.
        is_behind_breaker: bool,
    },
    /// It is a loop between two iterations.
    NextTurn,
    /// Its child run has not ended.
    Child,
    /// It is the function of a workflow, and runs again when one of its calls ends.
    Suspended,
    /// The tool has not taken its running attempt yet, which a reader shows as a wait. The fold never sets this.
    Observed {
        /// The reason.
        kind: WaitKind,
        /// Whether the attempt is recorded as waiting in the queue of a tool of the node.
        is_in_tool_queue: bool,
    },
}
