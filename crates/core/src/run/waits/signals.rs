//! The buffer of signals and answers that people and services have sent to a run. Each is kept until a wait takes it,
//! and ends one wait.
//!
//! A signal that was sent to a name joins the queue of that name, and one that was sent to a step is put aside for that
//! step. When a wait takes either, it is remembered as that step's answer, so that a second answer can be recognized as
//! a repeat or refused. A signal that a workflow's function does not read goes back to its place in the queue.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use serde_json::Value;

use crate::approvers::Approvers;
use crate::ids::{BodyIndex, Seq, StepIndex};
use crate::json::Json;
use crate::payload::PayloadHash;
use crate::run::state::storage::Unused;
use crate::time::Timestamp;
use crate::warning::value_classes::ValueClasses;

/// Identifies a wait in the plan by its list of steps and its position there. A loop or a workflow can make many steps
/// from one such wait, and all of them have the same schema.
pub(in crate::run) type PlannedWait = (BodyIndex, u32);

/// A signal or an answer that the run received.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Given {
    pub(in crate::run) data: Json,
    /// Who sent it, if the sender has a name.
    pub(in crate::run) by: Option<Arc<str>>,
    pub(in crate::run) at: Timestamp,
    /// The event that brought it.
    pub(in crate::run) seq: Seq,
    /// Whether a run with a workflow received it as a plain signal. Nobody has checked that its sender may answer a
    /// question, so a question that the function asks later must not take it.
    pub(in crate::run) is_mere_signal: bool,
    /// The waits that skipped it because it did not fit their schema. Each checks it once, however often the wait
    /// begins.
    pub(in crate::run) unfit_for: Vec<PlannedWait>,
    /// The classes that its data had.
    pub(in crate::run) classes: ValueClasses,
}

/// The answer that ended a wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::run) struct Answer {
    pub(in crate::run) by: Option<Arc<str>>,
    pub(in crate::run) at: Timestamp,
    data: Json,
}

impl Answer {
    /// Whether `data` is the same answer. The order of members makes no difference, nor does it matter whether the
    /// comment of a decision is missing or `null`. An answer that is stored as a payload is compared by its hash, and
    /// so must be the same byte for byte.
    pub(in crate::run) fn is(&self, data: &Json) -> bool {
        match self.data.reference() {
            Some(payload) => payload.hash == PayloadHash::of(data.as_str().as_bytes()),
            None => self.data == *data || comparable(&self.data) == comparable(data),
        }
    }
}

fn comparable(data: &Json) -> Value {
    let mut value = data.to_value();
    if let Value::Object(members) = &mut value
        && members.contains_key("approved")
        && members.get("comment").is_some_and(Value::is_null)
    {
        members.shift_remove("comment");
    }
    value
}

impl From<&Given> for Answer {
    fn from(given: &Given) -> Self {
        Self {
            by: given.by.clone(),
            at: given.at,
            data: given.data.clone(),
        }
    }
}

/// The signals of a run.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Signals {
    /// The signals that no wait has taken, by name, oldest first.
    kept: BTreeMap<Arc<str>, VecDeque<Given>>,
    /// The answers that were addressed to one specific step, and that the step has not taken yet.
    direct: BTreeMap<StepIndex, Given>,
    /// The answers that ended a wait.
    answers: BTreeMap<StepIndex, Answer>,
    /// The signals that functions were given and may not have read, each with the name under which it was kept.
    returnable: BTreeMap<StepIndex, (Arc<str>, Given)>,
    /// The waits whose signals have gone back.
    returned: BTreeSet<StepIndex>,
    /// The idempotency keys of the recorded requests, so that a repeated one counts once.
    keys: BTreeSet<u128>,
    /// Who may decide the approval that each step has asked for, itself or in its child run. Steps that any operator
    /// may approve have no entry.
    pub(in crate::run) approvers: BTreeMap<StepIndex, Arc<Approvers>>,
}

