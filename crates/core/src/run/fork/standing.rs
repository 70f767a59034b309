//! Finds the at-most-once calls that stand in a source and that its fork would make again, such as a payment that has
//! raised an error, one behind the step that `from` names, or one whose input has changed. The fork's guard refuses some
//! of them, and the fork warns of all that nobody has named.
//!
//! It takes two stages. A dry run of the fork shows which results it [reuses](super::reuse). Then the source is searched
//! for the calls that lie outside of those. The core reads no other run, so that search returns a [`Trail`] wherever it
//! has to go on in one: in a child run, or in the run from which the source has itself got a result.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::maps::{Choice, Fate};
use super::reuse::Reuse;
use super::source::Selection;
use super::unreached::source_address;
use super::untaken::Unreached;
use super::{Forgotten, Inheritance, ItemOptions};
use crate::event::ForkedCall;
use crate::ids::{Address, RunId, StepIndex};
use crate::limits::WARNINGS;
use crate::plan::Step;
use crate::run::effects::{Payments, name_of_failures};
use crate::run::graph::names::without_numbers;
use crate::run::state::maps::MapId;
use crate::run::{Doubted, Earlier, EffectState, Occasion, Ruling, Run, StepStatus, may_begin};

/// An at-most-once call that stands, and whose result a fork may not take.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StandingCall {
    /// Where it is.
    #[serde(flatten)]
    pub at: ForkedCall,
    /// Whether `from` names the call itself.
    pub named: bool,
    /// What has become of it.
    #[serde(skip)]
    pub state: EffectState,
    /// The map of the source in one of whose items it is. `via` is then the address of that item.
    #[serde(skip)]
    pub map: Option<Address>,
}

/// A run to search for calls that stand.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Trail {
    /// The run.
    pub run: RunId,
    /// The names in `from`, as that run knows them.
    from: Vec<String>,
    scope: Scope,
    /// Whether the fork reuses every result of that run, so that only its calls without one count.
    keeps_results: bool,
    /// The map of the source in one of whose items the run is.
    map: Option<Address>,
    /// Whether the run is that of an item.
    is_item: bool,
    items: ItemOptions,
}

/// Which steps of a run are searched, and what stands for them in the source.
#[derive(Clone, Debug)]
enum Scope {
    /// All steps of the source itself.
    Source,
    /// All steps of a run below this step of the source.
    Child(Address),
    /// Only these steps, whose results a fork has got. Each has its step in the source, and whether `from` names that.
    Kept(BTreeMap<String, (Address, bool)>),
}

impl Trail {
    /// The beginning of the search for a fork of `source` with these names in `from`.
    pub fn new(source: RunId, from: &[String]) -> Self {
        Self {
            run: source,
            from: from.to_vec(),
            scope: Scope::Source,
            keeps_results: false,
            map: None,
            is_item: false,
            items: ItemOptions::default(),
        }
    }

    /// This trail, for a fork with these options for items.
    #[must_use]
    pub fn with_items(self, items: ItemOptions) -> Self {
        Self { items, ..self }
    }

    /// Whether it is the first trail of a fork of failed items.
    pub fn redoes_failures(&self) -> bool {
        self.items.redoes_failures
    }

    /// Whether its run lies below the source.
    pub fn is_below(&self) -> bool {
        matches!(self.scope, Scope::Child(_))
    }

    /// A call that the failed items of a map may repeat, since it may have made up for them. `via` is the source's step
    /// for that map.
    fn call_after_map(&self, run: &Run, call: StepIndex, via: &Address) -> Option<StandingCall> {
        let (via, map) = match self.scope {
            Scope::Source => (
                Address::new(name_of_failures(via.as_str())),
                Some(via.clone()),
            ),
            Scope::Child(_) | Scope::Kept(_) => (via.clone(), self.map.clone()),
        };
        let (run_id, step) = (run.id, run.address(call)?);
        Some(StandingCall {
            at: ForkedCall { run_id, step, via },
            named: false,
            state: EffectState::Done,
            map,
        })
    }

    /// The steps of this trail's run that `from` names.
    fn named(&self, run: &Run) -> Vec<Forgotten> {
        let named = |name: &String| match self.is_item {
            true => run.steps_named_in_item(name, None),
            false => (run.steps_named(name, None)).unwrap_or_else(|| {
                [run.calls_by_short_name(name), run.named_in_items(name)].concat()
            }),
        };
        self.from.iter().flat_map(named).collect()
    }

