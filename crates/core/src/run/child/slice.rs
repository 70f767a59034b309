//! Runs a loop in child runs, each of which gets a *slice* of the items. With slices of 100, a loop over 250 items has
//! three children, for the items from 0, 100 and 200 on.
//!
//! The steps in the loop may read the parent's input and its earlier steps, which a child cannot see. So the parent
//! copies the values that they read into the child's input, and the child's expressions look them up there. In the
//! end, the parent joins the children's results into one list.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::expr::{ScopeSource, StepName, StepRef, Word, items};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::plan::Repeat;
use crate::run::values::scope::Inside;
use crate::run::{Run, StepStatus};
use crate::tool::ToolError;

/// The input of a child that carries out a slice.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SliceInput {
    items: Vec<Json>,
    /// What the items read of the parent's input.
    pub(crate) input: Json,
    /// What the items read of the parent's steps, by step id.
    steps: BTreeMap<String, OuterStep>,
    /// The value of `turn`, if the items are inside a repeating loop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) turn: Option<Json>,
    /// The value of `last`, the result of that loop's previous turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last: Option<Json>,
    /// The `run.scheduled_at` of the parent, if the items may read that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scheduled_at: Option<String>,
}

/// A step of the parent as the items see it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OuterStep {
    pub(crate) status: StepStatus,
    pub(crate) input: Option<Json>,
    output: Json,
    pub(crate) error: Option<Json>,
}

impl OuterStep {
    pub(crate) fn output(&self) -> Option<&Json> {
        (self.status == StepStatus::Completed).then_some(&self.output)
    }
}

/// The parent's side.
impl Run {
    /// The plan of the child for a slice. As many children as possible run at once, and they share the loop's
    /// `max_parallel`.
    pub(super) fn plan_of_slice(&self, step: StepIndex) -> Option<Value> {
        let (loop_step, slices, first) = self.slice_of(step)?;
        let Repeat::Each { max_parallel, .. } = self.definition(loop_step)?.repeat.as_deref()?
        else {
            return None;
        };
        let parallel_items = max_parallel / self.items_of(loop_step)?.count().max(1);
        // A child may go on after as many failed items as the whole loop tolerates, and the parent checks the sum. A
        // child with a single item has nothing to go on with, so it simply fails.
        let tolerated = if slices.size > 1 {
            self.tolerated(loop_step)
        } else {
            0
        };
        Some(slices.plan(first, parallel_items.max(1), tolerated))
    }

    /// The input of the child for a slice; `None` while a payload is not in memory.
    pub(in crate::run) fn input_of_slice(&self, step: StepIndex) -> Option<Json> {
        let (loop_step, slices, first) = self.slice_of(step)?;
        let scope = Inside::step(self, loop_step);
        let reads = &slices.reads;
        // Inputs and outputs can be large and are copied to every child, so take only those that the items read.
        let outer = |StepName { at, id }: &StepName| {
            let step = OuterStep {
                status: scope.step_status(*at),
                input: reads
                    .inputs
                    .get(id)
                    .and_then(|_| scope.step_input(*at))
                    .cloned(),
                output: reads
                    .outputs
                    .get(id)
                    .and_then(|_| scope.step_output(*at))
                    .cloned()
                    .unwrap_or_else(Json::null),
                error: scope.step_error(*at),
            };
            (id.to_string(), step)
        };
        // Likewise, take only the members of the input that the items may use.
        let mut input: BTreeMap<String, Json> = BTreeMap::new();
        if !slices.inputs.is_empty() {
            input = serde_json::from_str(scope.input().as_str()).ok()?;
        }
        let is_whole = !input.is_empty() && input.keys().all(|name| slices.inputs.may_use(name));
        input.retain(|name, _| slices.inputs.may_use(name));
        let all = self.items_of(loop_step)?;
        let list = self.payload(self.step(loop_step)?.input.as_ref()?)?;
        to_json(&SliceInput {
            scheduled_at: (self.plan.as_ref()?)
                .slice_reads_scheduled_at(self.definition(step)?)
                .then(|| self.tick_or_start()),
            items: (first..first.saturating_add(slices.size))
                .map_while(|index| all.get(list, index))
                .map(Json::from_trusted)
                .collect(),
            // Passing the input on unchanged keeps the order of its members.
            input: if is_whole {
                scope.input().clone()
            } else {
                to_json(&input)?
            },
            steps: slices.outer.iter().map(outer).collect(),
            turn: scope.word(Word::Turn).map(Json::from_trusted),
            last: reads
                .has_last
                .then(|| scope.word(Word::Last))
                .flatten()
                .map(Json::from_trusted),
        })
    }

    /// Whether the step is a slice whose error message already begins with the address of an item, such as `page.3`.
    pub(in crate::run) fn names_item(&self, step: StepIndex, message: &str) -> bool {
        let slice = self.definition(step).filter(|step| step.slices().is_some());
        let behind_id = slice.and_then(|step| message.strip_prefix(step.id.as_str()));
        behind_id.is_some_and(|rest| rest.starts_with('.'))
    }

    /// The outputs of all items in one list, if the loop is sliced.
    pub(in crate::run) fn joined_slices(&self, step: StepIndex) -> Result<Option<Json>, ToolError> {
        if !self.is_sliced(step) {
            return Ok(None);
        }
        let lists = self
            .facts
            .graph
            .inside(step)
            .iter()
            .filter_map(|part| self.payload(self.result_of(*part)?));
        let all: Vec<&str> = lists
            .flat_map(|list| items(list.as_str().trim_ascii()))
            .collect();
        self.check_reads("output")?;
        Ok(Some(Json::from_trusted(format!("[{}]", all.join(",")))))
    }
}

/// The child's side.
impl Run {
    /// The `index` of a loop's first item. It is 0, except for the loop of a slice, which counts on from its position
    /// in the parent's list.
    pub(in crate::run) fn first_index(&self, step: StepIndex) -> u32 {
        let slice = self.plan.as_ref().and_then(|plan| plan.slice.as_ref());
        slice
            .filter(|_| step == StepIndex(0))
            .map_or(0, |slice| slice.first_index)
    }

    /// The value of `run.scheduled_at`. A slice has that of its parent.
    pub(in crate::run) fn tick_or_start(&self) -> String {
        let replay = self.facts.replay.as_ref();
        replay
            .and_then(|replay| Some(replay.scheduled_at()?.to_owned()))
            .or_else(|| self.scheduled_at())
            .or_else(|| self.slice_input()?.scheduled_at.clone())
            .unwrap_or_else(|| self.started_at.unwrap_or(self.created_at).to_string())
    }

    /// The parsed input that the parent has sent, if this run carries out a slice.
    pub(in crate::run) fn slice_input(&self) -> Option<&SliceInput> {
        self.plan.as_ref()?.slice.as_ref()?;
        let input = self.whole_input()?;
        self.live
            .slice_input
            .get_or_init(|| serde_json::from_str(input.as_str()).ok().map(Arc::new))
            .as_deref()
    }

    /// The copy of one of the parent's steps that an expression in this slice refers to.
    pub(in crate::run) fn outer_step(&self, step: StepRef) -> Option<&OuterStep> {
        let id = self
            .plan
            .as_ref()?
            .slice
            .as_ref()?
            .steps
            .get(step.index.position())?;
        self.slice_input()?.steps.get(id)
    }
}

fn to_json(value: &impl Serialize) -> Option<Json> {
    serde_json::to_string(value).ok().map(Json::from_trusted)
}
