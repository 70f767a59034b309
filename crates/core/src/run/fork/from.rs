//! Resolves a fork's option `from`, which names steps of the source run that must run again. The fork *forgets* their
//! results, and those of all steps that follow from them. A step has the same name whether or not it runs in a child
//! run.
//!
//! The *words* of an address are its pieces between dots, and its *place* is the address without its numbers. A *turn*
//! is one iteration of an `until` loop or an agent, and a *slice* is a range of a loop's items that one child run
//! executes.

use std::collections::BTreeSet;

use super::key::place;
use crate::ids::StepIndex;
use crate::plan::{BodyKind, Plan, Step};
use crate::run::Run;

/// A step of the source that `from` names, or whose child run has such a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forgotten {
    pub(super) step: StepIndex,
    /// The name in the child run.
    pub(super) inside: Option<String>,
}

/// The rest of `name` after `prefix` and a dot.
fn behind_prefix<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    name.strip_prefix(prefix)?.strip_prefix('.')
}

/// The planned step that these words of an address lead to from `step`, also in child runs.
fn planned_inside<'a>(plan: &'a Plan, step: &'a Step, words: &str) -> Option<&'a Step> {
    words.split('.').try_fold(step, |step, word| {
        if word.parse::<u32>().is_ok() {
            return (step.repeat.is_some() || step.driver().is_some()).then_some(step);
        }
        let mut body = plan.body(step.carried_out()?);
        while matches!(body.kind, BodyKind::Single) {
            body = plan.body(body.steps.first()?.carried_out()?);
        }
        body.steps.get(body.index.get(word)?.position())
    })
}

impl Run {
    /// The steps that one name in `from` selects, for a fork with this plan. The name can be an address, an item or
    /// turn, or an address without its numbers. Returns `None` if the name is unknown.
    pub fn steps_named(&self, name: &str, plan: Option<&Plan>) -> Option<Vec<Forgotten>> {
        let steps = (0..self.steps.len()).map(StepIndex::from_position);
        let mut named = Vec::from_iter(steps.filter_map(|step| self.named_at(step, name)));
        // In the new plan, other steps may depend on the named one.
        let Some((root, first)) =
            plan.and_then(|plan| Some((&plan.root, *plan.root.index.get(name)?)))
        else {
            let is_planned = place(name) == name && self.planned_step(name).is_some();
            return (!named.is_empty() || is_planned).then_some(named);
        };
        let (mut open, mut seen) = (vec![first], BTreeSet::new());
        while let Some(step) = open.pop().and_then(|step| root.steps.get(step.position())) {
            let found = self.find(step.id.as_str());
            named.extend(found.map(|step| Forgotten { step, inside: None }));
            open.extend(step.dependents.iter().filter(|next| seen.insert(**next)));
        }
        Some(named)
    }

    fn named_at(&self, step: StepIndex, name: &str) -> Option<Forgotten> {
        let address = self.name_of(step);
        // The number in the address of a slice is not that of an item.
        let has_many = self
            .slice_of(step)
            .is_some_and(|(_, slices, _)| slices.size > 1);
        let is_whole = place(&address) == name
            || behind_prefix(&address, name).is_some()
            || address == name && !has_many;
        let inside = match is_whole {
            true => None,
            false => Some(self.name_in_child(step, &address, name)?),
        };
        Some(Forgotten { step, inside })
    }

    /// Translates a name in `from` into the name that the child run of `step` uses; `None` if it names nothing there.
    fn name_in_child(&self, step: StepIndex, address: &str, name: &str) -> Option<String> {
        let definition = self.definition(step).filter(|step| step.is_child())?;
        let is_planned = |words: &&str| {
            let plan = self.plan.as_deref();
            plan.is_some_and(|plan| planned_inside(plan, definition, words).is_some())
        };
        let in_all = behind_prefix(name, &place(address)).filter(|_| place(name) == name);
        let Some((around, _, first)) = self.slice_of(step) else {
            let words = in_all.or_else(|| behind_prefix(name, address));
            return words.filter(is_planned).map(str::to_owned);
        };
        let id = definition.id.as_str();
        if in_all.is_some() {
            return in_all
                .filter(is_planned)
                .map(|words| format!("{id}.{words}"));
        }
        let words = behind_prefix(name, &self.name_of(around))?;
        let (index, inside) = words.split_at(words.find('.').unwrap_or(words.len()));
        let offset = index.parse::<u32>().ok()?.checked_sub(first)?;
        let (count, _) = self.items_in(self.facts.graph.part_of(step))?;
        // If this run is itself a fork and reused the child of a single item, that item may have had another index in
        // the child.
        let kept = self.kept(step).and_then(|kept| kept.items.as_ref());
        let first = kept.map_or(first, |items| items.first);
        (offset < count && inside.strip_prefix('.').as_ref().is_none_or(is_planned))
            .then(|| format!("{id}.{}{inside}", first + offset))
    }

    /// Returns two sets: the steps that are forgotten as a whole, including all that follow from them; and those same
    /// steps together with the steps around them.
    pub(super) fn behind(&self, from: &[Forgotten]) -> (BTreeSet<StepIndex>, BTreeSet<StepIndex>) {
        let whole = from.iter().filter(|named| named.inside.is_none());
        let (mut forgotten, mut changed) = (
            BTreeSet::from_iter(whole.map(|named| named.step)),
            BTreeSet::new(),
        );
        let mut open = Vec::from_iter(from.iter().map(|named| named.step));
        while let Some(step) = open.pop() {
            let found = self
                .definition(step)
                .zip(self.facts.graph.part(self.facts.graph.part_of(step)));
            let Some((definition, part)) = found.filter(|_| changed.insert(step)) else {
                continue;
            };
            let turns = part
                .parent
                .filter(|around| self.has_turns(*around))
                .into_iter();
            let next_turn = turns
                .flat_map(|around| self.facts.graph.parts_inside(around))
                .filter(|other| {
                    other.number == part.number + 1
                        || other.number == part.number && part.call == 0 && other.call > 0
                });
            let later = next_turn.flat_map(|turn| {
                let count = self
                    .plan
                    .as_ref()
                    .map_or(0, |plan| plan.body(turn.body).steps.len());
                (0..count).map(move |offset| turn.first.plus(StepIndex::from_position(offset)))
            });
            let next = self.siblings(step, &definition.dependents).chain(later);
            open.extend(
                next.filter(|step| forgotten.insert(*step))
                    .chain(part.parent),
            );
        }
        (forgotten, changed)
    }
}