    /// The source's step for a step of this trail's run, and whether `from` names the step itself. It is `None` for a
    /// step that is not searched.
    fn locate(&self, run: &Run, step: StepIndex) -> Option<(Address, bool)> {
        let address = run.address(step)?;
        // Without its numbers, the address of an agent's call is that of the agent.
        let general =
            (run.facts.graph.call(step).is_none()).then(|| without_numbers(address.as_str()));
        let is_named = self.from.iter().any(|name| {
            name == address.as_str()
                || Some(name) == general.as_ref()
                || self.is_item && run.is_called(step, name)
        });
        match &self.scope {
            Scope::Source => Some((address, is_named)),
            Scope::Child(via) => Some((via.clone(), is_named)),
            Scope::Kept(kept) => run.outward_steps(step).find_map(|around| {
                let (via, is_named) = kept.get(&run.name_of(around))?;
                Some((via.clone(), *is_named && around == step))
            }),
        }
    }

    /// As [`Trail::locate`], for a call of an earlier run that this trail's run has not made.
    fn locate_earlier(&self, address: &str) -> Option<(Address, bool)> {
        let general = without_numbers(address);
        let is_named = (self.from.iter()).any(|name| name == address || *name == general);
        match &self.scope {
            Scope::Source => Some((Address::new(address), is_named)),
            Scope::Child(via) => Some((via.clone(), is_named)),
            Scope::Kept(_) => None,
        }
    }

    /// As [`Trail::locate`], for a result that this trail's run has not reached.
    fn locate_unreached(&self, result: &Unreached<'_>) -> Option<(Address, bool)> {
        match &self.scope {
            Scope::Kept(kept) => kept.get(&*result.next_address).cloned(),
            Scope::Source | Scope::Child(_) => self.locate_earlier(&source_address(result.step)),
        }
    }

    /// The trail to some steps of an earlier run.
    fn in_earlier(&self, run: RunId, steps: BTreeMap<String, (Address, bool)>) -> Self {
        Self {
            scope: Scope::Kept(steps),
            map: self.map.clone(),
            ..Self::new(run, &[])
        }
    }

    /// The trail into the child run of a step, for which `via` stands in the source.
    fn in_child(&self, run: RunId, via: Address, from: Vec<String>, keeps_results: bool) -> Self {
        Self {
            from,
            scope: Scope::Child(via),
            keeps_results,
            map: self.map.clone(),
            ..Self::new(run, &[])
        }
    }

    /// Whether a call in an item needs its reference, and gets another one in the fork.
    fn loses_reference(&self, run: &Run, step: StepIndex) -> bool {
        self.map.is_some()
            && run.needs_its_reference(step)
            && !(self.keeps_results && run.can_pass_on_references())
    }

    /// The names in `from` for the child run of each step.
    fn names_in_children(&self, run: &Run) -> BTreeMap<StepIndex, Vec<String>> {
        let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for forgotten in self.named(run) {
            let step = forgotten.step;
            // The child of a slice runs the same loop, so a name for all items of the slice is that of the loop there.
            let whole_loop = || {
                run.slice_of(step)?;
                let (_, is_named) = self.locate(run, step)?;
                let id = run.definition(step)?.id.as_str();
                is_named.then(|| id.to_owned())
            };
            let inside = forgotten.inside.or_else(whole_loop);
            names.entry(step).or_default().extend(inside);
        }
        names
    }
}

impl Inheritance {
    /// Makes the fork warn of these calls when it starts. A node of an earlier release cannot load such a fork.
    #[doc(hidden)]
    pub fn foresee_repeats(&mut self, calls: Vec<StandingCall>) {
        self.repeats = calls.into_iter().take(WARNINGS).map(|it| it.at).collect();
    }
}

