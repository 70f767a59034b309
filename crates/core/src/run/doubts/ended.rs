//! Calls that have *ended* in doubt: those without `reconcile`, and those that a cancel or a timeout has cut off.
//!
//! The step of such a call is over, and its caller has got an error or is gone. A person can still say what has become
//! of it. That changes its [`EffectState`], and so the lists and the guards, but never the step or a replay. The answer
//! becomes a [record](super::records), because the run may have ended too.

use std::collections::BTreeSet;

use super::answer::{Choice, check_size, read_answer};
use super::records::{DoubtRecord, LateSettlement};
use crate::event::Settled;
use crate::expr::depth;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{LATE_OUTPUT_BYTES, Limits};
use crate::plan::Step;
use crate::run::{Doubted, EffectState, Rejected, Run, Safeguard, Signal, SignalTo, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// Whether it matters to a person what has become of this call. That holds for an undo even if it is safe to repeat,
    /// since the run does not know whether the effect that it was to take back still stands.
    fn can_end_in_doubt(&self, step: StepIndex) -> bool {
        let is_undo = self.facts.graph.undone_by(step).is_some()
            && !self.definition(step).is_some_and(Step::is_pure);
        // A fork that has copied a failure has not made the call.
        (is_undo || self.safeguard(step) >= Safeguard::AtMostOnce)
            && self.mode().has_effects()
            && !self.is_kept(step)
    }

    /// Whether the step is a call or an undo that has ended in doubt, and is not settled.
    #[doc(hidden)]
    pub fn has_ended_in_doubt(&self, step: StepIndex) -> bool {
        self.has_no_result(step)
            && self.effect_state(step).is_in_doubt()
            && self.can_end_in_doubt(step)
    }

    fn has_no_result(&self, step: StepIndex) -> bool {
        let status = self.status_of(step);
        matches!(status, Some(StepStatus::Failed | StepStatus::Cancelled))
    }

    /// All steps for which [`Self::has_ended_in_doubt`] holds, in their order.
    #[doc(hidden)]
    pub fn ended_doubts(&self) -> BTreeSet<StepIndex> {
        let calls = &self.facts.calls;
        let steps = (calls.unanswered.iter().chain(calls.doubts.raised.keys())).copied();
        (steps.chain(self.contradicted_calls()))
            .filter(|step| self.has_ended_in_doubt(*step))
            .collect()
    }

    /// Every call in doubt, in their order. It leaves out those whose answer is being checked, and the ended ones of a run
    /// that a person has marked as checked.
    #[doc(hidden)]
    pub fn all_doubts(&self) -> BTreeSet<StepIndex> {
        let is_checked = self.outcomes_checked().is_some();
        let ended = (!is_checked).then(|| self.ended_doubts());
        let open = self.facts.calls.doubts.open.iter();
        let unanswered = open.filter_map(|(step, doubt)| (!doubt.is_answered()).then_some(*step));
        (unanswered.chain(ended.into_iter().flatten())).collect()
    }

    /// A quick test, which is false only if [`Self::all_doubts`] has none but those that
    /// [`Self::may_have_unknown_calls`] covers. It looks at the individual steps only if the run has ended.
    pub(super) fn may_have_other_doubts(&self) -> bool {
        let doubts = &*self.facts.calls.doubts;
        !doubts.open.is_empty()
            || match self.status().is_ended() {
                true => !self.ended_doubts().is_empty(),
                false => !doubts.raised.is_empty(),
            }
    }

    /// False only if the store has no records beside this run.
    #[doc(hidden)]
    pub fn may_have_doubt_records(&self) -> bool {
        let (unanswered, doubts) = (&self.facts.calls.unanswered, &*self.facts.calls.doubts);
        !(doubts.raised.is_empty()
            && doubts.without_effect.is_empty()
            && doubts.aftermaths.is_empty())
            || unanswered.iter().any(|step| self.can_end_in_doubt(*step))
    }

    /// The calls that have no result although they were settled as done, and that no undo has taken back.
    pub(in crate::run) fn calls_settled_as_done(&self) -> impl Iterator<Item = StepIndex> {
        let settled = BTreeSet::from_iter(self.late_settlements().keys().map(|(step, _)| *step));
        settled.into_iter().filter(|step| {
            self.is_settled_as_done(*step) && self.facts.graph.undone_by(*step).is_none()
        })
    }

    /// Whether a call or an undo has no result although it was settled as done, and stands.
    pub(in crate::run) fn is_settled_as_done(&self, step: StepIndex) -> bool {
        self.settled_output(step).is_some()
            && self.has_no_result(step)
            && self.effect_state(step) == EffectState::Done
    }

    /// The calls that a retry completes instead of making them again, each with the output that it was settled with.
    pub(in crate::run) fn settled_for_retry(&self) -> Vec<(StepIndex, Json)> {
        let mut calls = Vec::from_iter(self.calls_settled_as_done());
        if !calls.is_empty() {
            let starting_over = self.starting_over();
            calls.retain(|step| starting_over.binary_search(step).is_ok());
        }
        let with_output = |step| Some((step, self.settled_output(step)?.clone()));
        calls.into_iter().filter_map(with_output).collect()
    }

    /// The call that a signal names, if it has ended in doubt, whether or not it was settled since.
    #[doc(hidden)]
    pub fn ended_call_of(&self, signal: &Signal) -> Option<StepIndex> {
        let (SignalTo::Step(address) | SignalTo::Question(address, _)) = &signal.to else {
            return None;
        };
        let step = self.find(address.as_str())?;
        let is_settled = self.status_of(step)?.is_ended() && self.late_settlement(step).is_some();
        (is_settled || self.has_ended_in_doubt(step)).then_some(step)
    }

    /// Decides a person's answer about the call that [`Self::ended_call_of`] has found. Returns the record to store, or
    /// `None` if the same answer has settled the call already.
    ///
    /// # Errors
    /// When the sender may not answer, or the answer is malformed, outdated, too large or contradicts an earlier one.
    #[doc(hidden)]
    pub fn answer_ended_call(
        &self,
        step: StepIndex,
        signal: &Signal,
        now: Timestamp,
        limits: &Limits,
    ) -> Result<Option<DoubtRecord>, Rejected> {
        let answer = read_answer(self, step, signal)?;
        check_size(self, &answer, depth(signal.data.as_str()), limits)?;
        let (name, attempt) = (self.name_of(step), self.last_attempt(step));
        let how = match answer.outcome {
            Choice::Assume => Settled::Assumed,
            Choice::Fail => Settled::Failed,
            Choice::Repeat => return Err(Rejected::UnfitAnswer(cannot_repeat(&name))),
        };
        if let Some(size) = answer.output.as_ref().map(Json::size)
            && size > LATE_OUTPUT_BYTES
        {
            let problem = format!(
                "step {name}: the output has {size} bytes, and that of a call which has ended may have {LATE_OUTPUT_BYTES}; shorten it, or assume it in a retry"
            );
            return Err(Rejected::TooLarge(problem.into()));
        }
        // A retry would go on with this output, and an undo gets it.
        if let Some(problem) =
            (answer.output.as_ref()).and_then(|it| self.misfit_of_result(step, it))
        {
            return Err(Rejected::UnfitAnswer(format!("step {name}: {problem}")));
        }
        if answer.attempt.is_some_and(|named| named != attempt) {
            return Err(Rejected::AsksAgain(name));
        }
        // Only a late success puts a settled call in doubt again, and only `assume` can then end that doubt.
        let is_corrected = how.had_effect() && self.has_ended_in_doubt(step);
        if let Some(earlier) = self.late_settlement(step).filter(|_| !is_corrected) {
            if earlier.output == answer.output {
                return Ok(None);
            }
            let (by, at) = (earlier.by.clone(), earlier.at);
            return Err(Rejected::Answered { step: name, by, at });
        }
        // Somebody who has read the question while the call was open expects the run to go on with the answer.
        let ended_at = self.step(step).and_then(|state| state.completed_at);
        if matches!(signal.to, SignalTo::Question(_, since) if Some(since) < ended_at) {
            return Err(Rejected::AsksAgain(name));
        }
        Ok(Some(DoubtRecord::Settled(LateSettlement {
            step: self.address(step).ok_or(Rejected::NoSuchStep(name))?,
            attempt,
            how,
            output: answer.output,
            by: signal.by.clone(),
            at: now,
            comment: answer.comment,
        })))
    }
}

fn cannot_repeat(name: &str) -> String {
    format!(
        "step {name}: the call has ended, so an answer cannot repeat it; if it had no effect, fail it, and then retry \
         the run or its undos"
    )
}

/// Notes a call that has just failed with an error that may hide an effect, so that it is found without a search.
pub(in crate::run) fn track_failure(run: &mut Run, step: StepIndex) {
    if run.effect_state(step) == EffectState::InDoubt(Doubted::Raised) && run.can_end_in_doubt(step)
    {
        let attempt = run.last_attempt(step);
        run.facts.calls.doubts.raised.insert(step, attempt);
    }
}
