//! The guard keeps a changed workflow function from repeating an effect.
//!
//! A replay finds its recorded calls by a hash of their content. Suppose that a run has called `charge(100)`, and a
//! deployment changes the amount to 120. In the next replay, `charge(120)` looks like a new call, and the customer
//! would pay twice. What gives it away is that `charge(100)` is still *unreached*: it is in the record, but this
//! attempt has not made it. The SDK lists the unreached calls in each entry (its message to the node) that brings
//! calls or the function's end.
//!
//! The guard compares the new calls with that list before they are added. If one of them may stand for an unreached
//! call, the guard returns a `Divergence`, and the function is *held*: it stops until a person answers `keep`,
//! `repeat` or `fail`, or until a new code version no longer causes the hold.
//!
//! A new call is also held while the function has skipped something that the call may depend on: an approval or a
//! question ([`questions`]), or what its SDK reports as missed, such as a timer that has fired. On new code, it is held if
//! its arguments and its use of `reference` suggest that an at-most-once call has moved into it ([`renames`]).
//!
//! A map with a changed list is not held, but takes the items of the unreached one ([`lists`]).

mod forks;
mod inside;
mod lists;
mod questions;
mod renames;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use super::request::Request;
use crate::event::{CallKind, CallSite, Divergence, Guard, RecordedCall, ShownCall, Unmet};
use crate::ids::{Address, StepIndex};
use crate::limits;
use crate::run::Run;
use crate::run::machine::report::bounded;
use crate::run::state::maps::Item;
use crate::run::state::workflows::{CallState, Question, Stage, Workflow};
use crate::run::values::hide;
use crate::tool::ToolError;
use crate::warning::shortened;
use crate::workflow::{IfChanged, Missed, WorkflowEntry};
pub(super) use lists::Taking;

/// The code that should have made an unreached call: the nearest local call around it that the attempt has reached, or
/// `None` for the function itself. An unreached call counts only against new calls made within its scope, since a
/// local call that runs in parallel may simply not have got that far yet.
type Scope = Option<StepIndex>;

/// The sort key of an unreached call: its scope, target, label and step.
type Place<'r> = (Scope, &'r str, Option<&'r str>, StepIndex);

/// The unreached calls that the guard protects, with one index for each rule that looks for them.
#[derive(Default)]
struct Unreached<'r> {
    /// This index finds the calls with the target and label of a new call.
    by_site: BTreeSet<Place<'r>>,
    /// These calls conflict with any new at-most-once call.
    at_most_once: BTreeMap<Scope, BTreeSet<StepIndex>>,
    /// In a strict workflow, these conflict with any new call.
    all: BTreeMap<Scope, BTreeSet<StepIndex>>,
}

impl<'r> Unreached<'r> {
    fn new(run: &'r Run, record: &Workflow, ids: &[Arc<str>]) -> Self {
        let listed = BTreeMap::from_iter(ids.iter().filter_map(|id| record.find(id)));
        let mut unreached = Self::default();
        for (step, state) in &listed {
            let Some(call) = run
                .recorded_call(*step)
                .filter(|_| run.is_guarded(*step, state))
            else {
                continue;
            };
            let scope = run.scope_of(*step, &listed);
            unreached
                .by_site
                .insert((scope, call.target.as_str(), call.name.as_deref(), *step));
            unreached.all.entry(scope).or_default().insert(*step);
            if run.guard_of(*step) == Guard::AtMostOnce {
                unreached
                    .at_most_once
                    .entry(scope)
                    .or_default()
                    .insert(*step);
            }
        }
        unreached
    }

    /// The unreached calls with the same target as a new call, except where both have labels and these differ. Each
    /// list has the calls of one scope, ordered by label and then oldest first.
    fn alike<'u>(
        &'u self,
        scopes: &'u [Scope],
        site: &'u CallSite,
    ) -> impl Iterator<Item = impl Iterator<Item = StepIndex>> {
        let (by_site, target): (&'u BTreeSet<Place<'u>>, _) = (&self.by_site, site.target.as_str());
        // A call with a label needs two ranges in each scope: the unlabeled calls, and those with its label. A call
        // without one needs a single range, which starts at `None` and runs through all labels.
        let labels = std::iter::once(None).chain(site.name.as_deref().map(Some));
        let starts = labels.flat_map(move |label| scopes.iter().map(move |scope| (*scope, label)));
        starts.map(move |(scope, label)| {
            let from = by_site.range((scope, target, label, StepIndex(0))..);
            let is_alike = move |other: &&Place<'u>| {
                (other.0, other.1) == (scope, target) && (site.name.is_none() || other.2 == label)
            };
            from.take_while(is_alike).map(|other| other.3)
        })
    }
}

