//! Matches signals and answers with the steps that wait for them.
//!
//! A signal is sent to a name such as `paid`, and any wait of that name can take it. In a loop there is one such wait
//! for each item, so an answer link leads to a *place*: the name, optionally narrowed to a part of the run, as in
//! `paid@page.3`. A signal that arrives before its wait is buffered (*kept*) under the name or place that it was sent
//! to. The wait may not even be in the run yet, if its loop has not reached the item, and is then looked up in the
//! plan.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::WaitKind;
use crate::ids::{BodyIndex, Seq, StepIndex};
use crate::plan::{BodyKind, Plan, Step};
use crate::run::waits::names::key_of;
use crate::run::waits::signals::{Given, PlannedWait};
use crate::run::{LinkPlace, Run};

/// The maximum number of addresses that a search for a name returns.
pub(in crate::run) const NAMED: usize = 100;

impl Run {
    /// The definition of the step that has this address, or will have it once its group or loop has begun.
    pub(in crate::run) fn planned_step(&self, address: &str) -> Option<&Step> {
        let plan = self.plan.as_deref()?;
        let mut words = address.split('.').peekable();
        let mut body = &plan.root;
        loop {
            let step = match body.kind {
                // A step that a loop repeats as a whole has the loop's name, so it takes no word of the address.
                BodyKind::Single => body.steps.first()?,
                _ => {
                    let index = body.index.get(words.next()?)?;
                    body.steps.get(index.position())?
                }
            };
            if words.peek().is_none() {
                return Some(step);
            }
            // The steps that an agent or a workflow adds at run time are not in the plan.
            if step.driver().is_some() {
                return None;
            }
            if step.repeat.is_some() {
                // Any number will do, since all items and iterations have the same definition.
                words.next()?.parse::<u32>().ok()?;
            }
            body = plan.body(step.body()?);
            // An address that ends with the number names an item with several steps, and not a step.
            if words.peek().is_none() && !matches!(body.kind, BodyKind::Single) {
                return None;
            }
        }
    }

    /// The addresses of the steps that can be answered under this name, with `*` for the numbers of items and
    /// iterations.
    pub(in crate::run) fn planned_addresses(&self, name: &str) -> Vec<String> {
        let mut search = Search {
            name,
            empty: BTreeSet::new(),
            found: Vec::new(),
        };
        if let Some(plan) = self.plan.as_deref() {
            search.look(plan, BodyIndex(0), "");
        }
        search.found
    }

    /// Whether a step waits for what is sent to this place, or may do so.
    pub(in crate::run) fn is_at(&self, step: StepIndex, place: &LinkPlace) -> bool {
        let Some(plan) = self.plan.as_deref() else {
            return false;
        };
        self.awaited_name(step) == Some(&*place.name)
            && place
                .item
                .as_deref()
                .is_none_or(|item| self.facts.graph.is_in_item(plan, step, item))
    }

    /// Identifies the wait of this step by its position in the plan, which is the same for all items of a loop.
    pub(in crate::run) fn planned_wait(&self, step: StepIndex) -> PlannedWait {
        let part = self.facts.graph.part(self.facts.graph.part_of(step));
        part.map_or((BodyIndex(0), step.0), |part| {
            (part.body, step.0 - part.first.0)
        })
    }

    /// The key under which the next signal for this step is buffered: that of the step's own name, or of a link to it,
    /// whichever has the oldest signal. An empty key matches no buffered signal.
    pub(in crate::run) fn kept_for(&self, step: StepIndex) -> Option<Arc<str>> {
        let definition = self.definition(step)?;
        let name = self.awaited_name(step)?;
        if definition.approvers().is_some() {
            // What was sent to another wait of this name was not checked against its approvers.
            return Some("".into());
        }
        // The candidates are the plain name, and each place with buffered signals that covers this step.
        let is_here = |kept: &&Arc<str>| {
            let place = LinkPlace::read(kept);
            place.is_some_and(|place| self.is_at(step, &place))
        };
        let linked = self
            .facts
            .signals
            .kept_in_items(name)
            .into_iter()
            .filter(is_here);
        let names = linked.cloned().chain([key_of(name)]);
        let wait = self.planned_wait(step);
        let next = |name: &str| self.facts.signals.oldest(name, wait);
        let oldest =
            names.min_by_key(|name| next(name).map_or(Seq(u64::MAX), |given| given.seq))?;
        // Nobody checked whether the sender of a plain signal may answer a question, so the signal stays buffered.
        let is_question = || {
            self.wait(step)
                .is_some_and(|wait| wait.kind() != WaitKind::Signal)
        };
        Some(
            if next(&oldest).is_some_and(|given| given.is_mere_signal) && is_question() {
                "".into()
            } else {
                oldest
            },
        )
    }

    /// The signal or answer that would end this step's wait, if one has arrived.
    pub(in crate::run) fn signal_for(&self, step: StepIndex) -> Option<&Given> {
        let name = self.kept_for(step)?;
        self.facts
            .signals
            .for_step(step, &name, self.planned_wait(step))
    }
}

/// A search for the steps that can be answered under a name.
struct Search<'a> {
    name: &'a str,
    /// The bodies that are known to have no such step. Several steps may carry out the same plan, which is then
    /// searched only once.
    empty: BTreeSet<BodyIndex>,
    found: Vec<String>,
}

impl Search<'_> {
    /// Searches a list of steps and the lists inside it. The list belongs to the step with the address `around`.
    fn look(&mut self, plan: &Plan, index: BodyIndex, around: &str) {
        let before = self.found.len();
        let body = plan.body(index);
        for step in &body.steps {
            if self.found.len() >= NAMED {
                return;
            }
            let address = || match (&body.kind, around) {
                (BodyKind::Single, _) => around.to_owned(),
                (_, "") => step.id.to_string(),
                _ => format!("{around}.{}", step.id),
            };
            if step.answers_to() == Some(self.name) {
                self.found.push(address());
            } else if let Some(inner) = step.body().filter(|inner| !self.empty.contains(inner)) {
                let number = if step.repeat.is_some() { ".*" } else { "" };
                self.look(plan, inner, &format!("{}{number}", address()));
            }
        }
        if self.found.len() == before {
            self.empty.insert(index);
        }
    }
}
