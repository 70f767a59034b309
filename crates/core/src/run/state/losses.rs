//! The attempts that were lost with their workers, and the [suspects](crate::quarantine::suspects) that follow from them. All of it
//! is folded from `step_attempt_lost` and `step_taken`, so a run's next owner knows the same suspects.

use super::workflows::Stage;
use crate::ids::StepIndex;
use crate::limits::{Limits, WORKER_LOSSES};
use crate::quarantine::suspects::Suspicion;
use crate::run::{Run, StepState};

/// A step's latest series of losses with its workers. The series is over once the step's `losses` are 0 again.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::run) struct WorkerLosses {
    suspicion: Suspicion,
    /// Whether the last loss counted against the step.
    was_counted: bool,
}

impl StepState {
    /// Whether the step is poisoned if its worker is lost now. A limit above [`WORKER_LOSSES`] also raises that number.
    pub(in crate::run) fn is_poisoned_by_worker(&self, counts: bool, limits: &Limits) -> bool {
        counts && self.lost_attempts + 1 >= limits.lost_attempts
            || self.losses + 1 >= limits.lost_attempts.max(WORKER_LOSSES)
    }
}

impl Run {
    /// Folds the loss of a step's attempt into its counts. `suspected` says that the loss counts against the step.
    pub(in crate::run) fn count_loss(&mut self, step: StepIndex, suspected: bool) {
        let Some(state) = self.step(step) else { return };
        let was_in_worker = state.lease.is_some() || self.executor(step).is_inline();
        let (counted, lease) = (state.lost_attempts, state.lease.as_ref());
        let suspicion = Suspicion {
            losses: self.own_suspicion(step).map_or(0, |it| it.losses) + 1,
            taken_at: lease.map_or(state.attempted_at, |lease| lease.taken_at),
        };
        // A worker that dies at once leaves no lease. A crash of the node that is blamed on nobody makes no suspect.
        if was_in_worker || suspected {
            let losses = WorkerLosses {
                suspicion,
                was_counted: suspected,
            };
            self.facts.calls.worker_losses.insert(step, losses);
        } else if state.losses == 0 {
            self.facts.calls.worker_losses.remove(&step);
        }
        self.change(step, |state| {
            state.lose(suspected);
            // Dying beside other suspects proves nothing, so it does not clear the step either.
            if was_in_worker && !suspected {
                state.lost_attempts = counted;
            }
        });
    }

    /// Whether a loss that a local call shares with its function counts against it. It is true for all other steps.
    pub(in crate::run) fn shares_blame(&self, step: StepIndex) -> bool {
        let record = self.record_around(step);
        let code = record.and_then(|record| record.code);
        let code = code.filter(|_| self.executor(step).is_inline());
        let losses = code.and_then(|code| self.facts.calls.worker_losses.get(&code));
        losses.is_none_or(|losses| losses.was_counted)
    }

    fn own_suspicion(&self, step: StepIndex) -> Option<Suspicion> {
        let losses = self.facts.calls.worker_losses.get(&step)?;
        (self.step(step)?.losses > 0).then_some(losses.suspicion)
    }

    /// Why the task of this step is a suspect; `None` if it is not. A function also answers for the local calls that it
    /// has to repeat, even if its other calls get further.
    #[doc(hidden)]
    pub fn suspicion(&self, step: StepIndex) -> Option<Suspicion> {
        let own = self.own_suspicion(step);
        if self.facts.calls.worker_losses.is_empty() || !self.executor(step).sends_entries() {
            return own;
        }
        let is_repeated_by_it = |call: &&StepIndex| {
            let stage = self.call_state(**call).map(|state| state.stage);
            matches!(stage, Some(Stage::Ready | Stage::Open))
                && self.executor(**call).is_inline()
                && self.parent_of(**call) == self.parent_of(step)
        };
        let calls = self.facts.calls.worker_losses.keys();
        let calls = calls.filter(is_repeated_by_it);
        let all = calls
            .filter_map(|call| self.own_suspicion(*call))
            .chain(own);
        all.reduce(|one, other| Suspicion {
            losses: one.losses.max(other.losses),
            taken_at: one.taken_at.max(other.taken_at),
        })
    }

    /// Whether the loss of the step's running attempt could poison it.
    #[doc(hidden)]
    pub fn is_last_chance(&self, step: StepIndex, limits: &Limits) -> bool {
        (self.step(step)).is_some_and(|state| state.is_poisoned_by_worker(true, limits))
    }

    /// Whether a function only waits for work outside of its worker: it has an open call there, and each local call
    /// that could be running has made such a call. A request to a model is not one, since its body goes on with the
    /// response without telling the node.
    #[doc(hidden)]
    pub fn only_waits(&self, code: StepIndex) -> bool {
        let Some(record) = self.record_around(code) else {
            return false;
        };
        if !record.running.is_empty() && record.parents.is_empty() {
            return false;
        }
        let is_outside = |step: StepIndex, stage| match stage {
            Stage::Open => !self.executor(step).starts_on_request(),
            Stage::Asking | Stage::Blocked => true,
            Stage::Ready | Stage::Dormant | Stage::Ended => false,
        };
        let calls = record.calls.iter();
        let outside = calls.filter(|(step, call)| is_outside(**step, call.stage));
        let outside = Vec::from_iter(outside.map(|(step, _)| *step));
        let callers = outside.iter().flat_map(|step| self.callers(*step));
        let callers = std::collections::BTreeSet::from_iter(callers);
        let waits = |step: StepIndex| record.running.contains(&step) && callers.contains(&step);
        !outside.is_empty() && self.unended_locals(code).all(waits)
    }
}