impl Unused for Signals {
    fn unused() -> &'static Self {
        static UNUSED: Signals = Signals {
            kept: BTreeMap::new(),
            direct: BTreeMap::new(),
            answers: BTreeMap::new(),
            returnable: BTreeMap::new(),
            returned: BTreeSet::new(),
            keys: BTreeSet::new(),
            approvers: BTreeMap::new(),
        };
        &UNUSED
    }
}

impl Signals {
    /// How many signals are kept.
    pub(in crate::run) fn count(&self) -> usize {
        self.kept.values().map(VecDeque::len).sum()
    }

    /// Whether any signal waits to be taken.
    pub(in crate::run) fn has_any(&self) -> bool {
        !self.kept.is_empty() || !self.direct.is_empty()
    }

    /// Whether any signal that waits to be taken has arrived before this time.
    pub(in crate::run) fn has_any_before(&self, time: Timestamp) -> bool {
        let oldest = self.kept.values().filter_map(VecDeque::front);
        oldest.chain(self.direct.values()).any(|it| it.at < time)
    }

    /// How many signals are kept under each name.
    pub(in crate::run) fn counts(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for (key, kept) in &self.kept {
            *counts.entry(super::names::name_of_key(key)).or_default() += kept.len();
        }
        counts
    }

    /// The oldest signal that is kept under this name, and that this wait has not skipped.
    pub(in crate::run) fn oldest(&self, name: &str, wait: PlannedWait) -> Option<&Given> {
        let mut kept = self.kept.get(name)?.iter();
        kept.find(|given| !given.unfit_for.contains(&wait))
    }

    /// Marks the signal from the event `signal` as skipped by a wait. Returns the name under which it is kept.
    pub(in crate::run) fn pass(&mut self, signal: Seq, wait: PlannedWait) -> Option<Arc<str>> {
        self.kept.iter_mut().find_map(|(name, kept)| {
            let given = kept.iter_mut().find(|given| given.seq == signal)?;
            given.unfit_for.push(wait);
            Some(name.clone())
        })
    }

    /// The oldest buffered signal with this name, as the answer that a question of that name will get.
    pub(in crate::run) fn early(&self, name: &str) -> Option<Answer> {
        self.kept.get(name)?.front().map(Answer::from)
    }

    /// The names, such as `paid@page.3`, under which signals with this name are buffered that came through the link of
    /// a single loop item.
    pub(in crate::run) fn kept_in_items(&self, name: &str) -> Vec<&Arc<str>> {
        if self.kept.is_empty() {
            return Vec::new();
        }
        let start = format!("{name}@");
        let behind = (Bound::Included(&*start), Bound::Unbounded);
        let names = self.kept.range::<str, _>(behind).map(|(name, _)| name);
        names.take_while(|name| name.starts_with(&start)).collect()
    }

    /// Whether a request with this key was recorded.
    pub(in crate::run) fn is_known(&self, key: u128) -> bool {
        self.keys.contains(&key)
    }

    /// The answer that ended the wait of this step, or is about to. A run that waits for one of the node's slots for
    /// active runs records an answer before it can act on it.
    pub(in crate::run) fn answer(&self, step: StepIndex) -> Option<Answer> {
        let direct = self.direct.get(&step).map(Answer::from);
        direct.or_else(|| self.answers.get(&step).cloned())
    }

    /// Stores a signal for `step`, or without one for the next wait with this name.
    pub(in crate::run) fn receive(
        &mut self,
        name: &Arc<str>,
        step: Option<StepIndex>,
        given: Given,
        key: Option<u128>,
    ) {
        self.keys.extend(key);
        match step {
            Some(step) => _ = self.direct.insert(step, given),
            None => self.kept.entry(name.clone()).or_default().push_back(given),
        }
    }

    /// Folds `signal_classes_named`, which is about the latest signal.
    pub(in crate::run) fn name_classes(&mut self, classes: ValueClasses) {
        let kept = self.kept.values_mut().filter_map(VecDeque::back_mut);
        let untaken = kept.chain(self.direct.values_mut());
        if let Some(latest) = untaken.max_by_key(|given| given.seq) {
            latest.classes = classes;
        }
    }

