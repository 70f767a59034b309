//! Encodes a look-up as a worker's task. A *look-up* runs the user's `reconcile` function to find out whether a call
//! with an unknown outcome took effect. Workers, their tokens and other nodes know only attempts of tools, so a look-up
//! is sent as such an attempt:
//!
//! | fact | packed form |
//! |---|---|
//! | look-up number `n` of a call | the attempt 2³² − 1 − `n`. No real attempt reaches 2³¹. |
//! | the look-ups for the tool or workflow `NAME` | the tool `reconcile:NAME`. No real tool can have such a name. |

use crate::ids::{Attempt, StepIndex, ToolName};
use crate::run::{Execution, LookUpNumber, Run};

/// The highest number that stands for a real attempt.
const LAST_ATTEMPT: u32 = u32::MAX / 2;

impl Execution {
    /// The attempt number that the task of this attempt or look-up carries.
    pub(crate) fn pack(self) -> Attempt {
        match self {
            Self::Attempt(attempt) => attempt,
            Self::LookUp(number) => Attempt(u32::MAX - number.0),
        }
    }

    /// What the attempt of a task or a report stands for.
    #[inline]
    pub(crate) fn unpack(attempt: Attempt) -> Self {
        if attempt.0 > LAST_ATTEMPT {
            Self::LookUp(LookUpNumber(u32::MAX - attempt.0))
        } else {
            Self::Attempt(attempt)
        }
    }
}

impl Attempt {
    /// Whether it numbers a look-up of a call, and not one of its attempts.
    #[inline]
    pub fn is_look_up(self) -> bool {
        matches!(Execution::unpack(self), Execution::LookUp(_))
    }
}

impl Run {
    /// The number of the look-up that is in progress for a call, as its task has it.
    pub fn look_up(&self, step: StepIndex) -> Option<Attempt> {
        let number = self.look_up_in_progress(step)?;
        Some(Execution::LookUp(number).pack())
    }
}

impl ToolName {
    pub(crate) const LOOK_UP_PREFIX: &str = "reconcile:";

    /// The name of the queue that has the look-ups for this tool or workflow.
    pub(crate) fn look_up_queue(&self) -> Self {
        Self::new(format!("{}{self}", Self::LOOK_UP_PREFIX))
    }

    /// The tool or workflow whose calls are looked up, if this names a queue of look-ups.
    #[doc(hidden)]
    pub fn looked_up_tool(&self) -> Option<Self> {
        let name = self.as_str().strip_prefix(Self::LOOK_UP_PREFIX)?;
        Some(Self::new(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn look_ups_count_down_from_the_highest_attempt() {
        let look_up = |number| Execution::LookUp(LookUpNumber(number));
        for (execution, packed) in [
            (Execution::Attempt(Attempt(1)), 1),
            (Execution::Attempt(Attempt(2_147_483_647)), 2_147_483_647),
            (look_up(2_147_483_647), 2_147_483_648),
            (look_up(256), 4_294_967_039),
            (look_up(0), 4_294_967_295),
        ] {
            assert_eq!(execution.pack(), Attempt(packed));
            assert_eq!(Execution::unpack(Attempt(packed)), execution);
        }
    }

    #[test]
    fn the_queue_of_look_ups_is_named_after_its_tool() {
        let tool = ToolName::new("bank.pay");
        let queue = tool.look_up_queue();
        assert_eq!(queue.as_str(), "reconcile:bank.pay");
        assert_eq!(tool.looked_up_tool(), None);
        assert_eq!(queue.looked_up_tool(), Some(tool));
    }
}
