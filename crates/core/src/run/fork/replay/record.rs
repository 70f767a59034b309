//! Lists what a run has done, so that a replay can be compared with its source.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::json;

use super::calls::{Asked, sum};
use crate::budget::BudgetKind;
use crate::ids::{PartIndex, RunId, StepIndex};
use crate::json::Json;
use crate::money::Usd;
use crate::replay::{Call, Record};
use crate::run::values::hide;
use crate::run::{Run, StepStatus};

/// A child run whose calls belong into a [`Record`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildRecord {
    /// The child.
    pub run: RunId,
    /// The address of its step.
    pub step: String,
    /// How many of the parent's own calls come before its calls.
    pub after: usize,
}

impl Record {
    /// Puts the records of its children into this one. They must be in the order in which [`Run::case_record`] has them.
    pub fn include(&mut self, children: Vec<(ChildRecord, Self)>) {
        let (mut own, mut taken) = (std::mem::take(&mut self.calls).into_iter(), 0);
        for (place, child) in children {
            self.calls.extend(own.by_ref().take(place.after - taken));
            taken = place.after;
            self.calls.extend(child.calls.into_iter().map(|call| Call {
                step: format!("{}/{}", place.step, call.step),
                ..call
            }));
            self.turns += child.turns;
            self.cost_usd = sum(self.cost_usd, child.cost_usd);
            self.is_approximate |= child.is_approximate;
        }
        self.calls.extend(own);
    }
}

impl Run {
    /// What the run itself has done, and its children. Only for a copy of the run that takes no turns.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn case_record(&mut self) -> Result<(Record, Vec<ChildRecord>), Vec<Json>> {
        let accepted = self.accepted.as_deref();
        let mut record = Record {
            run_id: self.id,
            source: self.forked_from().filter(|_| self.is_replay()),
            status: self.status(),
            reason: self.failure,
            error: self.error.clone(),
            labels: accepted.map(|run| run.labels.clone()).unwrap_or_default(),
            input: accepted.map_or_else(Json::null, |run| self.whole_value(&run.input)),
            result: self.result.as_ref().map(|result| self.whole_value(result)),
            calls: Vec::new(),
            turns: 0,
            cost_usd: Some(Usd(0)),
            spent_usd: self
                .spent(None)
                .and_then(|spent| spent.of(BudgetKind::Usd))
                .map(Usd),
            is_approximate: self
                .facts
                .replay
                .iter()
                .any(|replay| !replay.approximate.is_empty()),
            miss: self.miss().map(|miss| (**miss).clone()),
        };
        let (models, mut whole, mut children) = (self.around_models(), BTreeSet::new(), Vec::new());
        for step in self.in_order_of_source() {
            if self.outward_steps(step).any(|step| whole.contains(&step)) {
                continue;
            }
            let is_one_call = self.is_one_call(step, &models) || self.is_kept(step);
            let asked = Some(step).filter(|step| self.has_outcome(*step));
            if let Some(asked) = asked.and_then(|step| self.asked_by(step, is_one_call)) {
                let (turns, cost) = self.answers_in(step);
                record.turns += turns;
                record.cost_usd = sum(record.cost_usd, cost);
                record.calls.push(self.listed_call(step, asked));
                whole.extend(is_one_call.then_some(step));
            } else if let Some(run) = self.child(step) {
                let (step, after) = (self.name_of(step), record.calls.len());
                children.push(ChildRecord { run, step, after });
            }
        }
        self.unless_missing((record, children))
    }

    /// All steps. A replay takes the calls of a record over before its function runs, so these are put among the others
    /// by their places in the source. A new call stands where the source has one of its tool that the replay has not used.
    fn in_order_of_source(&self) -> Vec<StepIndex> {
        let mut steps = self.steps_within(&[PartIndex(0)]);
        let Some(memory) = self.facts.memory.as_ref().filter(|_| self.is_replay()) else {
            return steps;
        };
        steps.retain(|step| !self.is_unreached(*step));
        let position = |step: StepIndex| Some(self.kept(step)?.call.as_ref()?.position);
        let used = BTreeSet::from_iter(steps.iter().filter_map(|step| position(*step)));
        let mut unused = BTreeMap::<&str, BTreeSet<u32>>::new();
        for call in memory.steps.values().filter_map(|done| done.call.as_ref()) {
            let places = unused.entry(&call.tool).or_default();
            places.extend(Some(call.position).filter(|place| !used.contains(place)));
        }
        let is_inherited =
            |step: &StepIndex| self.call_state(*step).is_some_and(|call| call.is_kept);
        let (mut inherited, own): (Vec<_>, Vec<_>) = steps.into_iter().partition(is_inherited);
        inherited.sort_by_key(|step| position(*step));
        let (mut inherited, mut all) = (VecDeque::from(inherited), Vec::new());
        for step in own {
            let replaced = || unused.get_mut(self.tool(step)?.as_str())?.pop_first();
            let place = position(step).or_else(replaced);
            let before = inherited.partition_point(|other| position(*other) < place);
            all.extend(inherited.drain(..before).chain([step]));
        }
        all.extend(inherited);
        all
    }

    fn listed_call(&self, step: StepIndex, asked: Asked) -> Call {
        let source = self.kept(step).and_then(|done| done.call.as_deref());
        let failed = self
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        let used = self.answer_of_model(step).map(|used| used.model.clone());
        let mut replay = self.facts.replay.iter();
        Call {
            step: self.name_of(step),
            model: used.or_else(|| source?.model.clone()),
            input: hide::json(&self.readable_input(step).unwrap_or(asked.input)).into_owned(),
            output: self
                .output(step)
                .map_or_else(Json::null, |output| self.whole_value(output)),
            error: failed.and_then(|state| Some(state.error.as_ref()?.message.clone())),
            kept: self.is_kept(step),
            approximate: replay.any(|replay| replay.approximate.contains(&step)),
            is_abandoned: self.is_abandoned(step),
            tool: asked.tool,
            kind: asked.kind,
        }
    }

    /// What a model was asked, where the input of its step does not show that: the task for the first turn of an agent,
    /// and for a proxied call what it adds to the conversation.
    fn readable_input(&self, step: StepIndex) -> Option<Json> {
        if self.executor(step).stores_a_request() {
            let request = self.stored_request(step)?;
            let mut input = request
                .head
                .map_or_else(|| json!({}), |head| head.to_value());
            let members = input.as_object_mut()?;
            members.insert("route".to_owned(), json!(request.route));
            members.insert("messages".to_owned(), json!(request.messages));
            return Some(Json::from_value(&input));
        }
        let around = self.added_by(step).filter(|_| self.begins_turn(step))?;
        let is_first = self.facts.graph.added_at(around, 1, 0) == Some(step);
        let task = self.step(around).filter(|_| is_first)?.input.as_ref()?;
        Some(self.whole_value(task))
    }
}
