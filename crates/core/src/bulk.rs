//! The actions that a bulk operation can apply to many runs at once. A *held* function is a workflow that stopped for a
//! person's decision, because its code no longer matches its recorded calls.

use serde::{Deserialize, Serialize};

use crate::names::named;

/// What a bulk action does to each run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BulkAction {
    /// Cancels it.
    Cancel,
    /// Retries it.
    Retry,
    /// Pauses it.
    Pause,
    /// Resumes it.
    Resume,
    /// Makes every next attempt due, and runs held functions again.
    TryNow,
    /// Answers its held functions with `keep`: each gets the result of the recorded call.
    Keep,
    /// Answers its held functions with `repeat`: the new call is made as well.
    Repeat,
}

impl BulkAction {
    /// All actions.
    pub const ALL: [Self; 7] = [
        Self::Cancel,
        Self::Retry,
        Self::Pause,
        Self::Resume,
        Self::TryNow,
        Self::Keep,
        Self::Repeat,
    ];

    /// The action as users write it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Retry => "retry",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::TryNow => "try-now",
            Self::Keep => "keep",
            Self::Repeat => "repeat",
        }
    }
}

named!(BulkAction);

/// Bulk actions for calls that may have had an effect. A node that does not know one of these refuses it, and never
/// mistakes it for a [`BulkAction`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum EffectAction {
    /// Retries a run, unless that would repeat such a call.
    GuardedRetry,
    /// Answers the run's questions about unknown outcomes with `repeat`: the calls had no effect, and are made again.
    RepeatCalls,
    /// Answers the run's questions about unknown outcomes with `fail`: the calls had no effect, and fail.
    FailCalls,
    /// Settles the calls of the run that have ended in doubt as not done.
    #[doc(hidden)]
    FailEndedCalls,
}

impl EffectAction {
    /// The action as users write it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::GuardedRetry => "retry",
            Self::RepeatCalls => "repeat",
            Self::FailCalls | Self::FailEndedCalls => "fail",
        }
    }
}