impl Run {
    /// The at-most-once calls of a trail's run that stand and are not reused, and the further trails.
    #[doc(hidden)]
    pub fn standing_calls(&self, trail: &Trail, reuse: &Reuse) -> (Vec<StandingCall>, Vec<Trail>) {
        let (mut calls, mut trails, mut kept) = (Vec::new(), Vec::new(), BTreeMap::new());
        let mut names = trail.names_in_children(self);
        let is_in_child = matches!(trail.scope, Scope::Child(_));
        let selection = self.select(&trail.named(self), trail.items);
        let payments = Payments::of(self);
        for (step, keeps_results) in self.steps_outside(trail, reuse, &selection) {
            let Some(((via, named), address)) = trail.locate(self, step).zip(self.address(step))
            else {
                continue;
            };
            let kept_child = || Some(self.kept(step)?.child?.0);
            let mut earlier = self.as_earlier(step);
            // A retry's leave to repeat a call holds for its own run, and not for a fork.
            if self.has_raised_before_retry(step) {
                earlier.state = EffectState::InDoubt(Doubted::Raised);
            }
            if self.is_map(step) {
                let mut choice = self.choice(step, &selection, trail.items);
                choice.keeps_failures &= !self.may_be_tried_again(step);
                // A map in another run keeps its items only if the fork forks that run too.
                choice.is_forgotten |= !matches!(trail.scope, Scope::Source)
                    && !trail.keeps_results
                    && !reuse.has_items(self.id, &address);
                let redoes_failures = !choice.keeps_failures && !choice.is_forgotten;
                let later = redoes_failures.then(|| payments.after(step)).flatten();
                calls.extend(later.and_then(|call| trail.call_after_map(self, call, &via)));
                trails.extend(self.item_trails(trail, MapId::Step(step), &via, &choice));
            } else if self.ruling_on_fork(step, earlier, is_in_child) != Ruling::Begin
                || trail.loses_reference(self, step)
            {
                let at = ForkedCall {
                    run_id: self.id,
                    step: address,
                    via,
                };
                let state = earlier.state;
                let map = trail.map.clone();
                calls.push(StandingCall {
                    at,
                    named,
                    state,
                    map,
                });
            } else if let Some(run) = self.child(step).or_else(kept_child) {
                let from = names.remove(&step).unwrap_or_default();
                trails.push(trail.in_child(run, via, from, keeps_results));
            } else if let Some(copy) = self.kept(step).filter(|_| self.wait(step).is_none()) {
                // A kept step shows neither the calls inside it, nor whether its tool was at most once.
                kept.insert(copy.source_step.to_string(), (via, named));
            }
        }
        for result in self.unreached_outside(trail, reuse, &selection) {
            let Some((via, named)) = trail.locate_unreached(&result) else {
                continue;
            };
            if let Some(run) = result.child {
                let keeps_results = trail.keeps_results && result.from_in_child.is_some();
                let from = result.from_in_child.unwrap_or_default();
                trails.push(trail.in_child(run, via, from, keeps_results));
            } else {
                let address = result.step.source_step.to_string();
                kept.entry(address).or_insert((via, named));
            }
        }
        trails.extend(self.trails_of_unreached_maps(trail));
        trails.extend(self.trails_of_foreseen_repeats(trail));
        if let Some(run) = self.forked_from().filter(|_| !kept.is_empty()) {
            trails.push(trail.in_earlier(run, kept));
        }
        (calls, trails)
    }