impl Run {
    /// Whether a call has had an effect or will have one, of a kind that the guard cares about.
    pub(super) fn may_have_effect(&self, step: StepIndex, state: &CallState) -> bool {
        let guard = self.guard_of(step);
        let has_started = self.last_attempt(step).0 > 0;
        match state.stage {
            _ if guard == Guard::Ignored || self.facts.redo.unguarded.contains(&step) => false,
            // A map acts only through its items, and those of a replaced one belong to its successor.
            _ if self.is_replaced_map(step) || self.is_empty_map(step) => false,
            Stage::Dormant if self.is_superseded(step) => has_started,
            // A fork exists to do some things differently, so of the calls that it copied from its source, only
            // at-most-once ones are guarded.
            Stage::Ended if state.is_kept => guard == Guard::AtMostOnce,
            Stage::Ended => has_started,
            Stage::Open => true,
            Stage::Ready | Stage::Blocked => has_started || self.is_call_approved(step),
            Stage::Dormant => self.awaits_repeat(step, state, guard),
            Stage::Asking => self.is_taken_as_granted(step),
        }
    }

    /// Whether a dormant call (one that was withdrawn, or reset by a retry) may have had an effect already. It is then
    /// safe to repeat only as the same call, because that reuses its idempotency key or, for a workflow, its record.
    fn awaits_repeat(&self, step: StepIndex, state: &CallState, guard: Guard) -> bool {
        let site = |step| {
            self.recorded_call(step)
                .map(|call| (&call.target, &call.name))
        };
        // Earlier releases let a changed call go ahead in place of a dormant one. If that has happened, a hold would
        // come too late.
        let was_superseded = |record: &Workflow| {
            let mut later = record.calls.range(step..);
            later.any(|(other, call)| call.added > state.changed && site(*other) == site(step))
        };
        // A call that an earlier round cut off without an answer still has that round's key. If the call is at most
        // once, a person has decided about it before the retry. Nobody has for a repeatable call, or for a
        // transaction, which the guard treats as at most once although its step may be repeated.
        let is_transaction = self.is_local(step) && !self.is_call_at_most_once(step);
        let is_cut_off = (guard == Guard::Repeatable || is_transaction)
            && self
                .step(step)
                .is_some_and(|state| state.key_round.is_some());
        // The call may also be a workflow or a child run that got partway, and had effects on the way.
        let has_effects = |record: &Workflow| {
            let mut calls = record.calls.iter();
            calls.any(|(inner, call)| self.may_have_effect(*inner, call))
        };
        let child = self.facts.children.all.get(&step);
        let has_acted = child.is_some_and(|child| !child.end.is_done && child.end.has_acted())
            || self.current_items(step).any(Item::has_work);
        (is_cut_off || has_acted || self.record(step).is_some_and(has_effects))
            && !self.record_around(step).is_some_and(was_superseded)
    }

    /// Whether the guard protects a recorded call: it may have an effect, and neither a person's answer nor a
    /// replacing call has lifted the protection.
    pub(super) fn is_guarded(&self, step: StepIndex, state: &CallState) -> bool {
        !state.is_lifted() && self.may_have_effect(step, state)
    }

    /// The scope of one of the `unreached` calls.
    fn scope_of(&self, step: StepIndex, unreached: &BTreeMap<StepIndex, &CallState>) -> Scope {
        let mut callers = self.callers(step);
        callers.find(|caller| !unreached.contains_key(caller))
    }

    /// The scopes whose unreached calls count for a new one, from the inside out.
    fn scopes_around(&self, record: &Workflow, request: &Request) -> Vec<Scope> {
        let parent = request.parent.as_ref().and_then(|id| record.find(id));
        let parent = parent.into_iter().map(|(step, _)| step);
        let callers = parent.flat_map(|parent| std::iter::once(parent).chain(self.callers(parent)));
        callers.map(Some).chain([None]).collect()
    }

