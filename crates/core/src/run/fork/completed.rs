//! Finds the completed at-most-once calls that a fork would make again, such as a payment behind the step that `from`
//! names, or one whose input has changed.
//!
//! It takes two stages. A dry run of the fork shows which results it [reuses](super::reuse). Then the source is searched
//! for the calls that lie outside of those. The core reads no other run, so that search returns a [`Trail`] wherever it
//! has to go on in one: in a child run, or in the run from which the source has itself kept a step.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::key::place;
use super::reuse::Reuse;
use crate::ids::{Address, RunId, StepIndex};
use crate::plan::Step;
use crate::run::{EffectState, Repetition, Ruling, Run};

/// A completed at-most-once call whose result a fork may not take.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CompletedCall {
    /// The run that has made the call.
    pub run_id: RunId,
    /// The address of the call in that run.
    pub step: Address,
    /// The step of the source that stands for the call, and that `repeat` names.
    pub via: Address,
    /// Whether `from` names the call itself.
    pub named: bool,
}

/// A run to search for completed calls.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Trail {
    /// The run.
    pub run: RunId,
    /// The names in `from`, as that run knows them.
    from: Vec<String>,
    scope: Scope,
}

/// Which steps of a run are searched, and what stands for them in the source.
#[derive(Clone, Debug)]
enum Scope {
    /// All steps of the source itself.
    Source,
    /// All steps of a run below this step of the source.
    Child(Address),
    /// Only these steps, which a fork has kept. Each has its step in the source, and whether `from` names that.
    Kept(BTreeMap<String, (Address, bool)>),
}

impl Trail {
    /// The beginning of the search for a fork of `source` with these names in `from`.
    pub fn new(source: RunId, from: &[String]) -> Self {
        Self {
            run: source,
            from: from.to_vec(),
            scope: Scope::Source,
        }
    }

    /// The source's step for a step of this trail's run, and whether `from` names the step itself. It is `None` for a
    /// step that is not searched.
    fn locate(&self, run: &Run, step: StepIndex) -> Option<(Address, bool)> {
        let address = run.address(step)?;
        // Without its numbers, the address of an agent's call is that of the agent.
        let general = (run.facts.graph.call(step).is_none()).then(|| place(address.as_str()));
        let is_named = (self.from.iter())
            .any(|name| name == address.as_str() || Some(name) == general.as_ref());
        match &self.scope {
            Scope::Source => Some((address, is_named)),
            Scope::Child(via) => Some((via.clone(), is_named)),
            Scope::Kept(kept) => run.outward_steps(step).find_map(|around| {
                let (via, is_named) = kept.get(&run.name_of(around))?;
                Some((via.clone(), *is_named && around == step))
            }),
        }
    }

    /// The names in `from` for the child run of each step.
    fn names_in_children(&self, run: &Run) -> BTreeMap<StepIndex, Vec<String>> {
        let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let named = (self.from.iter()).filter_map(|name| run.steps_named(name, None));
        for forgotten in named.flatten() {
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

impl Run {
    /// The completed at-most-once calls of a trail's run that are neither undone nor reused, and the further trails.
    #[doc(hidden)]
    pub fn completed_calls(
        &self,
        trail: &Trail,
        reuse: &Reuse,
    ) -> (Vec<CompletedCall>, Vec<Trail>) {
        let (mut calls, mut trails, mut kept) = (Vec::new(), Vec::new(), BTreeMap::new());
        let mut names = trail.names_in_children(self);
        for step in self.steps_outside(reuse) {
            let Some(((via, named), address)) = trail.locate(self, step).zip(self.address(step))
            else {
                continue;
            };
            let kept_child = || Some(self.kept(step)?.child?.0);
            if self.effect_state(step) == EffectState::Done
                && self.is_call_at_most_once(step)
                && self.ruling_on_repeat(step, Repetition::Anew, false) == Ruling::Ask
            {
                calls.push(CompletedCall {
                    run_id: self.id,
                    step: address,
                    via,
                    named,
                });
            } else if let Some(run) = self.child(step).or_else(kept_child) {
                let (from, scope) = (names.remove(&step).unwrap_or_default(), Scope::Child(via));
                trails.push(Trail { run, from, scope });
            } else if let Some(copy) = self.kept(step).filter(|_| self.wait(step).is_none()) {
                // A kept step shows neither the calls inside it, nor whether its tool was at most once.
                kept.insert(copy.source_step.to_string(), (via, named));
            }
        }
        if let Some(run) = self.forked_from().filter(|_| !kept.is_empty()) {
            let (from, scope) = (Vec::new(), Scope::Kept(kept));
            trails.push(Trail { run, from, scope });
        }
        (calls, trails)
    }

    /// The steps that can have a lasting effect, and that a fork does not reuse, nor any step around them.
    fn steps_outside(&self, reuse: &Reuse) -> Vec<StepIndex> {
        let (mut left_out, mut found) = (BTreeSet::new(), Vec::new());
        let steps = (0..self.steps.len()).map(StepIndex::from_position);
        // A step has a higher index than those around it.
        for step in steps.filter(|_| self.mode().has_effects()) {
            let name = self.name_of(step);
            if self.outward_steps(step).any(|it| left_out.contains(&it))
                || self.facts.graph.undone_by(step).is_some()
                || self.undone_with(step).is_some()
                // An agent that began anew after undos leaves old steps behind, to which no address leads.
                || self.find(&name) != Some(step)
                || reuse.has(self.id, name)
            {
                left_out.insert(step);
            } else if !self.executor(step).is_body_of_parent()
                && !self.definition(step).is_some_and(Step::is_pure)
            {
                found.push(step);
            }
        }
        found
    }
}