    /// In a source that is a fork itself: the results that it has not reached, and that the next fork does not reuse.
    fn unreached_outside(
        &self,
        trail: &Trail,
        reuse: &Reuse,
        selection: &Selection,
    ) -> Vec<Unreached<'_>> {
        let mut results = self.unreached_results(selection);
        results.retain(|result| {
            let is_reused = reuse.has_unreached(self.id, result.event)
                || trail.keeps_results && result.condition.is_some();
            !is_reused && self.mode().has_effects()
        });
        results
    }

    /// In a source that is a fork itself: the trails to the calls that it has warned of, has no copy of, and has not made
    /// again. Nobody has named those, and they still stand.
    fn trails_of_foreseen_repeats(&self, trail: &Trail) -> Vec<Trail> {
        let Some(memory) = self
            .facts
            .memory
            .as_ref()
            .filter(|it| !it.repeats.is_empty())
        else {
            return Vec::new();
        };
        let maps = self.facts.children.maps.of_source();
        let mut copied =
            BTreeSet::from_iter(maps.map(|(_, map)| map.about.source_step.to_string()));
        copied.extend(memory.steps.values().map(source_address));
        let is_covered = |address: &str| {
            let is_passed = |step| {
                self.status_of(step) == Some(StepStatus::Completed)
                    || self.is_keepable(step) && self.has_started(step)
            };
            copied.contains(address) || self.find(address).is_some_and(is_passed)
        };
        let trail_to = |call: &ForkedCall| {
            let via = call.via.as_str();
            let around = via.match_indices(['.', ':']).map(|(end, _)| &via[..end]);
            if around.chain([via]).any(is_covered) {
                return None;
            }
            let step = (call.step.to_string(), trail.locate_earlier(via)?);
            Some(trail.in_earlier(call.run_id, BTreeMap::from([step])))
        };
        memory.repeats.iter().filter_map(trail_to).collect()
    }

    /// In a source that is a fork itself: the trails into the maps that it has copied and not reached, and so passes on.
    fn trails_of_unreached_maps(&self, trail: &Trail) -> Vec<Trail> {
        let mut trails = Vec::new();
        for (id, source) in self.facts.children.maps.of_source() {
            let via = match &trail.scope {
                Scope::Source => &source.about.source_step,
                Scope::Child(via) => via,
                Scope::Kept(_) => break,
            };
            trails.extend(self.item_trails(trail, id, via, &Choice::default()));
        }
        trails
    }

    /// The trails into the items of a map that a fork runs again. `via` is the source's step for the map.
    fn item_trails(&self, trail: &Trail, id: MapId, via: &Address, choice: &Choice) -> Vec<Trail> {
        let (maps, mut trails) = (&self.facts.children.maps, Vec::new());
        let is_current = maps.get(id).is_some_and(|map| map.is_current());
        for (index, _, item) in maps.owned_by(id).filter(|_| is_current) {
            let (source, mut from) = match choice.fate(index, item) {
                Fate::Kept => continue,
                Fate::Forked(from) => (self.source_for_fork(id, index, item), from),
                Fate::Forgotten => (None, Vec::new()),
            };
            from.extend(source.iter().flat_map(|it| it.from.clone()));
            let (via, map) = match trail.scope {
                Scope::Source => (Address::new(format!("{via}.{index}")), Some(via.clone())),
                Scope::Child(_) | Scope::Kept(_) => (via.clone(), trail.map.clone()),
            };
            trails.extend(Self::runs_of_item(item).map(|run| Trail {
                scope: Scope::Child(via.clone()),
                keeps_results: source.as_ref().is_some_and(|it| it.run == run),
                map: map.clone(),
                is_item: true,
                ..Trail::new(run, &from)
            }));
        }
        trails
    }

    /// Whether the step is a map that has failed, and whose function may yet make it again.
    fn may_be_tried_again(&self, step: StepIndex) -> bool {
        let code = self.record_around(step).and_then(|record| record.code);
        self.is_map(step)
            && self.status_of(step) == Some(StepStatus::Failed)
            && code.and_then(|code| self.status_of(code)) != Some(StepStatus::Completed)
    }

    /// The ruling on a guarded fork that may make the call of a step again.
    pub(super) fn ruling_on_fork(
        &self,
        step: StepIndex,
        call: Earlier,
        is_in_child: bool,
    ) -> Ruling {
        let occasion = Occasion::Fork {
            is_guarded: true,
            is_in_child,
            has_attempt: self.status_of(step) == Some(StepStatus::Running),
        };
        may_begin(occasion, call)
    }

    /// The steps that can have a lasting effect, and that a fork does not reuse, nor any step around them. Each comes with
    /// whether the results inside its child run are reused all the same.
    fn steps_outside(
        &self,
        trail: &Trail,
        reuse: &Reuse,
        selection: &Selection,
    ) -> Vec<(StepIndex, bool)> {
        let (mut left_out, mut found) = (BTreeSet::new(), Vec::new());
        let steps = (0..self.steps.len()).map(StepIndex::from_position);
        // A step has a higher index than those around it.
        for step in steps.filter(|_| self.mode().has_effects()) {
            let name = self.name_of(step);
            // No dry run shows what the run of an item keeps, since only a function starts it.
            let is_lost = trail.is_item
                && (selection.changed.contains(&step)
                    || (self.outward_steps(step)).any(|it| selection.forgotten.contains(&it)));
            let is_open = is_lost || self.may_be_tried_again(step);
            let has_result = !is_open
                && (self.status_of(step) == Some(StepStatus::Completed) || self.is_inherited(step));
            let is_offered = !is_open && reuse.has(self.id, name.clone());
            if self.outward_steps(step).any(|it| left_out.contains(&it))
                || self.facts.graph.undone_by(step).is_some()
                || self.undone_with(step).is_some()
                // An agent that began anew after undos leaves old steps behind, to which no address leads.
                || self.find(&name) != Some(step)
                // A child without a result is forked in turn, and makes its unfinished calls again.
                || is_offered && (has_result || self.child(step).is_none())
                || trail.keeps_results && has_result
            {
                left_out.insert(step);
            } else if !self.executor(step).is_body_of_parent()
                && !self.definition(step).is_some_and(Step::is_pure)
            {
                let is_forgotten = is_lost && !selection.in_children.contains_key(&step);
                found.push((step, is_offered || trail.keeps_results && !is_forgotten));
            }
        }
        found
    }

    /// In a fork: the at-most-once calls of its source that it may make again, and that nobody has named.
    #[doc(hidden)]
    pub fn foreseen_repeats(&self) -> &[ForkedCall] {
        self.facts.memory.as_ref().map_or(&[][..], |it| &it.repeats)
    }

    /// The fold of `repeats_foreseen`.
    pub(in crate::run) fn fold_repeats_foreseen(&mut self, calls: Vec<ForkedCall>) {
        if let Some(memory) = &mut self.facts.memory {
            memory.repeats = calls;
        }
    }
}