    /// Checks the calls of an entry against all rules, and returns the reason to hold the function if there is one.
    /// `requests` has the new and the dormant calls, and `None` for the others. Each request that takes the place of a
    /// recorded call gets that call's id in `replaces`.
    pub(super) fn guard(
        &self,
        workflow: StepIndex,
        entry: &WorkflowEntry,
        requests: &mut [Option<Request>],
    ) -> Option<Divergence> {
        let record = self.record(workflow)?;
        let is_new = |request: &Request| !record.ids.contains_key(&request.id);
        // The SDK has noticed that the replay left the recorded path, for example by missing a timer that fired. Any
        // new effect may follow from that, unless a person has accepted it.
        let missed = entry.missed.as_ref();
        if let Some(missed) = missed.filter(|missed| !record.holds.waived.contains(&missed.id))
            && let Some(request) =
                (requests.iter().flatten()).find(|request| is_new(request) && request.has_effect())
        {
            return Some(request.held_for(missed));
        }
        if let Some(divergence) = self.take_items(workflow, &entry.unreached, requests) {
            return Some(divergence);
        }
        let unreached = self.without_replaced_maps(record, &entry.unreached, requests);
        let all = requests.iter_mut().flatten();
        let for_question = self.guard_questions(record, &entry.unreached, all);
        let new = requests.iter_mut().flatten();
        // If both rules object, report the conflict with a recorded call, because `keep` then avoids the new call
        // altogether. If the person answers `repeat` instead, the question holds the call in the next attempt.
        self.guard_calls(
            workflow,
            &unreached,
            new.filter(|request| is_new(request) && !request.succeeds_map()),
        )
        .or(for_question)
        .or_else(|| self.guard_fork(workflow, requests))
    }

