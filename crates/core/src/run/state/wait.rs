//! Says why a step is waiting. The machine needs the exact `WaitReason` to know what ends the wait, while users see a
//! `WaitKind`. For example, a call before its next attempt and a loop before its next iteration (*turn*) are different
//! reasons, but both appear as a wait for a retry.
//!
//! Most reasons are folded from events. The others are set by a *reader*, which is code that adds live details to a
//! copy of the run before users see it (see `state/readers.rs`).

mod released;

pub use released::StepWait;

use super::step::StepState;
use crate::budget::BudgetKind;
use crate::cause::ErrorCause;
use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::time::Timestamp;

/// Why a step does not go on by itself. The limit on that time is [`StepState::until`].
///
/// Logic reads it with [`StepState::wait_reason`], and changes it with [`StepState::set_wait_reason`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitReason {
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
    /// It is a loop between two turns.
    NextTurn,
    /// Its child run has not ended.
    Child,
    /// It is the function of a workflow, and runs again when one of its calls ends.
    Suspended,
    /// It is a call whose last attempt may have had its effect, and waits until that is settled.
    InDoubt,
    /// It is a function's call that has not begun, and waits for the outcome of an equal call.
    EqualCall,
    /// The tool has not taken its running attempt yet, which a reader shows as a wait. The fold never sets this.
    Observed {
        /// The reason.
        kind: WaitKind,
        /// Whether the attempt is recorded as waiting in the queue of a tool of the node.
        is_in_tool_queue: bool,
    },
}

/// Why a call, or a workflow's function, may not start until a person or a budget lets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// A person must approve it.
    Approval,
    /// A person must raise this kind of limit in the budget of the given step or, for `None`, of the run.
    Raise(Option<StepIndex>, BudgetKind),
    /// Its budget has no room until other calls end, or get their answer from a person.
    Room,
    /// It is the function of a workflow, and its replay did not match its record. A person must decide.
    Diverged,
}

impl Hold {
    /// The kind of wait that users see for this hold.
    pub(in crate::run) fn kind(self) -> WaitKind {
        match self {
            Self::Approval => WaitKind::Approval,
            Self::Diverged => WaitKind::Diverged,
            Self::Raise(..) | Self::Room => WaitKind::Budget,
        }
    }
}

impl StepState {
    /// Whether the step is a call in doubt.
    pub(in crate::run) fn is_in_doubt(&self) -> bool {
        self.wait_reason() == Some(WaitReason::InDoubt)
    }

    /// When the next attempt is due, while the step waits for it.
    pub fn retry_at(&self) -> Option<Timestamp> {
        match self.wait_reason()? {
            WaitReason::NextAttempt { at, .. } => Some(at),
            _ => None,
        }
    }

    /// Why its running attempt waits for a worker or its tool, once that is recorded.
    pub fn queued(&self) -> Option<WaitKind> {
        match self.wait_reason()? {
            WaitReason::Worker(kind) | WaitReason::ToolQueue(kind) => Some(kind),
            _ => None,
        }
    }

    /// Whether the running attempt waits in the queue of a tool of the node, and not for a worker.
    pub fn is_in_tool_queue(&self) -> bool {
        matches!(
            self.wait_reason(),
            Some(
                WaitReason::ToolQueue(_)
                    | WaitReason::Observed {
                        is_in_tool_queue: true,
                        ..
                    }
            )
        )
    }

    /// Why the step's tool has not taken the call yet. This is set only in a reader's copy of the run.
    pub fn held_up(&self) -> Option<WaitKind> {
        match self.wait_reason()? {
            WaitReason::Observed { kind, .. } => Some(kind),
            WaitReason::NextAttempt {
                is_behind_breaker, ..
            } => is_behind_breaker.then_some(WaitKind::Breaker),
            _ => None,
        }
    }

    /// What the step waits for, as users see it.
    pub(in crate::run) fn wait_kind(&self) -> Option<WaitKind> {
        Some(match self.wait_reason()? {
            WaitReason::Planned(kind)
            | WaitReason::Worker(kind)
            | WaitReason::ToolQueue(kind)
            | WaitReason::Observed { kind, .. } => kind,
            WaitReason::Held(hold) => hold.kind(),
            WaitReason::NextAttempt { .. } => self
                .held_up()
                .or_else(|| self.refused_for())
                .unwrap_or(WaitKind::Retry),
            WaitReason::NextTurn => WaitKind::Retry,
            WaitReason::Child => WaitKind::Child,
            WaitReason::InDoubt | WaitReason::EqualCall => WaitKind::IN_DOUBT,
            // A suspended function only waits for its calls, and those show their own reasons.
            WaitReason::Suspended => return None,
        })
    }

    /// Why the tool has refused the last attempt, if it has.
    fn refused_for(&self) -> Option<WaitKind> {
        let refusal = self
            .error
            .as_ref()
            .filter(|_| self.refused_since.is_some())?;
        match refusal.known_cause()? {
            ErrorCause::BreakerOpen => Some(WaitKind::Breaker),
            // Apart from an open breaker, only a rate makes a refused step wait for a later attempt.
            ErrorCause::Unavailable => Some(WaitKind::Rate),
            _ => None,
        }
    }

    /// Moves the next attempt, if the step waits for one.
    pub(in crate::run) fn reschedule(&mut self, to: impl FnOnce(Timestamp) -> Timestamp) {
        let mut waiting = self.wait_reason();
        if let Some(WaitReason::NextAttempt { at, .. }) = &mut waiting {
            *at = to(*at);
            self.set_wait_reason(waiting);
        }
    }
}

impl WaitReason {
    /// The wait for an attempt that is due at this time.
    pub(in crate::run) fn next_attempt(at: Timestamp) -> Self {
        Self::NextAttempt {
            at,
            is_behind_breaker: false,
        }
    }
}
