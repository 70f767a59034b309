//! What a workflow's record knows about equal calls. `run/workflow/equal_calls.rs` has the decisions.
//!
//! Calls are *equal* if their callers, targets, labels and arguments are. A new call may *follow* an equal one: it then
//! does not begin, but waits for that call, to take its outcome or to begin after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ids::StepIndex;
use crate::run::{Doubted, EffectState, Run, WaitReason};
use crate::tool::ApprovalTerms;

/// A hash that equal calls share. It is the key of [`EqualCalls`], and of the index in `unfinished.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::run) struct Likeness(u128);

/// Why an equal call must not simply be made beside this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::run) enum Concern {
    /// It was dropped, and no other caller has taken its outcome.
    Unclaimed,
    /// It stays open until it is settled.
    Open,
    /// It was dropped, or has ended in doubt, even if it was settled as done since.
    Uncertain,
    /// It is running, or only waits for its turn.
    Running,
}

/// How a call follows an equal one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) enum Follows {
    /// It takes the outcome of that call, and is made only if that turns out to have had no effect.
    Joins,
    /// It has joined that call, whose result an undo has since taken back. Its function has to send it again, and it then
    /// gets a new step, since released clients would not know that this one starts over.
    HadJoined,
    /// It is made when that call is settled.
    Defers,
}

/// The link from a call to the equal one that it follows.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Following {
    pub(in crate::run) earlier: StepIndex,
    pub(in crate::run) how: Follows,
    /// The approval that its caller demands, in case it is made after all.
    pub(in crate::run) approve: Option<Arc<ApprovalTerms>>,
}

/// The calls of one workflow that matter to an equal call. A call that has simply completed is not among them, so a
/// loop of equal calls stays cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct EqualCalls {
    by_likeness: BTreeSet<(Likeness, Concern, StepIndex)>,
    by_step: BTreeMap<StepIndex, (Likeness, Concern)>,
    /// The calls that wait for an equal one, or have ended by joining it.
    following: BTreeMap<StepIndex, Following>,
    /// Each earlier call with each call that follows it.
    followers: BTreeSet<(StepIndex, StepIndex)>,
}

impl Likeness {
    /// The likeness of the call with this id. An SDK makes an id of the call's content, and its number among its equals.
    pub(in crate::run) fn of(id: &str) -> Option<Self> {
        let (content, _) = id.rsplit_once('.')?;
        Some(Self(xxhash_rust::xxh3::xxh3_128(content.as_bytes())))
    }
}

impl EqualCalls {
    /// Whether no call is listed or follows another.
    pub(in crate::run) fn is_empty(&self) -> bool {
        self.by_step.is_empty() && self.following.is_empty()
    }

    /// The equal calls with this concern, oldest first.
    pub(in crate::run) fn find(
        &self,
        likeness: Likeness,
        concern: Concern,
    ) -> impl DoubleEndedIterator<Item = StepIndex> {
        let all = (likeness, concern, StepIndex(0))..=(likeness, concern, StepIndex(u32::MAX));
        self.by_likeness.range(all).map(|(.., step)| *step)
    }

    /// Lists a call in this place, or removes it.
    pub(in crate::run) fn list(&mut self, step: StepIndex, place: Option<(Likeness, Concern)>) {
        if let Some((likeness, concern)) = self.by_step.remove(&step) {
            self.by_likeness.remove(&(likeness, concern, step));
        }
        if let Some((likeness, concern)) = place {
            self.by_step.insert(step, (likeness, concern));
            self.by_likeness.insert((likeness, concern, step));
        }
    }

    pub(in crate::run) fn link(&mut self, step: StepIndex, following: Following) {
        self.followers.insert((following.earlier, step));
        self.following.insert(step, following);
    }

    pub(in crate::run) fn unlink(&mut self, step: StepIndex) {
        if let Some(following) = self.following.remove(&step) {
            self.followers.remove(&(following.earlier, step));
        }
    }
}

impl Run {
    /// What a recorded call shares with its equals.
    pub(in crate::run) fn likeness(&self, step: StepIndex) -> Option<Likeness> {
        Likeness::of(&self.recorded_call(step)?.id)
    }

    /// The equal call that this one waits for, or has joined.
    pub(in crate::run) fn following(&self, step: StepIndex) -> Option<&Following> {
        self.record_around(step)?.equal_calls.following.get(&step)
    }

    /// The calls that wait for this one, or have joined it.
    pub(in crate::run) fn followers(&self, earlier: StepIndex) -> impl Iterator<Item = StepIndex> {
        let all = (earlier, StepIndex(0))..=(earlier, StepIndex(u32::MAX));
        let record = self.record_around(earlier).into_iter();
        let pairs = record.flat_map(move |it| it.equal_calls.followers.range(all.clone()));
        pairs.map(|(_, follower)| *follower)
    }

    /// The earlier call whose outcome this one takes. A call that has joined another has no effect of its own.
    #[doc(hidden)]
    pub fn joined_call(&self, step: StepIndex) -> Option<StepIndex> {
        let following = self.following(step)?;
        (following.how != Follows::Defers).then_some(following.earlier)
    }

    /// The calls that have joined this one.
    pub(in crate::run) fn joiners(&self, earlier: StepIndex) -> impl Iterator<Item = StepIndex> {
        self.followers(earlier)
            .filter(|step| self.follows_as(*step, Follows::Joins))
    }

    /// Whether a call has joined this one, and its caller still wants the outcome or has read it.
    pub(in crate::run) fn is_claimed(&self, earlier: StepIndex) -> bool {
        self.joiners(earlier).any(|it| !self.is_left_unread(it))
    }

    pub(in crate::run) fn follows_as(&self, step: StepIndex, how: Follows) -> bool {
        self.following(step).is_some_and(|it| it.how == how)
    }

    /// Whether the call is waiting for an equal one.
    pub(in crate::run) fn waits_for_equal_call(&self, step: StepIndex) -> bool {
        self.step(step)
            .is_some_and(|state| state.wait_reason() == Some(WaitReason::EqualCall))
    }

    /// Whether the equal call that this one waits for has got far enough for the wait to end.
    pub(in crate::run) fn has_awaited_equal_call(&self, step: StepIndex) -> bool {
        self.following(step).is_some_and(|following| {
            match (self.effect_state(following.earlier), following.how) {
                (EffectState::InDoubt(Doubted::Open), _) => false,
                (EffectState::Running, how) => how == Follows::Defers,
                _ => true,
            }
        })
    }
}