    /// The reason to hold the first of these new calls that conflicts with a recorded one, if any does. A call with
    /// `if_changed: repeat` is instead updated with the recorded call that it replaces.
    fn guard_calls<'c>(
        &self,
        workflow: StepIndex,
        unreached: &[Arc<str>],
        new: impl Iterator<Item = &'c mut Request>,
    ) -> Option<Divergence> {
        let record = self
            .record(workflow)
            .filter(|record| !unreached.is_empty() || !record.unknown.is_empty())?;
        let mut unreached = Unreached::new(self, record, unreached);
        // The result of the check depends only on a call's scope, target, label and class. So of a thousand calls from
        // one loop, only the first is checked.
        let mut checked = HashSet::new();
        for request in new.filter(|request| request.guard != Guard::Ignored) {
            let scopes = self.scopes_around(record, request);
            if request.if_changed == Some(IfChanged::Repeat) {
                let oldest = self.take_oldest(&mut unreached, &scopes, &request.site);
                request.replaces = oldest.or(request.replaces.take());
            } else if checked.insert((
                scopes.first().copied(),
                request.site.clone(),
                request.guard == Guard::AtMostOnce,
            )) && let Some(divergence) =
                self.guard_call(workflow, &unreached, &scopes, request)
            {
                return Some(divergence);
            }
        }
        None
    }

    /// Removes the oldest unreached call with the target and label of a new one from all indexes, so that no second
    /// call can replace it, and returns its id.
    fn take_oldest<'r>(
        &'r self,
        unreached: &mut Unreached<'r>,
        scopes: &[Scope],
        site: &CallSite,
    ) -> Option<Arc<str>> {
        let step = unreached
            .alike(scopes, site)
            .filter_map(|mut list| list.next())
            .min()?;
        let call = self.recorded_call(step)?;
        for scope in scopes {
            unreached
                .by_site
                .remove(&(*scope, call.target.as_str(), call.name.as_deref(), step));
            for lists in [&mut unreached.all, &mut unreached.at_most_once] {
                lists.entry(*scope).or_default().remove(&step);
            }
        }
        Some(call.id.clone())
    }

    /// The reason to hold one new call, if a recorded call conflicts with it.
    fn guard_call(
        &self,
        workflow: StepIndex,
        unreached: &Unreached<'_>,
        scopes: &[Scope],
        new: &Request,
    ) -> Option<Divergence> {
        let (record, target) = (self.record(workflow)?, &new.site.target);
        let still_counts = |step: &StepIndex| {
            (record.calls.get(step)).is_none_or(|call| call.counts_against(&new.site))
        };
        // Rule 1: an unreached call has the same target and no conflicting label, so the new call is probably that one
        // with another input.
        let alike = BTreeSet::from_iter(
            unreached
                .alike(scopes, &new.site)
                .flatten()
                .filter(still_counts),
        );
        // Rule 2: a call of the same target has an unknown outcome. Whether or not it was reached, the new call may be
        // the function's own second try.
        let unknown = record
            .unknown
            .range((target.clone(), StepIndex(0))..=(target.clone(), StepIndex(u32::MAX)));
        let unknown = unknown.map(|(_, step)| *step).filter(still_counts);
        let unknown = Vec::from_iter(unknown.filter(|it| !self.was_settled_without_effect(*it)));
        // Rule 3: a step may have been renamed, so the targets need not be equal. That is suspected if both calls are
        // at most once, and in a strict workflow for any two calls.
        let is_strict = self.is_strict(workflow);
        let by_scope = if is_strict {
            &unreached.all
        } else {
            &unreached.at_most_once
        };
        let others = scopes
            .iter()
            .filter(|_| is_strict || new.guard == Guard::AtMostOnce);
        let mut others = BTreeSet::from_iter(
            others
                .filter_map(|scope| by_scope.get(scope))
                .flatten()
                .copied()
                .filter(still_counts),
        );
        let (first, why) = first_conflict(&alike, &unknown, &others, is_strict)?;
        // A call with an unknown outcome has no result that `keep` could hand to the new call.
        let may_keep = !alike.is_empty() || unknown.is_empty();
        // The person's answer is about the calls in `replaced`. If only rule 3 applies, those are the calls with the
        // target of the oldest one. The rest stay protected, and `repeat` only lets this target and label pass them.
        let mut replaced = alike;
        replaced.extend(unknown);
        if replaced.is_empty() {
            let target_of = |step: &StepIndex| self.recorded_call(*step).map(|call| &call.target);
            replaced.extend(
                others
                    .iter()
                    .filter(|step| target_of(step) == target_of(&first)),
            );
        }
        others.retain(|step| !replaced.contains(step));
        let first = self.name_of(first);
        let may_keep = may_keep && replaced.iter().any(|step| new.may_take(record, *step));
        let keep = match may_keep {
            true => "\"keep\" to use the recorded result or ",
            false => "",
        };
        let reason = format!(
            "on a replay, the workflow tried a new call of {target}. The recorded call {first} {why}. Fix the code and \
             use `crane runs try-now`, or answer {keep}\"repeat\" to make the new call as well"
        );
        Some(Divergence {
            reason: reason.into(),
            call: Some(new.shown()),
            error: None,
            recorded: self.shown_calls(replaced.iter().chain(&others)),
            may_keep,
            replaced: replaced.into_iter().collect(),
            passed: others.into_iter().collect(),
            unmet: None,
        })
    }

    /// Whether the workflow is declared as strict. In a rehearsal, the declaration of the new code counts.
    fn is_strict(&self, workflow: StepIndex) -> bool {
        let declared = || self.declaration(workflow).is_some_and(|spec| spec.strict);
        let new_code = self.live.new_code.as_ref();
        new_code.map_or_else(declared, |new| new.strict)
    }

    /// The reason to hold a function that returns, or raises `error`, without having reached some recorded calls.
    ///
    /// A return is held only if it skips an at-most-once call. An error is held for almost any unreached call: the
    /// function once got further than this, so a deployment is the likely cause, and failing the workflow could undo
    /// good work.
    pub(super) fn guard_end(
        &self,
        record: &Workflow,
        unreached: &[Arc<str>],
        error: Option<&ToolError>,
    ) -> Option<Divergence> {
        let is_reason_to_hold = |(step, state): &(StepIndex, &CallState)| {
            // The protection of the call has been lifted, or a person has already let a new call pass it.
            let is_settled = state
                .verdict
                .as_ref()
                .is_some_and(|verdict| verdict.is_lifted || !verdict.passes.is_empty());
            let is_once = || self.guard_of(*step) == Guard::AtMostOnce;
            // If the function dropped or replaced a question on purpose, its error may well follow from the answer to
            // the question that it asked instead.
            let is_abandoned =
                |question: &Question| question.is_dismissed || question.successor.is_some();
            // The same is true of a call without an effect, if the latest question was asked without its result.
            let is_replaced = |call: &RecordedCall| {
                !call.has_effect() && record.subjects.was_unused(&call.id, self.seq)
            };
            let counts = match error {
                Some(_) if self.recorded_call(*step).is_some_and(is_replaced) => false,
                Some(_) => {
                    state.stage != Stage::Dormant
                        && !state.question.as_deref().is_some_and(is_abandoned)
                }
                None => is_once() && self.may_have_effect(*step, state),
            };
            counts && !is_settled && !state.is_kept
        };
        let listed = BTreeMap::from_iter(unreached.iter().filter_map(|id| record.find(id)));
        // The function may end without waiting for a local call that it has reached. The calls inside that one are
        // still to come, so they were not skipped.
        let is_skipped = |step: &StepIndex| {
            self.callers(*step)
                .all(|caller| listed.contains_key(&caller))
        };
        let calls = listed
            .iter()
            .map(|(step, state)| (*step, *state))
            .filter(is_reason_to_hold);
        let replaced = BTreeSet::from_iter(calls.map(|(step, _)| step).filter(is_skipped));
        let first = self.name_of(*replaced.first()?);
        let reason = match error {
            Some(_) => format!(
                "on a replay, the workflow raised an error before it got to the recorded call {first}, which it had \
                 made earlier. Fix the code and use `crane runs try-now`, or answer \"fail\" to end the workflow with \
                 that error"
            ),
            None => format!(
                "on a replay, the workflow returned without the recorded call {first}. That call was made earlier, and \
                 may have had an effect. Restore it in the code and use `crane runs try-now`, or answer \"repeat\" to \
                 let the workflow end without it"
            ),
        };
        Some(Divergence {
            reason: reason.into(),
            call: None,
            error: error.map(|error| bounded(error.clone()).message),
            recorded: self.shown_calls(replaced.iter()),
            replaced: replaced.into_iter().collect(),
            passed: Vec::new(),
            may_keep: error.is_none(),
            unmet: None,
        })
    }

    /// The addresses of the unreached calls that may have had an effect. They become a warning when a function ends
    /// without them and is not held for it.
    pub(super) fn unmatched(&self, record: &Workflow, unreached: &[Arc<str>]) -> Vec<Address> {
        let calls = unreached.iter().filter_map(|id| record.find(id));
        let calls = calls.filter(|(step, state)| {
            // A call that was approved but never started will not start now.
            let is_unstarted = matches!(state.stage, Stage::Ready | Stage::Blocked)
                && self.last_attempt(*step).0 == 0;
            !state.is_kept && !is_unstarted && self.may_have_effect(*step, state)
        });
        let steps = BTreeSet::from_iter(calls.map(|(step, _)| step)).into_iter();
        steps
            .take(limits::UNMATCHED_CALLS)
            .filter_map(|step| self.address(step))
            .collect()
    }

    /// Describes the first few of these calls for the person who has to decide, each with an excerpt of its input.
    pub(super) fn shown_calls<'s>(
        &self,
        steps: impl Iterator<Item = &'s StepIndex>,
    ) -> Vec<ShownCall> {
        let shown = |step: &StepIndex| {
            let RecordedCall {
                target,
                name,
                input,
                ..
            } = self.recorded_call(*step)?;
            Some(ShownCall {
                step: self.address(*step),
                target: target.clone(),
                name: name.clone(),
                input: hide::excerpt(input),
            })
        };
        steps
            .take(limits::DIVERGED_CALLS)
            .filter_map(shown)
            .collect()
    }
}

