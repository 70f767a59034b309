//! Why a step waits.

use super::step::StepState;
use crate::budget::BudgetKind;
use crate::cause::Cause;
use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::time::Timestamp;

/// Why a step does not go on by itself. The limit on that time is [`StepState::until`].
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
    /// It is a loop between two turns.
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

/// Why a call has not started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// A person must approve it.
    Approval,
    /// A person must raise this limit of this step, or for `None` of the run.
    Raise(Option<StepIndex>, BudgetKind),
    /// Other calls must settle, or get their answer from a person.
    Room,
    /// It is the function of a workflow and has left its record. A person must decide.
    Diverged,
}

impl Hold {
    /// As users see it.
    pub(in crate::run) fn kind(self) -> WaitKind {
        match self {
            Self::Approval => WaitKind::Approval,
            Self::Diverged => WaitKind::Diverged,
            Self::Raise(..) | Self::Room => WaitKind::Budget,
        }
    }
}

impl StepState {
    /// Sets why the step waits, and the fields that follow from that. Returns the reason that it had before.
    pub fn set_waiting(&mut self, waiting: Option<StepWait>) -> Option<StepWait> {
        let before = std::mem::replace(&mut self.waiting, waiting);
        self.retry_at = self.retry_at();
        self.queued = self.queued();
        self.held_up = self.held_up();
        self.is_in_tool_queue = self.is_in_tool_queue();
        before
    }

    /// When the next attempt is due, while the step waits for it.
    pub fn retry_at(&self) -> Option<Timestamp> {
        match self.waiting? {
            StepWait::NextAttempt { at, .. } => Some(at),
            _ => None,
        }
    }

    /// Why its running attempt waits for a worker or its tool, once that is recorded.
    pub fn queued(&self) -> Option<WaitKind> {
        match self.waiting? {
            StepWait::Worker(kind) | StepWait::ToolQueue(kind) => Some(kind),
            _ => None,
        }
    }

    /// Whether that attempt waits in the queue of a tool of the node, and not for a worker.
    pub fn is_in_tool_queue(&self) -> bool {
        matches!(
            self.waiting,
            Some(
                StepWait::ToolQueue(_)
                    | StepWait::Observed {
                        is_in_tool_queue: true,
                        ..
                    }
            )
        )
    }

    /// Why its tool has not taken the call yet; only readers get to know that.
    pub fn held_up(&self) -> Option<WaitKind> {
        match self.waiting? {
            StepWait::Observed { kind, .. } => Some(kind),
            StepWait::NextAttempt {
                is_behind_breaker, ..
            } => is_behind_breaker.then_some(WaitKind::Breaker),
            _ => None,
        }
    }

    /// What the step waits for, as users see it.
    pub(in crate::run) fn wait_kind(&self) -> Option<WaitKind> {
        Some(match self.waiting? {
            StepWait::Planned(kind)
            | StepWait::Worker(kind)
            | StepWait::ToolQueue(kind)
            | StepWait::Observed { kind, .. } => kind,
            StepWait::Held(hold) => hold.kind(),
            StepWait::NextAttempt { .. } => self
                .held_up()
                .or_else(|| self.refused_for())
                .unwrap_or(WaitKind::Retry),
            StepWait::NextTurn => WaitKind::Retry,
            StepWait::Child => WaitKind::Child,
            // Its calls say what they wait for.
            StepWait::Suspended => return None,
        })
    }

    /// Why the tool has refused the last attempt, if it has.
    fn refused_for(&self) -> Option<WaitKind> {
        let refusal = self
            .error
            .as_ref()
            .filter(|_| self.refused_since.is_some())?;
        match refusal.cause() {
            Cause::BreakerOpen => Some(WaitKind::Breaker),
            // A step sleeps for nothing else.
            Cause::Unavailable => Some(WaitKind::Rate),
            _ => None,
        }
    }

    /// Moves the next attempt, if the step waits for one.
    pub(in crate::run) fn reschedule(&mut self, to: impl FnOnce(Timestamp) -> Timestamp) {
        let mut waiting = self.waiting;
        if let Some(StepWait::NextAttempt { at, .. }) = &mut waiting {
            *at = to(*at);
            self.set_waiting(waiting);
        }
    }
}

impl StepWait {
    /// The wait for an attempt that is due at this time.
    pub(in crate::run) fn next_attempt(at: Timestamp) -> Self {
        Self::NextAttempt {
            at,
            is_behind_breaker: false,
        }
    }
}
