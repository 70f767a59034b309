//! Recovers a run that was loaded from the store after a crash. Its events say that some attempts are running, but
//! those that executed on the node died with it. They are recorded as lost, and then either repeated or, if they are
//! at most once, failed with an unknown outcome. Effects that lived only in memory, such as the run's timer, are asked
//! for again.
//!
//! ```text
//!   Recovered ──> events:  attempts that were running are lost, at-most-once ones for good
//!             └─> effects: `resume`: the request for its plan, its timer, or the end of its actor
//! ```
//!
//! A step may itself be what crashes the node, and repeating it forever would take all other runs down each time. So
//! such a step eventually fails its run as *poisoned*. But most lost steps only ran beside the cause. A loss is
//! therefore *blamed* on a step only if its run was the one possible cause of the crash, which the parameter `alone`
//! says. [`crate::quarantine`] arranges that, by restarting suspected runs one after another.
//!
//! A step has two counters for this. `losses` counts all attempts that it lost in a row, and decides whether its run
//! goes into quarantine. `lost_attempts` counts only the blamed ones, and poisons the run when it reaches
//! `limits.lost_attempts`.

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
        // With this many blamed losses, the next one poisons the run.
        let one_short_of_poison = limits.lost_attempts.saturating_sub(1).max(1);
        let suspects = self.interrupted_calls().map(|(_, state)| {
            let was_running = state.is_running_here();
            // The crash that has just happened is not recorded yet, so work out what `lost_attempts` is about to
            // become. A loss that is not blamed on the step resets it. A call that was still waiting to be repeated
            // took no part in this crash, and keeps its count.
            let blamed_losses = match (was_running, alone) {
                (true, true) => state.lost_attempts + 1,
                (true, false) => 0,
                (false, _) => state.lost_attempts,
            };
            Suspect {
                // An accused run restarts last, so that the node first shows that it survives all the others.
                is_accused: blamed_losses >= one_short_of_poison,
                // A likely one restarts before those that took no part in this crash and have no blame.
                is_likely: was_running || blamed_losses > 0,
                attempted_at: state.attempted_at,
                losses: blamed_losses.max(state.losses + u32::from(was_running)),
            }
        });
        // Quarantine only delays the repetition of calls. It is pointless for a run that will not repeat them now,
        // because it is ending, is paused, or is about to fail as poisoned.
        let is_poisoned = alone
            && (self.interrupted_calls())
                .any(|(_, state)| state.is_running_here() && is_poison(state, limits));
        let continues = self.phase == Phase::Running && !self.is_paused() && !is_poisoned;
        // Any crash loses attempts, so only repeated losses are suspicious. The most suspicious call stands for the
        // run.
        let suspects = suspects.filter(|suspect| suspect.losses >= one_short_of_poison);
        suspects.max().filter(|_| continues)
    }

    /// The step and the number of each attempt that a run which was just loaded will start in place of a lost one.
    pub fn repeated_attempts(&self) -> impl Iterator<Item = (StepIndex, Attempt)> {
        let calls = self.interrupted_calls();
        calls.map(|(step, state)| (step, state.attempt.next()))
    }

    /// The calls of a run that was just loaded which it will repeat by itself: those that were running at the crash,
    /// and those that an earlier crash ended and that have not started again.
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

    /// The calls that are executing on the run's own node, and so die with it. Calls that are queued or with a worker
    /// are not among them.
    fn calls_running_here(&self) -> impl Iterator<Item = (StepIndex, &StepState)> {
        self.running_calls()
            .filter(|(_, state)| state.is_running_here())
    }

    /// The effect that asks the planner to turn the run's prompt into a plan; `None` if the run has a plan. The
    /// planner's work ends with the run's actor, so a run that is loaded without a plan has to ask again.
    pub(in crate::run) fn plan_owed(&self) -> Option<Effect> {
        if self.plan.is_some() {
            return None;
        }
        self.prompt().map(|prompt| Effect::MakePlan { prompt })
    }

    /// The effect that sets the run's next timer; `None` if the run waits for no time.
    pub(in crate::run) fn timer_owed(&self) -> Option<Effect> {
        self.wake_at().map(|at| Effect::SetTimer { at })
    }

    /// Decides the command `Recovered`, which says that the run was loaded from the store after its actor or process
    /// died. `alone` says that no other run can have caused that.
    pub(in crate::run) fn recovered(&self, cx: &mut Context<'_>, alone: bool) {
        match self.phase {
            Phase::Running | Phase::Failing => self.lose_running(cx, alone),
            Phase::Cancelling => self.cancel_running(cx),
            Phase::Empty | Phase::Pending | Phase::Completed | Phase::Failed | Phase::Cancelled => {
            }
        }
        cx.decision.effects.extend(resume(self));
    }

    /// Completes a cancellation that the crash interrupted. The run was waiting for its calls to report their abort,
    /// which they no longer will, so they are recorded as cancelled.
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
        let is_at_most_once = |step: StepIndex| self.delivery(step) == Delivery::AtMostOnce;
        // First decide whether the run is poisoned. It is not if it fails anyway, since it then repeats nothing. Only
        // a top-level step is sure to fail the run: a loop or a group may tolerate a failure inside it.
        let fails_run = |(step, definition, _): &(StepIndex, &Step, &StepState)| {
            let is_top_level = self.facts.graph.part_of(*step) == PartIndex(0);
            is_top_level && is_at_most_once(*step) && definition.on_error == OnError::Fail
        };
        let fails_anyway = self.phase == Phase::Failing || lost.iter().any(fails_run);
        let is_poisonous = |(step, _, state): &&(StepIndex, &Step, &StepState)| {
            let may_repeat = !is_at_most_once(*step)
                && self.executor(*step).repeats_by_itself()
                && !self.part_of(*step).is_stopped;
            may_repeat && alone && is_poison(state, cx.limits)
        };
        let poison = lost.iter().find(is_poisonous).filter(|_| !fails_anyway);
        if poison.is_none() {
            // Calls that were only queued for a tool start again. This comes first, because a failure below may stop
            // the group or the loop item that they are in.
            self.requeue(cx);
        }
        // This event alone makes a step ready for its next attempt. The steps that must not have one are failed next.
        for (step, _, state) in &lost {
            cx.note(Event::StepAttemptLost { suspected: alone }.of(*step, state.attempt));
        }
        // An at-most-once call may have had its effect before the crash.
        let mut ended = Vec::new();
        for (step, _, state) in lost.iter().filter(|lost| is_at_most_once(lost.0)) {
            cx.note(unknown(*step, state.attempt, CRASHED));
            ended.push(*step);
        }
        // A workflow's proxied request to a model is made again only when its function repeats the request.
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
        // A poisoned run ends in this same decision, so cancel every step that has not been ended above.
        let error = self.poison(cx, *poison, state);
        ended.push(*poison);
        self.cancel_active(cx, |step| !ended.contains(&step));
        cx.note(Event::run_failed(FailureReason::Poisoned, error));
    }
}