impl Request {
    /// Whether an SDK may let this request take over a recorded call. An approval is valid only for the arguments that
    /// it showed, so a local call that needs one never runs in place of another call.
    fn may_take(&self, record: &Workflow, step: StepIndex) -> bool {
        let has_ended = (record.calls.get(&step)).is_some_and(|call| call.stage == Stage::Ended);
        // The results of a map would not fit another list.
        self.map.is_none() && (has_ended || !(self.needs_approval && self.kind == CallKind::Step))
    }

    /// The hold of this call because of something that the SDK reports as missed.
    fn held_for(&self, missed: &Missed) -> Divergence {
        let unmet = Unmet::Missed(missed.id.clone());
        self.held_without(unmet, shortened(&missed.reason), Vec::new())
    }

    /// The hold of this call because the function has skipped `unmet`. The call stands for no recorded one, so `keep`
    /// is not offered.
    fn held_without(&self, unmet: Unmet, reason: Arc<str>, recorded: Vec<ShownCall>) -> Divergence {
        Divergence {
            reason,
            call: Some(self.shown()),
            error: None,
            recorded,
            replaced: Vec::new(),
            passed: Vec::new(),
            may_keep: false,
            unmet: Some(unmet),
        }
    }

    fn shown(&self) -> ShownCall {
        let CallSite { target, name } = self.site.clone();
        ShownCall {
            step: None,
            target,
            name,
            input: hide::excerpt(&self.input),
        }
    }
}

/// The recorded call that a person is told about, and why it conflicts. The three rules of the guard count in their order.
fn first_conflict(
    alike: &BTreeSet<StepIndex>,
    unknown: &[StepIndex],
    others: &BTreeSet<StepIndex>,
    is_strict: bool,
) -> Option<(StepIndex, &'static str)> {
    Some(match (alike.first(), unknown.first(), others.first()) {
        (Some(step), _, _) => (
            *step,
            "had another input or label, and was skipped this time",
        ),
        (None, Some(step), _) => (
            *step,
            "has an unknown outcome and may have had its effect, so check that first",
        ),
        (None, None, Some(step)) if is_strict => (
            *step,
            "was skipped this time, which the workflow's option `strict` does not allow",
        ),
        (None, None, Some(step)) => (
            *step,
            "was skipped this time. They may be one step under two names, and neither may be repeated",
        ),
        (None, None, None) => return None,
    })
}
