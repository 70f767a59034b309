//! What a run remembers about its calls with `reconcile`, and the queries on it.
//!
//! Such a call has one `ReconciledCall` for its whole life. When one of its attempts ends without showing whether it
//! had its effect, the call also gets a `Doubt`. That lasts until it is *settled*: by a look-up (a run of the
//! `reconcile` function), by a person, or by a late result. A later attempt can have a new doubt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::look_up::{LookUp, LookUpNumber};
use super::pending::PendingAnswer;
use super::records::Aftermaths;
use crate::event::{Reconcile, Settled};
use crate::ids::{Attempt, StepIndex};
use crate::retry::RetryTerms;
use crate::run::Run;
use crate::run::state::children::Identity;
use crate::run::state::storage::Unused;
use crate::time::Timestamp;
use crate::tool::ToolError;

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
    /// How many look-ups ended without settling the doubt.
    pub looks: u32,
    /// Why the last look-up did not settle it.
    pub problem: Option<Arc<str>>,
    /// When a person was asked to decide.
    pub asked_at: Option<Timestamp>,
    /// Whether the attempt stands for those that a rewind of the store may have lost.
    pub is_of_rewind: bool,
    /// Why the last result that a person has assumed was refused.
    pub(in crate::run) refused_result: Option<Arc<str>>,
    /// Whether a person was asked or had answered before a rewind, which may so have lost a repeat of the call.
    pub(in crate::run) may_have_been_repeated: bool,
    /// The look-up that is in progress.
    pub(super) look_up: Option<LookUp>,
    /// Whether the automatic look-ups are over, as they are for a question that an earlier release has asked.
    pub(super) has_stopped_looking: bool,
    /// A person's answer that is being checked.
    pub(super) pending: Option<PendingAnswer>,
}

/// A call that has `reconcile`, or that a rewind has put in doubt. This record outlives each of its doubts.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ReconciledCall {
    /// Whether a look-up or a person settles its doubts; `None` if it has no `reconcile`.
    pub(super) how: Option<Reconcile>,
    /// The retry policy of a local call, which runs in the process of its workflow's function. The step definition of
    /// such a call cannot carry one.
    pub(super) retry: Option<RetryTerms>,
    /// The number that its next look-up gets.
    pub(super) next_look_up: LookUpNumber,
    /// The latest attempt in doubt, if its own code reported the error, and so is known not to be running any more.
    pub(super) returned_attempt: Option<Attempt>,
    /// The end of its latest doubt.
    pub(super) settlement: Option<Settlement>,
    /// In a child run: whether the parent had not yet confirmed that it knows of calls with `reconcile`, when this
    /// call was last kept from starting. A wait for that confirmation is stored like one for a budget, and this flag
    /// tells them apart.
    was_unconfirmed: bool,
}

/// The end of a doubt.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Settlement {
    pub(super) attempt: Attempt,
    pub(super) how: Settled,
    pub(super) by: Option<Arc<str>>,
    pub(super) at: Timestamp,
    /// Why the last look-up before it had settled nothing.
    pub(super) problem: Option<Arc<str>>,
}

/// Everything that a run knows about calls in doubt, its own and those of its children.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Doubts {
    /// The calls that have `reconcile`, or have ever been in doubt.
    pub(super) calls: BTreeMap<StepIndex, ReconciledCall>,
    /// The calls that are in doubt now.
    pub(super) open: BTreeMap<StepIndex, Doubt>,
    /// The calls in doubt whose functions have yet to check an assumed result.
    pub(super) assumed: BTreeSet<StepIndex>,
    /// By workflow and target: the JSON Schemas of the results that functions expect.
    pub(super) result_schemas: BTreeMap<StepIndex, BTreeMap<Arc<str>, Value>>,
    /// The size of the events of look-ups, which do not count for the run's limit.
    pub(super) look_up_bytes: usize,
    /// The attempts that were settled as having had no effect. A late result may contradict that.
    pub(super) without_effect: BTreeSet<(StepIndex, Attempt)>,
    /// The calls that have ever failed with an error that may hide an effect, each with the last attempt that did.
    pub(super) raised: BTreeMap<StepIndex, Attempt>,
    /// What has become known about attempts after they had ended in doubt.
    pub(super) aftermaths: Aftermaths,
    /// The attempts whose look-ups go on after the end of the run.
    pub(super) outliving: BTreeSet<(StepIndex, Attempt)>,
    /// The steps whose child runs have begun a call with `reconcile`.
    pub(super) reconciling_children: BTreeSet<StepIndex>,
    /// The steps whose child runs have ended with a call in doubt, each with its attempt at that time.
    pub(super) children_in_doubt: BTreeMap<StepIndex, Attempt>,
    /// How often each step has got a new reference (the id by which outside services know the call), because it was
    /// undone or a person had it repeated.
    reference_changes: BTreeMap<Identity, u32>,
}

impl Unused for Doubts {
    fn unused() -> &'static Self {
        static UNUSED: Doubts = Doubts {
            calls: BTreeMap::new(),
            open: BTreeMap::new(),
            assumed: BTreeSet::new(),
            result_schemas: BTreeMap::new(),
            look_up_bytes: 0,
            without_effect: BTreeSet::new(),
            raised: BTreeMap::new(),
            aftermaths: BTreeMap::new(),
            outliving: BTreeSet::new(),
            reconciling_children: BTreeSet::new(),
            children_in_doubt: BTreeMap::new(),
            reference_changes: BTreeMap::new(),
        };
        &UNUSED
    }
}

