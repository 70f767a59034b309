//! Finds the step that an answer is for. The sender may name it by its id, by its address or through a link, and the
//! answer may be *early*: it may arrive before the question is asked.
//!
//! Suppose that somebody approves `review` while the step before it is still running. The step `review` has not begun.
//! It may not even be in the run yet, or be one of many with that id, as in a loop. So the early answer is buffered
//! under the id, and is accepted only if no other step of the plan could take it.
//!
//! A *place* (`LinkPlace`) is the name of a wait, optionally narrowed to one item of a loop, as in `review@page.3`.

use std::sync::Arc;

use super::signal::WAITS_LISTED;
use super::signals::Answer;
use crate::ids::{Address, StepIndex};
use crate::plan::Step;
use crate::run::graph::places::NAMED;
use crate::run::{LinkPlace, LinkTarget, Rejected, Run, SignalTo, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// The step that an answer with only this step id is for; `None` if the answer is early.
    pub(super) fn questioned(&self, id: &str) -> Result<Option<StepIndex>, Rejected> {
        let place = LinkPlace::anywhere(id);
        let found = self.open_at(&place);
        // If one step with this id is asking now, the answer is for it. If several are, the sender has to choose.
        let is_open = match &found {
            Ok(step) => step.is_some_and(|step| self.is_open(step)),
            Err(error) => matches!(error, Rejected::SeveralWait(_)),
        };
        if is_open {
            return found;
        }
        // None is asking, so the answer is early or late. The id must then be unambiguous both in the run and in the
        // plan, or the answer might end another wait than its sender meant.
        let steps = (0..self.steps.len()).map(StepIndex::from_position);
        let in_run = steps.filter(|step| self.is_at(*step, &place)).take(NAMED);
        let in_run: Vec<String> = in_run.map(|step| self.name_of(step)).collect();
        let planned = self.planned_addresses(id);
        match (in_run.len(), planned.len()) {
            (0 | 1, 0 | 1) => found,
            (0 | 1, _) => Err(Rejected::SeveralWait(planned)),
            _ => Err(Rejected::SeveralWait(in_run)),
        }
    }

    /// The step that an answer with this address is for; `None` if the answer is early.
    pub(super) fn addressed(&self, address: &Address) -> Result<Option<StepIndex>, Rejected> {
        let status = (self.find(address.as_str()))
            .and_then(|step| self.step(step))
            .map(|state| state.status);
        let is_early = status.is_none_or(|status| status == StepStatus::Pending);
        let planned = self.planned_step(address.as_str()).filter(|_| is_early);
        // Unless the address names a planned wait that has not begun, the step must be asking, or have an answer
        // already.
        let (Some(plan), Some(name)) = (&self.plan, planned.and_then(Step::answers_to)) else {
            return self.answerable(address).map(Some);
        };
        // An early answer is buffered under the step's id and loses its address. That is safe only for a question whose
        // id has no other address in the plan, which rules out steps in loops.
        let is_question = plan.answers.questions.contains(name);
        match &*self.planned_addresses(name) {
            [only] if is_question && only == address.as_str() => Ok(None),
            _ => Err(Rejected::NotAsked(address.to_string())),
        }
    }

    /// The step for an answer to one particular question, which the step at `address` asked at the time `since`. If the
    /// step now asks another question, the answer is refused, since its sender has not seen that one.
    pub(super) fn asking_since(
        &self,
        address: &Address,
        since: Timestamp,
    ) -> Result<StepIndex, Rejected> {
        // A workflow's function keeps no trace of a decision that it has waited for, so it looks like a step that never
        // asked. If it has begun a wait or an attempt at `since` or later, say instead that the wait is over.
        let has_moved_on = || {
            let state = self.find(address.as_str()).and_then(|step| self.step(step));
            state.is_some_and(|state| state.attempted_at >= since)
        };
        let step = self
            .answerable(address)
            .map_err(|rejected| match rejected {
                Rejected::NoSuchWait { .. } if has_moved_on() => {
                    Rejected::WaitIsOver(address.to_string())
                }
                _ => rejected,
            })?;
        let is_other = self
            .step(step)
            .is_some_and(|state| state.attempted_at != since);
        match is_other && self.is_open(step) {
            true => Err(Rejected::AsksAgain(address.to_string())),
            false => Ok(step),
        }
    }

    /// The place under which a signal is buffered if no step has asked for it yet.
    pub(super) fn place_of(&self, to: &SignalTo) -> LinkPlace {
        match to {
            SignalTo::Name(name) => LinkPlace::anywhere(name.clone()),
            SignalTo::Step(address) | SignalTo::Question(address, _) => {
                let name = self
                    .planned_step(address.as_str())
                    .and_then(Step::answers_to);
                LinkPlace::anywhere(name.unwrap_or(address.as_str()))
            }
            SignalTo::Link(link) => match link.place.question() {
                Some((step, _)) => LinkPlace::anywhere(self.name_of(step)),
                None => link.place.clone(),
            },
        }
    }

    /// The buffered answer that a question at this place will take. `None` for signals, since each of those counts
    /// separately.
    pub(super) fn early_answer(&self, place: &LinkPlace) -> Option<Answer> {
        let answers = &self.plan.as_deref()?.answers;
        if !answers.questions.contains(&*place.name) {
            return None;
        }
        // An answer through the link of one loop item is buffered as `name@item`. Look for that before the plain name.
        let is_here = |kept: &&Arc<str>| {
            kept.split_once('@')
                .is_some_and(|(_, item)| place.overlaps(item))
        };
        let linked = self
            .facts
            .signals
            .kept_in_items(&place.name)
            .into_iter()
            .find(is_here);
        self.facts.signals.early(linked.unwrap_or(&place.name))
    }

    /// The planned waits at this place that have not begun yet, or all of them if every one has begun.
    pub(in crate::run) fn planned_at(&self, place: &LinkPlace) -> Vec<&Step> {
        let mut addresses = self.planned_addresses(&place.name);
        addresses.retain(|address| place.overlaps(address));
        let is_to_come = |address: &String| {
            let state = self.find(address).and_then(|step| self.step(step));
            state.is_none_or(|state| state.status == StepStatus::Pending)
        };
        if addresses.iter().any(is_to_come) {
            addresses.retain(is_to_come);
        }
        // A `*` stands for the number of a loop's item or iteration. They share one definition, so any number will do.
        let step = |address: &String| self.planned_step(&address.replace('*', "1"));
        addresses.iter().filter_map(step).collect()
    }

    /// The step that an answer through this link is for; `None` if the answer is early.
    pub(super) fn linked(&self, link: &LinkTarget) -> Result<Option<StepIndex>, Rejected> {
        // The link from a notification names one particular question.
        if let Some(question) = link.place.question() {
            return self.asker(question).map(Some);
        }
        // Any other link names a place, and its sender may choose one of the steps that wait there.
        let Some(address) = &link.step else {
            return self.open_at(&link.place);
        };
        let step = self.find(address.as_str()).filter(|step| {
            // A link can only answer the waits at its own place.
            self.is_at(*step, &link.place) && self.has_asked(*step)
        });
        let Some(step) = step else {
            let open = self.waits_at(&link.place).into_iter().take(WAITS_LISTED);
            return Err(Rejected::NoSuchWait {
                name: address.to_string(),
                known: open.map(|step| self.name_of(step)).collect(),
            });
        };
        // If the step has asked again since the page was shown, the answer is for the old question.
        let asked = self.step(step).map(|state| state.attempt);
        match link.attempt {
            Some(shown) if asked != Some(shown) => Err(Rejected::WaitIsOver(self.name_of(step))),
            Some(_) | None => self.answerable(address).map(Some),
        }
    }
}
