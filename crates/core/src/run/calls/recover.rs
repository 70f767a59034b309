//! Recovers a run that was loaded from the store after a crash: records the attempts that were running as lost, and
//! repeats the effects that the run still needs (that are *owed* to it), such as its timer.
//!
//! A step that crashes its process again and again *poisons* its run, which then fails. Steps that only ran beside it
//! are not to blame. So a lost attempt counts only if its run was the one possible cause (`alone`);
//! [`crate::quarantine`] arranges that.
//!
//! ```text
//!   Recovered ──> events:  attempts that were running are lost, at-most-once ones for good
//!             └─> effects: `resume`: the plan it waits for, its timer, or the end of its actor
//! ```

use crate::event::{Event, FailureReason};
use crate::ids::{Attempt, PartIndex, StepIndex};
use crate::limits::Limits;
use crate::plan::{Delivery, OnError, Step};
use crate::quarantine::Suspect;
use crate::run::machine::context::Context;
use crate::run::machine::report::{CRASHED, cancelled, is_poison, unanswered, unknown};
use crate::run::{Effect, Phase, Run, StepState};

/// The effects that a run needs after it was loaded from the store: the request for its plan, its timer, or the end of
/// its actor. [`Input::Recovered`](crate::run::Input::Recovered) adds them to a turn, which drops any that its other
/// inputs make unnecessary. Only that input handles the attempts that were running.
pub fn resume(run: &Run) -> Vec<Effect> {
    let owed = match run.phase {
        Phase::Empty => None,
        Phase::Pending => {
            return run
                .plan_owed()
                .into_iter()
                .chain(run.timer_owed())
                .collect();
        }
        Phase::Running | Phase::Failing | Phase::Cancelling => run.timer_owed(),
        Phase::Completed | Phase::Failed | Phase::Cancelled => Some(Effect::Close),
    };
    owed.into_iter().collect()
}

impl Run {
    /// Why a run that was just loaded is suspected of causing crashes, and must wait in quarantine; `None` if it may
    /// continue. Call this before [`Input::Recovered`](crate::run::Input::Recovered), with the same `alone`.
    pub fn suspect(&self, alone: bool, limits: &Limits) -> Option<Suspect> {
        let last_chance = limits.lost_attempts.saturating_sub(1).max(1);
        let suspects = self.interrupted_calls().map(|(_, state)| {
            let was_running = state.is_running_here();
            let blamed = match (was_running, alone) {
                (true, true) => state.lost_attempts + 1,
                (true, false) => 0,
                (false, _) => state.lost_attempts,
            };
            Suspect {
                is_accused: blamed >= last_chance,
                is_likely: was_running || blamed > 0,
                attempted_at: state.attempted_at,
                losses: blamed.max(state.losses + u32::from(was_running)),
            }
        });
        let is_poisoned = alone
            && (self.interrupted_calls())
                .any(|(_, state)| state.is_running_here() && is_poison(state, limits));
        let continues = self.phase == Phase::Running && !self.is_paused() && !is_poisoned;
        let suspects = suspects.filter(|suspect| suspect.losses >= last_chance);
        suspects.max().filter(|_| continues)
    }

    /// The attempts with which a run that was just loaded repeats its lost ones.
    pub fn repeated_attempts(&self) -> impl Iterator<Item = (StepIndex, Attempt)> {
        let calls = self.interrupted_calls();
        calls.map(|(step, state)| (step, state.attempt.next()))
    }

    /// The calls of a run that was just loaded which a crash has ended, and which may be repeated.
    fn interrupted_calls(&self) -> impl Iterator<Item = (StepIndex, &StepState)> {
        let running = self.calls_running_here();
        let waiting = self.facts.agenda.ready.iter();
        let waiting = waiting.filter_map(|step| Some((*step, self.step(*step)?)));
        let calls = running.chain(waiting.filter(|(_, state)| state.is_lost()));
        calls.filter(|(step, _)| {
            self.delivery(*step) == Delivery::AtLeastOnce
                && self.executor(*step).repeats_by_itself()
        })
    }