impl Doubts {
    /// The calls that have `reconcile` or have ever been in doubt, in their order.
    pub(in crate::run) fn calls(&self) -> impl Iterator<Item = StepIndex> {
        self.calls.keys().copied()
    }

    /// The retry policy that a local call has brought along with its `reconcile`.
    pub(in crate::run) fn retry_policy(&self, step: StepIndex) -> Option<&RetryTerms> {
        self.calls.get(&step)?.retry.as_ref()
    }

    /// Forgets the doubt of a step that stops waiting, because it is settled or cut off.
    pub(in crate::run) fn close(&mut self, step: StepIndex) {
        self.open.remove(&step);
        self.assumed.remove(&step);
    }

    /// The count to which the fold adds the size of each event of a look-up.
    pub(in crate::run) fn look_up_bytes_mut(&mut self) -> &mut usize {
        &mut self.look_up_bytes
    }

    /// The attempts of a call that were settled as having had no effect, in their order.
    pub(in crate::run) fn attempts_without_effect(
        &self,
        step: StepIndex,
    ) -> impl Iterator<Item = Attempt> {
        let all = (step, Attempt(0))..=(step, Attempt(u32::MAX));
        self.without_effect.range(all).map(|(_, attempt)| *attempt)
    }

    /// The steps whose child runs have begun a call with `reconcile`.
    pub(in crate::run) fn reconciling_children(&self) -> &BTreeSet<StepIndex> {
        &self.reconciling_children
    }

    /// Whether the run lacked its parent's confirmation when this call was last held.
    pub(in crate::run) fn was_unconfirmed(&self, step: StepIndex) -> bool {
        self.calls.get(&step).is_some_and(|it| it.was_unconfirmed)
    }

    /// Notes whether the run lacks its parent's confirmation now that this call is held.
    pub(in crate::run) fn set_unconfirmed(&mut self, step: StepIndex, is_unconfirmed: bool) {
        self.calls.entry(step).or_default().was_unconfirmed = is_unconfirmed;
    }

    /// How often the reference of a step has changed. Most runs change none, and then `identity` is not called.
    pub(in crate::run) fn reference_changes(&self, identity: impl FnOnce() -> Identity) -> u32 {
        if self.reference_changes.is_empty() {
            return 0;
        }
        let changes = self.reference_changes.get(&identity());
        changes.copied().unwrap_or(0)
    }

    /// Gives a step a new reference.
    pub(in crate::run) fn change_reference(&mut self, identity: Identity) {
        *self.reference_changes.entry(identity).or_default() += 1;
    }

    pub(super) fn latest_settlement(&self, step: StepIndex) -> Option<&Settlement> {
        self.calls.get(&step)?.settlement.as_ref()
    }

    pub(super) fn is_or_was_in_doubt(&self, step: StepIndex) -> bool {
        self.open.contains_key(&step) || self.latest_settlement(step).is_some()
    }
}

impl Run {
    /// Who settles the call if it is in doubt; `None` if it has no `reconcile`.
    pub fn reconcile(&self, step: StepIndex) -> Option<Reconcile> {
        self.facts.calls.doubts.calls.get(&step)?.how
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
        open.filter_map(|(step, doubt)| doubt.open_since().and(Some(*step)))
    }

    /// Whether a call is in doubt, and a person has been asked about it.
    pub(in crate::run) fn was_asked_about(&self, step: StepIndex) -> bool {
        self.doubt(step).is_some_and(|it| it.asked_at.is_some())
    }

    /// What has settled this attempt of a call, and why the last look-up before that had not; `None` if a later attempt
    /// was settled since.
    #[doc(hidden)]
    pub fn settlement_of(
        &self,
        step: StepIndex,
        attempt: Attempt,
    ) -> Option<(Settled, Option<&str>)> {
        let latest = self.facts.calls.doubts.latest_settlement(step)?;
        (latest.attempt == attempt).then_some((latest.how, latest.problem.as_deref()))
    }

    /// What has settled the last attempt of a call, if that was in doubt.
    pub fn settlement(&self, step: StepIndex) -> Option<Settled> {
        if let Some(late) = self.late_settlement(step) {
            return Some(late.how);
        }
        Some(self.settlement_of(step, self.last_attempt(step))?.0)
    }

    /// Whether the last attempt of a call was settled as having had no effect.
    pub(in crate::run) fn was_settled_without_effect(&self, step: StepIndex) -> bool {
        self.settlement(step).is_some_and(|how| !how.had_effect())
    }
}

/// Replaces the deadline of a call in doubt. When it passes, the kernel calls
/// [`look_up_is_due`](super::look_up_is_due).
pub(super) fn set_deadline(run: &mut Run, step: StepIndex, deadline: Option<Timestamp>) {
    let deadlines = &mut run.facts.agenda.deadlines;
    if let Some(state) = run.steps.get_mut(step.position())
        && let Some(before) = std::mem::replace(&mut state.until, deadline)
    {
        deadlines.remove(&(before, step));
    }
    if let Some(deadline) = deadline {
        deadlines.insert((deadline, step));
    }
}
