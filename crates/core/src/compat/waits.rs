//! Converts between the released [`StepWait`] and the internal [`WaitReason`], which both say why a step waits.
//!
//! [`StepState`] cannot get a new field, so a step keeps its reason in the existing fields for a `StepWait`. A reason
//! that `StepWait` lacks, such as a call with an unknown outcome (`InDoubt`), is kept as `Planned` with a kind that no
//! `wait` step has: any but `Time`, `Signal`, `Approval` and `Ask`.

use crate::event::WaitKind;
use crate::run::{StepState, StepWait, WaitReason};

const FOR_EQUAL_CALL: StepWait = StepWait::Planned(WaitKind::Child);

impl WaitReason {
    #[inline]
    fn from_released(wait: StepWait) -> Self {
        match wait {
            StepWait::Planned(WaitKind::IN_DOUBT) => Self::InDoubt,
            FOR_EQUAL_CALL => Self::EqualCall,
            StepWait::Planned(kind) => Self::Planned(kind),
            StepWait::Held(hold) => Self::Held(hold),
            StepWait::Worker(kind) => Self::Worker(kind),
            StepWait::ToolQueue(kind) => Self::ToolQueue(kind),
            StepWait::NextAttempt {
                at,
                is_behind_breaker,
            } => Self::NextAttempt {
                at,
                is_behind_breaker,
            },
            StepWait::NextTurn => Self::NextTurn,
            StepWait::Child => Self::Child,
            StepWait::Suspended => Self::Suspended,
            StepWait::Observed {
                kind,
                is_in_tool_queue,
            } => Self::Observed {
                kind,
                is_in_tool_queue,
            },
        }
    }

    #[inline]
    fn to_released(self) -> StepWait {
        match self {
            Self::InDoubt => StepWait::Planned(WaitKind::IN_DOUBT),
            Self::EqualCall => FOR_EQUAL_CALL,
            Self::Planned(kind) => StepWait::Planned(kind),
            Self::Held(hold) => StepWait::Held(hold),
            Self::Worker(kind) => StepWait::Worker(kind),
            Self::ToolQueue(kind) => StepWait::ToolQueue(kind),
            Self::NextAttempt {
                at,
                is_behind_breaker,
            } => StepWait::NextAttempt {
                at,
                is_behind_breaker,
            },
            Self::NextTurn => StepWait::NextTurn,
            Self::Child => StepWait::Child,
            Self::Suspended => StepWait::Suspended,
            Self::Observed {
                kind,
                is_in_tool_queue,
            } => StepWait::Observed {
                kind,
                is_in_tool_queue,
            },
        }
    }
}

impl StepState {
    /// Why the step waits, or why its running attempt does.
    #[inline]
    pub(crate) fn wait_reason(&self) -> Option<WaitReason> {
        self.waiting.map(WaitReason::from_released)
    }

    /// Sets why the step waits. Returns the reason that it had before.
    #[inline]
    pub(crate) fn set_wait_reason(&mut self, reason: Option<WaitReason>) -> Option<WaitReason> {
        let before = self.set_waiting(reason.map(WaitReason::to_released));
        before.map(WaitReason::from_released)
    }

    /// Sets why the step waits, and the fields that follow from that. Returns the reason that it had before.
    pub fn set_waiting(&mut self, waiting: Option<StepWait>) -> Option<StepWait> {
        let before = std::mem::replace(&mut self.waiting, waiting);
        self.retry_at = self.retry_at();
        self.queued = self.queued();
        self.held_up = self.held_up();
        self.is_in_tool_queue = self.is_in_tool_queue();
        before
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::Hold;
    use crate::time::Timestamp;

    #[test]
    fn a_released_program_sees_a_doubt_as_a_planned_wait_for_a_retry() {
        let mut state = StepState::default();
        state.set_wait_reason(Some(WaitReason::InDoubt));
        assert_eq!(state.waiting, Some(StepWait::Planned(WaitKind::Retry)));
    }

    #[test]
    fn a_step_gives_back_each_reason_as_it_was_set() {
        for reason in [
            WaitReason::Planned(WaitKind::Time),
            WaitReason::Planned(WaitKind::Signal),
            WaitReason::Planned(WaitKind::Approval),
            WaitReason::Planned(WaitKind::Ask),
            WaitReason::Held(Hold::Room),
            WaitReason::Worker(WaitKind::NoWorker),
            WaitReason::ToolQueue(WaitKind::Rate),
            WaitReason::NextAttempt {
                at: Timestamp(7),
                is_behind_breaker: true,
            },
            WaitReason::NextTurn,
            WaitReason::Child,
            WaitReason::Suspended,
            WaitReason::InDoubt,
            WaitReason::EqualCall,
            WaitReason::Observed {
                kind: WaitKind::AllBusy,
                is_in_tool_queue: true,
            },
        ] {
            let mut state = StepState::default();
            state.set_wait_reason(Some(reason));
            assert_eq!(state.set_wait_reason(None), Some(reason));
        }
    }
}
