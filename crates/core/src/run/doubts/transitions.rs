//! The transition table of a call in doubt (one whose effect is unknown): which event may follow in which stage of the
//! step. The check of a journal refuses all others. A *look-up* is one execution of the call's `reconcile` function,
//! and the doubt is *settled* when the call's outcome is decided.

use crate::ids::StepIndex;
use crate::run::{Run, StepStatus};

/// Where a step stands, as far as doubts are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// No attempt is running or in doubt.
    Idle,
    /// An attempt is running.
    Running,
    /// An attempt is in doubt. Look-ups and the question to a person can overlap, so they are no stages of their own.
    InDoubt,
}

/// The type of an event about doubts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) enum DoubtEvent {
    ReconcileSet,
    CallInDoubt,
    LookUpRequested,
    LookUpStarted,
    LookUpEnded,
    OutcomeAsked,
    /// A result is assumed, or refused by its check.
    Assumption,
    CallSettled,
    ChildReconciles,
    ChildInDoubt,
}

impl Stage {
    fn of(run: &Run, step: StepIndex) -> Option<Self> {
        let status = run.status_of(step)?;
        Some(if run.doubt(step).is_some() {
            Self::InDoubt
        } else if status == StepStatus::Running {
            Self::Running
        } else {
            Self::Idle
        })
    }

    /// The stage after an event; `None` if the event cannot happen in this stage.
    fn after(self, event: DoubtEvent) -> Option<Self> {
        use DoubtEvent::{
            Assumption, CallInDoubt, CallSettled, ChildInDoubt, ChildReconciles, LookUpEnded,
            LookUpRequested, LookUpStarted, OutcomeAsked, ReconcileSet,
        };
        use Stage::{Idle, InDoubt, Running};

        match (self, event) {
            // These only tell the run something about the step.
            (Idle | Running | InDoubt, ReconcileSet | ChildReconciles | ChildInDoubt) => Some(self),

            (Running, CallInDoubt) => Some(InDoubt),
            (Idle | InDoubt, CallInDoubt) => None,

            (
                InDoubt,
                LookUpRequested | LookUpStarted | LookUpEnded | OutcomeAsked | Assumption,
            ) => Some(InDoubt),
            // The step becomes idle with the ordinary event that ends its attempt, which follows in the same decision.
            (InDoubt, CallSettled) => Some(InDoubt),
            (
                Idle | Running,
                LookUpRequested | LookUpStarted | LookUpEnded | OutcomeAsked | Assumption
                | CallSettled,
            ) => None,
        }
    }
}

/// Whether an event may follow. Each of them is about a step that exists.
pub(in crate::run) fn allows(run: &Run, step: Option<StepIndex>, event: DoubtEvent) -> bool {
    let stage = step.and_then(|step| Stage::of(run, step));
    stage.and_then(|stage| stage.after(event)).is_some()
}

#[cfg(test)]
mod tests {
    use super::Stage::{Idle, InDoubt, Running};
    use super::*;
    use crate::ids::RunId;

    /// Checks where an event leads from an idle step, a running one, and one in doubt.
    #[track_caller]
    fn leads_to(event: DoubtEvent, expected: [Option<Stage>; 3]) {
        let found = [Idle, Running, InDoubt].map(|stage| stage.after(event));
        assert_eq!(found, expected, "{event:?}");
    }

    #[test]
    fn only_a_running_call_comes_into_doubt_and_only_a_doubt_is_settled() {
        let always = [Some(Idle), Some(Running), Some(InDoubt)];
        let only_in_doubt = [None, None, Some(InDoubt)];
        leads_to(DoubtEvent::ReconcileSet, always);
        leads_to(DoubtEvent::ChildReconciles, always);
        leads_to(DoubtEvent::ChildInDoubt, always);
        leads_to(DoubtEvent::CallInDoubt, [None, Some(InDoubt), None]);
        leads_to(DoubtEvent::LookUpRequested, only_in_doubt);
        leads_to(DoubtEvent::LookUpStarted, only_in_doubt);
        leads_to(DoubtEvent::LookUpEnded, only_in_doubt);
        leads_to(DoubtEvent::OutcomeAsked, only_in_doubt);
        leads_to(DoubtEvent::Assumption, only_in_doubt);
        leads_to(DoubtEvent::CallSettled, only_in_doubt);
    }

    #[test]
    fn an_event_needs_a_step_that_exists() {
        let run = Run::empty(RunId::from_bytes([1; 16]));
        assert!(!allows(&run, None, DoubtEvent::ReconcileSet));
        assert!(!allows(&run, Some(StepIndex(0)), DoubtEvent::ReconcileSet));
    }
}
