//! Builds a `Record`, the list of a run's calls with its result and cost. An evaluation builds one for a replay and one
//! for the run that was replayed, its *source*, and compares the two. So both must list the same calls in the same
//! order if nothing has changed, although the replay has only *kept* (reused) results where the source made calls.
//!
//! The record's `turns` is the number of answers of models. A run sees only its own steps, so the caller builds the
//! records of its children and puts them in with `include`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Value, json};

use super::calls::{Asked, sum};
use crate::budget::BudgetKind;
use crate::ids::{PartIndex, RunId, StepIndex};
use crate::json::Json;
use crate::money::Usd;
use crate::replay::{Call, Record};
use crate::run::replays::Replay;
use crate::run::values::hide;
use crate::run::values::requests::OMITTED_LINK;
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
    /// Puts the records of its children into this one. They must be in the order in which [`Run::case_record`] has
    /// them.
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
    /// The record of the run's own calls, and the child runs whose records belong into it. Only for a read-only copy of
    /// the run.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn case_record(&mut self) -> Result<(Record, Vec<ChildRecord>), Vec<Json>> {
        let accepted = self.accepted.as_deref();
        let input = accepted.map_or_else(Json::null, |run| self.whole_value(&run.input));
        let mut record = Record {
            run_id: self.id,
            source: self.forked_from().filter(|_| self.is_replay()),
            status: self.status(),
            reason: self.failure,
            error: self.error.clone(),
            labels: accepted.map(|run| run.labels.clone()).unwrap_or_default(),
            input: self.shown_input(&input).into_owned(),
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
                .as_deref()
                .is_some_and(Replay::is_approximate),
            miss: self.miss().map(|miss| (**miss).clone()),
        };
        let (models, mut listed_whole, mut children) =
            (self.around_models(), BTreeSet::new(), Vec::new());
        let mut shown = BTreeSet::new();
        for step in self.in_order_of_source() {
            if self
                .outward_steps(step)
                .any(|step| listed_whole.contains(&step))
            {
                continue;
            }
            // A step that is listed as one call hides the steps inside it. Their model answers are counted with it.
            let is_one_call = self.is_one_call(step, &models) || self.is_kept(step);
            let asked = Some(step).filter(|step| self.has_outcome(*step));
            if let Some(asked) = asked.and_then(|step| self.asked_by(step, is_one_call)) {
                let (turns, cost) = self.answers_in(step);
                record.turns += turns;
                record.cost_usd = sum(record.cost_usd, cost);
                let mut call = self.listed_call(step, asked, &mut shown);
                call.is_abandoned |= self.belongs_to_loser(step, &models);
                record.calls.push(call);
                listed_whole.extend(is_one_call.then_some(step));
            } else if let Some(run) = self.child(step) {
                let (step, after) = (self.name_of(step), record.calls.len());
                children.push(ChildRecord { run, step, after });
            }
        }
        self.unless_missing((record, children))
    }

    /// All steps, in the order of the source. A replay copies a workflow's recorded calls before its function runs, so
    /// in the graph they precede all calls that the function made anew. This merges the two by their positions in the
    /// source.
    fn in_order_of_source(&self) -> Vec<StepIndex> {
        let mut steps = self.steps_within(&[PartIndex(0)]);
        let Some(memory) = self.facts.memory.as_ref().filter(|_| self.is_replay()) else {
            return steps;
        };
        // A copied call that the function never made is not a call of the replay.
        steps.retain(|step| !self.is_unreached(*step));
        let position = |step: StepIndex| Some(self.kept(step)?.call.as_ref()?.position);
        let used = BTreeSet::from_iter(steps.iter().filter_map(|step| position(*step)));
        // For each tool, collect the positions of the source's calls that the replay has not reused.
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
            // A new call probably replaces an unused call of the same tool, so it takes that position. A step without
            // any position is listed right away.
            let replaced = || unused.get_mut(self.tool(step)?.as_str())?.pop_first();
            let place = position(step).or_else(replaced);
            let before = inherited.partition_point(|other| position(*other) < place);
            all.extend(inherited.drain(..before).chain([step]));
        }
        all.extend(inherited);
        all
    }

    /// The entry of one call in the record. `shown` is passed on to `news_of_request`.
    fn listed_call(&self, step: StepIndex, asked: Asked, shown: &mut BTreeSet<u128>) -> Call {
        let input = match self.executor(step).stores_a_request() {
            true => self.news_of_request(step, shown),
            false => self.task_of_turn(step),
        };
        let source = self.kept(step).and_then(|done| done.call.as_deref());
        let failed = self
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        let used = self.answer_of_model(step).map(|used| used.model.clone());
        let replay = self.facts.replay.as_deref();
        Call {
            step: self.name_of(step),
            model: used.or_else(|| source?.model.clone()),
            input: hide::json(&input.unwrap_or(asked.input)).into_owned(),
            output: self
                .output(step)
                .map_or_else(Json::null, |output| self.whole_value(output)),
            error: failed.and_then(|state| Some(state.error.as_ref()?.message.clone())),
            kept: self.is_kept(step),
            approximate: replay.is_some_and(|replay| replay.is_step_approximate(step)),
            is_abandoned: self.is_abandoned(step),
            tool: asked.tool,
            kind: asked.kind,
        }
    }

    /// The parts of a proxied request that no earlier call in the record shows: its head, with the system prompt, and
    /// its new messages. `shown` has the hashes of the parts shown so far. The stored request is not enough, since a
    /// replay shares parts with calls of its source that it has not made.
    fn news_of_request(&self, step: StepIndex, shown: &mut BTreeSet<u128>) -> Option<Json> {
        let terms = &self.proxy_around(step)?.requests.get(&step)?.terms;
        let (is_new_head, links) = (shown.insert(terms.head), self.request_links(step));
        // A link is the hash of a message and all before it. So the last link that was shown tells how many messages
        // the record has already.
        let known = links
            .iter()
            .rposition(|link| *link != OMITTED_LINK && shown.contains(link))
            .map_or(0, |last| last + 1);
        shown.extend(links);
        // Rebuilding a whole request reads all the requests before it, so avoid that if possible.
        let (request, known) = match known.checked_sub(terms.shared as usize) {
            Some(rest) if terms.has_head || !is_new_head => (self.stored_request(step)?, rest),
            Some(_) | None => (self.whole_request(step)?, known),
        };
        let head = request
            .head
            .filter(|_| is_new_head)
            .map(|head| head.to_value());
        let mut input = head.filter(Value::is_object).unwrap_or_else(|| json!({}));
        // The head has the system messages at the start of the conversation.
        let mut messages = input["messages"].as_array().cloned().unwrap_or_default();
        messages.extend(request.messages.iter().skip(known).map(Json::to_value));
        input["route"] = json!(request.route);
        input["messages"] = messages.into();
        Some(Json::from_value(&input))
    }

    /// If the step is the first model call of an agent: the agent's task, which the call's own input does not show.
    fn task_of_turn(&self, step: StepIndex) -> Option<Json> {
        let around = self.added_by(step).filter(|_| self.begins_turn(step))?;
        let is_first = self.facts.graph.added_at(around, 1, 0) == Some(step);
        let task = self.step(around).filter(|_| is_first)?.input.as_ref()?;
        Some(self.whole_value(task))
    }
}
