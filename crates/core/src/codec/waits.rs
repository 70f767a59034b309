//! Maps the reasons for which a step waits onto the fixed set of wait kinds that every release can read in journals, in
//! stores and in the API.
//!
//! **A call in doubt** has no [`WaitKind`] of its own, and appears as `retry`. Its step is shown with that kind. Stores
//! count, and notifications carry, the question about its outcome under that kind too. A real wait for a retry is never
//! counted or announced, so the two cannot be confused there.
//!
//! **The event `step_waiting`** has four meanings. It does not say which one, but its step does:
//!
//! | step | `kind` | `text` | meaning |
//! |---|---|---|---|
//! | any but a `wait` for a signal or a person | `approval`, `budget` | | [`WaitingFor::Release`] |
//! | a running call | any other | the name of the tool | [`WaitingFor::ToolQueue`] |
//! | a call | any other | none | [`WaitingFor::Worker`] |
//! | any other | | | [`WaitingFor::PlannedWait`] |

use crate::event::WaitKind;
use crate::ids::StepIndex;
use crate::run::{Run, StepStatus, WaitingFor};

impl WaitKind {
    /// The kind under which a call in doubt, and the question about its outcome, are shown and stored.
    pub(crate) const IN_DOUBT: Self = Self::Retry;
}

/// The step of a `step_waiting` event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waiter {
    RunningCall,
    /// A call of which no attempt runs.
    IdleCall,
    /// A `wait` for a signal or a person.
    Question,
    Other,
}

impl Waiter {
    fn of(run: &Run, step: StepIndex) -> Self {
        let status = run.step(step).map(|state| state.status);
        match run.definition(step) {
            Some(step) if step.is_call() && status == Some(StepStatus::Running) => {
                Self::RunningCall
            }
            Some(step) if step.is_call() => Self::IdleCall,
            Some(step) if step.answers_to().is_some() => Self::Question,
            Some(_) | None => Self::Other,
        }
    }

    fn waits_for(self, kind: WaitKind, has_text: bool) -> WaitingFor {
        let is_hold = matches!(kind, WaitKind::Approval | WaitKind::Budget);
        match self {
            Self::Question => WaitingFor::PlannedWait,
            Self::RunningCall | Self::IdleCall | Self::Other if is_hold => WaitingFor::Release,
            Self::RunningCall if has_text => WaitingFor::ToolQueue,
            Self::RunningCall | Self::IdleCall => WaitingFor::Worker,
            Self::Other => WaitingFor::PlannedWait,
        }
    }
}

impl Run {
    /// The meaning of a `step_waiting` event that is not applied yet.
    pub(crate) fn waiting_for(
        &self,
        step: StepIndex,
        kind: WaitKind,
        has_text: bool,
    ) -> WaitingFor {
        Waiter::of(self, step).waits_for(kind, has_text)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::run::OpenWaits;

    #[test]
    fn a_doubt_is_stored_as_a_wait_for_a_retry() {
        assert_eq!(json!(WaitKind::IN_DOUBT), "retry");
        assert_eq!(json!(OpenWaits::OUTCOME), "retry");
        assert_eq!(json!(crate::notify::OUTCOME_KIND), "retry");
    }

    #[test]
    fn the_step_tells_what_step_waiting_means() {
        use Waiter::{IdleCall, Other, Question, RunningCall};
        use WaitingFor::{PlannedWait, Release, ToolQueue, Worker};

        for (waiter, kind, text, meaning) in [
            (IdleCall, "approval", Some("Pay?"), Release),
            (RunningCall, "approval", Some("Pay?"), Release),
            (Other, "budget", None, Release),
            (RunningCall, "rate", Some("http"), ToolQueue),
            (RunningCall, "rate", None, Worker),
            (RunningCall, "no_worker", None, Worker),
            (Question, "approval", Some("Go on?"), PlannedWait),
            (Other, "time", None, PlannedWait),
        ] {
            let found = waiter.waits_for(kind.parse().unwrap(), text.is_some());
            assert_eq!(found, meaning, "{waiter:?} {kind}");
        }
    }
}
