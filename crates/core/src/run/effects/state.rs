//! What has become of a call's effect. The state follows from the call's step, so it is never stored, and a run of any
//! release has it.

use super::guard::{Earlier, Safeguard};
use crate::ids::{Attempt, StepIndex};
use crate::plan::Step;
use crate::run::{Run, StepState, StepStatus};
use crate::tool::{ErrorKind, ToolError};

/// What has become of a call.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EffectState {
    /// It has had no attempt, or a retry of the run has let it start over.
    NotBegun,
    /// An attempt runs, or another one is to follow.
    Running,
    /// It has had its effect.
    Done,
    /// It has ended without an effect.
    NotDone,
    /// Nobody knows whether it has had its effect.
    InDoubt(Doubted),
    /// An undo has taken back whatever effect it had.
    Undone,
}

/// How a call has come to be in doubt. That decides only in which of the older lists it appears, and which of the older
/// guards it has.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Doubted {
    /// It stays open until it is settled, because it has `reconcile` or its store was rewound (`calls_in_doubt`).
    Open,
    /// It has ended without an answer (`unknown_outcomes`).
    Unanswered,
    /// It has ended with an error that does not rule out an effect (`possible_effects`).
    Raised,
    /// It was settled as not done, and has then reported a success (`late_results`).
    Contradicted,
}

impl EffectState {
    /// Whether the call has had its effect or may have it, and was not undone.
    pub fn stands(self) -> bool {
        match self {
            Self::Running | Self::Done | Self::InDoubt(_) => true,
            Self::NotBegun | Self::NotDone | Self::Undone => false,
        }
    }

    /// Whether nobody knows what has become of the call.
    pub fn is_in_doubt(self) -> bool {
        matches!(self, Self::InDoubt(_))
    }
}

impl Run {
    /// What has become of a call or an undo. A step that is no call, such as a wait or a group, has no effect of its
    /// own, and so never begins. Nor does a call that has joined another.
    #[doc(hidden)]
    pub fn effect_state(&self, step: StepIndex) -> EffectState {
        let is_call =
            self.definition(step).is_some_and(Step::is_call) && self.joined_call(step).is_none();
        let Some(state) = self.step(step).filter(|_| is_call) else {
            return EffectState::NotBegun;
        };
        if state.is_in_doubt() {
            return EffectState::InDoubt(Doubted::Open);
        } else if self.is_undone(step) {
            return EffectState::Undone;
        } else if self.is_contradicted(step) {
            return EffectState::InDoubt(Doubted::Contradicted);
        }
        let before_retry = self.facts.undos.earlier.get(&step);
        match state.status {
            StepStatus::Completed if self.undone_with(step).is_some() => EffectState::Undone,
            StepStatus::Completed => EffectState::Done,
            // A retry has reopened a completed call. Its effect stands, whatever becomes of its step without an attempt.
            _ if before_retry.is_some_and(|it| it.attempt == state.attempt) => EffectState::Done,
            StepStatus::Skipped => EffectState::NotBegun,
            StepStatus::Failed | StepStatus::Cancelled => self.state_without_result(step, state),
            StepStatus::Running => EffectState::Running,
            StepStatus::Pending | StepStatus::Waiting => match state.input {
                Some(_) if self.gets_no_further_attempt(step) => {
                    self.state_without_result(step, state)
                }
                Some(_) => EffectState::Running,
                None => EffectState::NotBegun,
            },
        }
    }

    /// The state of a call that has failed, was cancelled, or will not be tried again.
    fn state_without_result(&self, step: StepIndex, state: &StepState) -> EffectState {
        let hides_effect =
            |error: &ToolError| error.kind == ErrorKind::Transient && !error.had_no_effect();
        if let Some(settlement) = self.late_settlement(step) {
            match settlement.how.had_effect() {
                true if self.undone_with(step).is_some() => EffectState::Undone,
                true => EffectState::Done,
                false => EffectState::NotDone,
            }
        } else if state.is_unanswered {
            EffectState::InDoubt(Doubted::Unanswered)
        } else if state.error.as_ref().is_some_and(hides_effect) && self.settlement(step).is_none()
        {
            EffectState::InDoubt(Doubted::Raised)
        } else if state.attempt == Attempt(0) && state.input.is_none() {
            EffectState::NotBegun
        } else {
            EffectState::NotDone
        }
    }

    /// The step whose undo has taken a call back: the call itself, or one in which it was made.
    pub(in crate::run) fn undone_with(&self, call: StepIndex) -> Option<StepIndex> {
        let undone = &self.facts.undos.undone;
        if undone.is_empty() {
            return None;
        }
        self.outward_steps(call)
            .flat_map(|step| self.callers(step).chain([step]))
            .find(|step| undone.contains(step))
    }

    /// What keeps a call from having its effect twice.
    #[doc(hidden)]
    pub fn safeguard(&self, step: StepIndex) -> Safeguard {
        // A call that fails with `outcome_unknown` says itself that it must not simply be repeated.
        let error = self.step(step).and_then(|state| state.error.as_ref());
        let forbids_repeat = error.is_some_and(|error| error.kind == ErrorKind::OutcomeUnknown);
        if self.reconcile(step).is_some() {
            Safeguard::Reconcile
        } else if self.is_call_at_most_once(step) {
            Safeguard::AtMostOnce
        } else if forbids_repeat {
            Safeguard::OwnError
        } else if self.has_read_reference(step) {
            Safeguard::Reference
        } else {
            Safeguard::None
        }
    }

    /// A call as [`may_begin`](super::may_begin) has to know it.
    #[doc(hidden)]
    pub fn as_earlier(&self, step: StepIndex) -> Earlier {
        Earlier {
            state: self.effect_state(step),
            safeguard: self.safeguard(step),
        }
    }
}
