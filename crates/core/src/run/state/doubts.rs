//! The calls that have `reconcile`, and those of them that are in doubt.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::eras::Era;
use super::rewinds::RunRewind;
use super::step::StepState;
use super::storage::Unused;
use super::wait::StepWait;
use crate::event::{Reconcile, Settled, WaitKind};
use crate::ids::{Attempt, StepIndex};
use crate::retry::RetryPolicy;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;
use crate::tool::ToolError;

/// The wait of a call in doubt. No other step has it, and it is the nearest one that released clients can read.
pub(in crate::run) const IN_DOUBT: StepWait = StepWait::Planned(WaitKind::Retry);

/// An attempt that has ended, and may or may not have had its effect.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Doubt {
    /// The attempt.
    pub attempt: Attempt,
    /// When it ended.
    pub since: Timestamp,
    /// How it ended.
    pub error: ToolError,
    /// How many look-ups have not settled it.
    pub looks: u32,
    /// Why the last of them has not.
    pub problem: Option<Arc<str>>,
    /// Since when a person is asked.
    pub asked_at: Option<Timestamp>,
    /// Whether the attempt stands for those that a rewind of the store may have lost.
    pub is_of_rewind: bool,
    pub(in crate::run) look_up: Option<LookUp>,
}

/// A look-up in progress.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::run) struct LookUp {
    /// What its task has in place of an attempt.
    pub(in crate::run) number: Attempt,
    /// Whether the body of the call was still running when it began.
    pub(in crate::run) is_early: bool,
}

/// A call that has `reconcile`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Reconciling {
    /// `None` if only a rewind has put it in doubt.
    pub(in crate::run) how: Option<Reconcile>,
    /// The policy of a local call, whose form cannot have one.
    pub(in crate::run) retry: Option<RetryPolicy>,
    /// How many look-ups have begun, for all of its attempts.
    pub(in crate::run) look_ups: u32,
    /// The latest attempt in doubt whose body has reported its own end.
    pub(in crate::run) returned: Option<Attempt>,
    pub(in crate::run) settled: Option<Settlement>,
    /// Whether the run lacked its parent's confirmation when the call was last held.
    pub(in crate::run) was_unconfirmed: bool,
}

/// The end of the latest doubt of a call.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Settlement {
    pub(in crate::run) attempt: Attempt,
    pub(in crate::run) how: Settled,
    pub(in crate::run) by: Option<Arc<str>>,
    pub(in crate::run) at: Timestamp,
}

/// What a run knows for reconciling.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Doubts {
    pub(in crate::run) calls: BTreeMap<StepIndex, Reconciling>,
    pub(in crate::run) open: BTreeMap<StepIndex, Doubt>,
    /// The attempts that were settled as having had no effect. A late result may contradict that.
    pub(in crate::run) denied: BTreeSet<(StepIndex, Attempt)>,
    /// The steps whose child runs have begun a call with `reconcile`.
    pub(in crate::run) reconciling_children: BTreeSet<StepIndex>,
    /// The steps whose child runs have ended with a call in doubt, until they start again.
    pub(in crate::run) children: BTreeMap<StepIndex, Attempt>,
    /// How often the reference of a step has changed, or that of the call with this id in this workflow.
    pub(in crate::run) repeats: BTreeMap<(StepIndex, Option<Arc<str>>), u32>,
    pub(in crate::run) rewind: Option<RunRewind>,
    pub(in crate::run) eras: Vec<Era>,
}

impl Unused for Doubts {
    fn unused() -> &'static Self {
        static UNUSED: Doubts = Doubts {
            calls: BTreeMap::new(),
            open: BTreeMap::new(),
            denied: BTreeSet::new(),
            reconciling_children: BTreeSet::new(),
            children: BTreeMap::new(),
            repeats: BTreeMap::new(),
            rewind: None,
            eras: Vec::new(),
        };
        &UNUSED
    }
}

/// Knows which bodies go on in workers after the end of their attempts.
pub trait RunningBodies: fmt::Debug + Send + Sync {
    /// Whether a worker may still be running an ended attempt of this call.
    fn is_running(&self, run: &Run, call: StepIndex) -> bool;
}

impl Attempt {
    /// The number of the look-up that follows so many others. These count down, so that no attempt has one.
    pub(in crate::run) fn of_look_up(earlier: u32) -> Self {
        Self(u32::MAX - earlier)
    }

    /// Whether it numbers a look-up of a call, and not one of its attempts.
    pub fn is_look_up(self) -> bool {
        self.0 > u32::MAX / 2
    }
}

impl StepState {
    pub(in crate::run) fn is_in_doubt(&self) -> bool {
        self.waiting == Some(IN_DOUBT)
    }
}

impl Run {
    /// Who settles the call if it is in doubt; `None` if it has no `reconcile`.
    pub fn reconcile(&self, step: StepIndex) -> Option<Reconcile> {
        self.reconciling(step)?.how
    }

