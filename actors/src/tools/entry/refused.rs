//! Why a call gets no permit, and whether its step tries again.

use std::time::Duration;

use crane_core::run::Outcome;
use crane_core::tool::ToolError;

/// Why a call gets no permit.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) error: ToolError,
    /// `None` if the call is refused for good.
    pub(crate) put_off: Option<PutOff>,
}

/// Why a call that may still wait has left the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PutOff {
    /// The wait is so long that its step should sleep.
    Sleep,
    /// The node has ended the wait, for example to stop.
    Withdrawn,
}

impl PutOff {
    /// The outcome of the attempt that made the call.
    pub(crate) fn outcome(self, error: ToolError) -> Outcome {
        match self {
            Self::Sleep => Outcome::Refused(error),
            Self::Withdrawn => Outcome::Withdrawn(error),
        }
    }
}

impl Refused {
    /// A temporary refusal: the step sleeps for this time and then tries again.
    pub(crate) fn for_now(error: ToolError, sleep: Duration) -> Self {
        Self {
            error: ToolError {
                retry_after: Some(sleep),
                ..error
            },
            put_off: Some(PutOff::Sleep),
        }
    }

    /// The node has ended the wait, and the step tries again at once.
    pub(crate) fn withdrawn(error: ToolError) -> Self {
        Self {
            put_off: Some(PutOff::Withdrawn),
            ..Self::for_now(error, Duration::ZERO)
        }
    }
}

impl From<ToolError> for Refused {
    /// A final refusal.
    fn from(error: ToolError) -> Self {
        Self {
            error,
            put_off: None,
        }
    }
}