    /// The calls that have begun on the run's node, and so end with it.
    fn calls_running_here(&self) -> impl Iterator<Item = (StepIndex, &StepState)> {
        self.running_calls()
            .filter(|(_, state)| state.is_running_here())
    }

    /// The question to the planner that an open run without a plan is waiting for.
    pub(in crate::run) fn plan_owed(&self) -> Option<Effect> {
        if self.plan.is_some() {
            return None;
        }
        self.prompt().map(|prompt| Effect::MakePlan { prompt })
    }

    /// The timer that wakes the run, when it waits for one.
    pub(in crate::run) fn timer_owed(&self) -> Option<Effect> {
        self.wake_at().map(|at| Effect::SetTimer { at })
    }

    /// The run was loaded from the store after its actor or process died.
    pub(in crate::run) fn recovered(&self, cx: &mut Context<'_>, alone: bool) {
        match self.phase {
            Phase::Running | Phase::Failing => self.lose_running(cx, alone),
            Phase::Cancelling => self.cancel_running(cx),
            Phase::Empty | Phase::Pending | Phase::Completed | Phase::Failed | Phase::Cancelled => {
            }
        }
        cx.decision.effects.extend(resume(self));
    }

    /// In the middle of a cancellation what was running is cancelled with it.
    fn cancel_running(&self, cx: &mut Context<'_>) {
        for (step, state) in self.running_calls() {
            cx.note(cancelled(step, state.attempt));
        }
    }

    /// Records the running attempts as lost, since they ended with the run's actor or process. Attempts that continue
    /// outside the node, and calls that had not begun, are not lost.
    fn lose_running(&self, cx: &mut Context<'_>, alone: bool) {
        let lost: Vec<(StepIndex, &Step, &StepState)> = self
            .calls_running_here()
            .filter_map(|(step, state)| Some((step, self.definition(step)?, state)))
            .collect();
        let once = |step: StepIndex| self.delivery(step) == Delivery::AtMostOnce;
        // Inside of a loop or group such a failure may be one that the plan allows for.
        let fails_run = |(step, definition, _): &(StepIndex, &Step, &StepState)| {
            let is_own = self.facts.graph.part_of(*step) == PartIndex(0);
            is_own && once(*step) && definition.on_error == OnError::Fail
        };
        let failing = self.phase == Phase::Failing || lost.iter().any(fails_run);
        let is_poisonous = |(step, _, state): &&(StepIndex, &Step, &StepState)| {
            let may_repeat = !once(*step)
                && self.executor(*step).repeats_by_itself()
                && !self.part_of(*step).is_stopped;
            may_repeat && alone && is_poison(state, cx.limits)
        };
        let poison = lost.iter().find(is_poisonous).filter(|_| !failing);
        if poison.is_none() {
            // Requeue first, before a lost attempt can stop the part that the queued calls are in.
            self.requeue(cx);
        }
        for (step, _, state) in &lost {
            cx.note(Event::StepAttemptLost { suspected: alone }.of(*step, state.attempt));
        }
        let mut ended = Vec::new();
        for (step, _, state) in lost.iter().filter(|lost| once(lost.0)) {
            cx.note(unknown(*step, state.attempt, CRASHED));
            ended.push(*step);
        }
        for (step, ..) in lost
            .iter()
            .filter(|lost| !self.executor(lost.0).repeats_by_itself())
        {
            cx.note(self.failure(*step, unanswered()));
            ended.push(*step);
        }
        let Some((poison, _, state)) = poison else {
            return;
        };
        let error = self.poison(cx, *poison, state);
        ended.push(*poison);
        self.cancel_active(cx, |step| !ended.contains(&step));
        cx.note(Event::run_failed(FailureReason::Poisoned, error));
    }
}