    pub(in crate::run) fn reconciling(&self, step: StepIndex) -> Option<&Reconciling> {
        self.facts.calls.doubts.calls.get(&step)
    }

    /// The calls with `reconcile` that may have had their effect, and the steps whose child runs have begun one.
    pub(in crate::run) fn reconciling_steps(&self) -> impl Iterator<Item = StepIndex> {
        let doubts = &self.facts.calls.doubts;
        let has_begun = |state: &StepState| {
            state.is_unanswered
                || matches!(state.status, StepStatus::Running | StepStatus::Completed)
        };
        let calls = doubts.calls.keys();
        let calls = calls.filter(move |step| self.step(**step).is_some_and(has_begun));
        calls.chain(&doubts.reconciling_children).copied()
    }

    /// Whether an event of this step may be the first that the run's parent has to hear of for that.
    pub fn begins_reconciling(&self, step: StepIndex) -> bool {
        self.facts.calls.doubts.is_used()
            && self.parent().is_some()
            && self.reconciling_steps().next() == Some(step)
    }

    /// The doubt about a call, until it is settled.
    pub fn doubt(&self, step: StepIndex) -> Option<&Doubt> {
        self.facts.calls.doubts.open.get(&step)
    }

    /// The calls that are in doubt, in their order.
    pub fn calls_in_doubt(&self) -> impl Iterator<Item = StepIndex> {
        self.facts.calls.doubts.open.keys().copied()
    }

    /// The calls in doubt about which a person is asked. They are not among [`Run::open_waits`].
    pub fn outcome_questions(&self) -> impl Iterator<Item = StepIndex> {
        let open = self.facts.calls.doubts.open.iter();
        open.filter_map(|(step, doubt)| doubt.asked_at.and(Some(*step)))
    }

    /// The number of the look-up that is in progress for a call.
    pub fn look_up(&self, step: StepIndex) -> Option<Attempt> {
        Some(self.doubt(step)?.look_up?.number)
    }

    /// What has settled the last attempt of a call, if that was in doubt.
    pub fn settlement(&self, step: StepIndex) -> Option<Settled> {
        let settled = self.reconciling(step)?.settled.as_ref()?;
        (settled.attempt == self.last_attempt(step)).then_some(settled.how)
    }

    /// The steps whose child runs have ended with a call in doubt, and have not started again.
    pub fn steps_with_unsettled_child(&self) -> impl Iterator<Item = StepIndex> {
        let children = self.facts.calls.doubts.children.iter();
        children.filter_map(|(step, at)| (self.last_attempt(*step) == *at).then_some(*step))
    }

    /// Whether the run undoes nothing until a person asks for it, since a call was cut off before it was settled.
    pub fn keeps_undos_back(&self) -> bool {
        let doubts = &self.facts.calls.doubts;
        let is_unsettled =
            |step: &StepIndex| doubts.calls.contains_key(step) && self.is_outcome_unknown(*step);
        doubts.is_used()
            && self.facts.undos.work_round.is_none()
            && (self.facts.calls.unanswered.iter().any(is_unsettled)
                || self.steps_with_unsettled_child().next().is_some())
    }

    /// The calls of which an attempt was settled as having had no effect, and has then reported a success.
    pub(in crate::run) fn contradicted_calls(&self) -> BTreeSet<StepIndex> {
        let successes = self.late_results().iter().filter(|it| it.error.is_none());
        let attempts = successes.filter_map(|it| Some((self.find(it.step.as_str())?, it.attempt)));
        let denied = attempts.filter(|attempt| self.facts.calls.doubts.denied.contains(attempt));
        denied.map(|(step, _)| step).collect()
    }

    /// Whether that holds for the last attempt of a call, which a retry would follow with another.
    pub(in crate::run) fn is_contradicted(&self, step: StepIndex) -> bool {
        let mut successes = self.late_results().iter().filter(|it| it.error.is_none());
        self.is_denied(step)
            && successes.any(|it| {
                it.attempt == self.last_attempt(step) && self.find(it.step.as_str()) == Some(step)
            })
    }

    /// Whether the last attempt of a call was settled as having had no effect.
    pub(in crate::run) fn is_denied(&self, step: StepIndex) -> bool {
        self.settlement(step).is_some_and(|how| !how.had_effect())
    }

    /// Gives the next turns what `make` returns, if they may need it.
    pub fn watch_bodies(&mut self, make: impl FnOnce() -> Arc<dyn RunningBodies>) {
        if self.facts.calls.doubts.is_used() || self.live.rewinds.is_some() {
            self.live.bodies.get_or_insert_with(make);
        }
    }

    /// Whether the last attempt of a call with `reconcile` may still have its effect. Only decisions may ask.
    pub(in crate::run) fn is_body_running(&self, step: StepIndex) -> bool {
        let may_go_on = |call: &Reconciling| call.returned != Some(self.last_attempt(step));
        self.reconciling(step).is_some_and(may_go_on)
            && (self.live.bodies.as_ref()).is_some_and(|bodies| bodies.is_running(self, step))
    }
}
