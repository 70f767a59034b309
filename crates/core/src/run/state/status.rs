//! The progress of a run, in two forms. The machine decides by the `Phase`, which tells a run that is `Failing` or
//! `Cancelling` from one that is `Running`. Users see the `RunStatus`, which is derived from the phase and the steps.

use crate::names::named;

/// What users see of a run's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum RunStatus {
    /// Accepted, waiting for a slot or a plan.
    Pending,
    /// At least one step is running, or could.
    Running,
    /// Nothing runs or could start now: see [`Rest`](crate::run::Rest).
    Waiting,
    /// Ended well.
    Completed,
    /// Ended badly.
    Failed,
    /// Ended by request.
    Cancelled,
}

impl RunStatus {
    /// All statuses.
    pub const ALL: [Self; 6] = [
        Self::Pending,
        Self::Running,
        Self::Waiting,
        Self::Completed,
        Self::Failed,
        Self::Cancelled,
    ];

    /// The status as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    /// Whether a run with this status has ended.
    pub fn is_ended(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Cancelled)
    }

    /// Whether a run with this status can be opened again.
    pub fn is_reopenable(self) -> bool {
        matches!(self, Self::Failed | Self::Cancelled)
    }
}

named!(RunStatus);

/// Where a run stands; [`RunStatus`] is derived from it and the steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Phase {
    /// No event yet.
    #[default]
    Empty,
    /// Accepted; waits for a plan or a slot.
    Pending,
    /// Steps may start.
    Running,
    /// A step failed; nothing new starts, running steps end.
    Failing,
    /// Cancellation is durable; running steps are being aborted.
    Cancelling,
    /// Ended well.
    Completed,
    /// Ended badly.
    Failed,
    /// Ended by request.
    Cancelled,
}

impl Phase {
    /// The phase in words, for messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Failing => "failing",
            Self::Cancelling => "cancelling",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}