    /// Moves the signal from the event `signal`, which is the latest under the key `from`, to the key `to`.
    pub(super) fn rekey(&mut self, signal: Seq, from: &str, to: &Arc<str>) {
        let Some(kept) = self.kept.get_mut(from) else {
            return;
        };
        let moved = kept.pop_back_if(|given| given.seq == signal);
        if kept.is_empty() {
            self.kept.remove(from);
        }
        if let Some(given) = moved {
            self.kept.entry(to.clone()).or_default().push_back(given);
        }
    }

    /// Forgets the last answer of a step, because the step asks again.
    pub(in crate::run) fn ask_again(&mut self, step: StepIndex) {
        self.direct.remove(&step);
        self.answers.remove(&step);
    }

    /// The signal that was addressed to this step, if the step has not taken it yet.
    pub(in crate::run) fn sent_to(&self, step: StepIndex) -> Option<&Given> {
        self.direct.get(&step)
    }

    /// The signal that would end the wait of this step: the one addressed to it, or else the oldest that is buffered
    /// under `name` and that the wait has not skipped.
    pub(in crate::run) fn for_step(
        &self,
        step: StepIndex,
        name: &str,
        wait: PlannedWait,
    ) -> Option<&Given> {
        self.direct.get(&step).or_else(|| self.oldest(name, wait))
    }

    /// Remembers the signal that is about to end this wait, so that it can go back. Returns whether there is one.
    pub(in crate::run) fn lend(
        &mut self,
        step: StepIndex,
        name: &Arc<str>,
        wait: PlannedWait,
    ) -> bool {
        let Some(given) = self.for_step(step, name, wait).cloned() else {
            return false;
        };
        self.returned.remove(&step);
        self.returnable.insert(step, (name.clone(), given));
        true
    }

    pub(in crate::run) fn may_return(&self, step: StepIndex) -> bool {
        self.returnable.contains_key(&step)
    }

    pub(in crate::run) fn has_returned(&self, step: StepIndex) -> bool {
        self.returned.contains(&step)
    }

    /// Marks a copied wait whose signal has gone back in the source. This run does not have that signal.
    pub(in crate::run) fn mark_returned(&mut self, step: StepIndex) {
        self.returned.insert(step);
    }

    /// Puts the signal that ended this wait back. Returns the name under which it is kept.
    pub(in crate::run) fn give_back(&mut self, step: StepIndex) -> Option<Arc<str>> {
        let (name, given) = self.returnable.remove(&step)?;
        self.returned.insert(step);
        self.keep_in_order(&name, given);
        Some(name)
    }

    /// Keeps a signal that was addressed to this step under `name` instead, because the step has ended without it.
    pub(in crate::run) fn release(&mut self, step: StepIndex, name: &Arc<str>) {
        if let Some(given) = self.direct.remove(&step) {
            self.keep_in_order(name, given);
        }
    }

    /// Keeps a signal behind those that arrived before it. It was meant for a signal's wait, so it answers no question.
    fn keep_in_order(&mut self, name: &Arc<str>, mut given: Given) {
        given.is_mere_signal = true;
        let kept = self.kept.entry(name.clone()).or_default();
        kept.insert(kept.partition_point(|other| other.seq < given.seq), given);
    }

    /// Consumes the signal that ended this step's wait, if there is one. Returns whether that signal could have ended
    /// other waits as well.
    pub(in crate::run) fn take(&mut self, step: StepIndex, name: &str, wait: PlannedWait) -> bool {
        let direct = self.direct.remove(&step);
        let was_sent_to_it = direct.is_some();
        let given = direct.or_else(|| {
            let kept = self.kept.get_mut(name)?;
            let position = kept
                .iter()
                .position(|given| !given.unfit_for.contains(&wait));
            let given = kept.remove(position?);
            if kept.is_empty() {
                self.kept.remove(name);
            }
            given
        });
        let Some(given) = given else {
            return false;
        };
        self.answers.insert(step, Answer::from(&given));
        !was_sent_to_it
    }
}
