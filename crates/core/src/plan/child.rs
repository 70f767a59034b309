//! Parses `child_runs`, which moves a step's work into child runs, and builds the plans of those children. A *slice* is
//! the range of a loop's items that one child executes.
//!
//! ```text
//!   plan: NAME     the child's plan is that plan
//!   for_each       the child's plan has one step, the same loop, over a slice of the items; its input has the
//!                  slice and what the loop reads of the parent
//! ```

use std::collections::{BTreeSet, HashSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::fields::given;
use super::findings::{Findings, Place};
use super::ids::Ids;
use super::known::{Answers, Here, LoopKind};
use super::resolve::{references, with_plans};
use super::step::Reader;
use super::work::Reading;
use super::{Action, Body, BodyKind, Plan, Step, StepKind};
use crate::expr::{InputNames, Known, StepName, StepReads, Template};
use crate::ids::BodyIndex;

/// The fields of a loop that stay with the parent.
const OF_PARENT: [&str; 6] = [
    "for_each",
    "child_runs",
    "when",
    "depends_on",
    "on_error",
    "step_number",
];

/// How a loop is divided among child runs.
#[derive(Clone, Debug)]
pub struct Slices {
    /// Items for each child.
    pub(crate) size: u32,
    /// The loop as written, without the fields of the parent.
    written: Map<String, Value>,
    /// What the items read of the input.
    pub(crate) inputs: InputNames,
    /// What they read of steps.
    pub(crate) reads: StepReads,
    /// The steps outside of the loop that the items read, named as the loop sees them.
    pub(crate) outer: Vec<StepName>,
}

/// The field `slice` in the plan of a child run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Slice {
    /// The `index` of its first item.
    pub(crate) first_index: u32,
    /// The steps of the parent that its expressions may name.
    pub(crate) steps: Vec<String>,
}

impl Slice {
    pub(super) fn read(plan: &Map<String, Value>, findings: &mut Findings) -> Option<Self> {
        let slice = Self::deserialize(given(plan, "slice")?).ok();
        let slice = slice.filter(|slice| i32::try_from(slice.first_index).is_ok());
        if slice.is_none() {
            findings.add(
                &Place::ROOT.key("slice"),
                "is only for the plans that Crane writes for child runs: leave it out",
            );
        }
        slice
    }

    pub(super) fn ids(&self, findings: &mut Findings) -> Ids {
        let steps: Vec<Value> = self.steps.iter().map(|id| json!({ "id": id })).collect();
        Ids::read(&steps, &Place::ROOT.key("slice").key("steps"), findings)
    }
}

/// The items for each child run of a step; `None` without child runs.
pub(super) fn slice_size(fields: &Map<String, Value>) -> Option<u32> {
    match given(fields, "child_runs")? {
        Value::Bool(true) => Some(1),
        size => u32::try_from(size.as_u64()?).ok().filter(|size| *size > 0),
    }
}

/// Whether each child of a `for_each` gets a copy of the loop over its slice. Otherwise each child has a single item of
/// a `plan` step, and runs that plan directly.
pub(super) fn has_slices(kind: StepKind, fields: &Map<String, Value>) -> bool {
    let is_plain = kind == StepKind::Plan && given(fields, "retry").is_none();
    slice_size(fields).is_some_and(|size| size > 1 || !is_plain)
}

impl Reader<'_> {
    pub(super) fn check_child_runs(
        &self,
        kind: StepKind,
        fields: &Map<String, Value>,
        findings: &mut Findings,
    ) {
        let Some(written) = given(fields, "child_runs").filter(|written| **written != false) else {
            return;
        };
        let is_loop = given(fields, "for_each").is_some();
        let problem = match slice_size(fields) {
            None => &format!(
                "must be true, or a number of items from 1, not {:.80}",
                written.to_string()
            ),
            Some(_) if !is_loop && kind != StepKind::Plan => {
                "works only with \"plan\" or \"for_each\": add one, or leave this out"
            }
            Some(2..) if !is_loop => "can be a number only with \"for_each\": write true",
            Some(_) => return,
        };
        findings.add(&self.place.key("child_runs"), problem);
    }

    /// The input of a plan that a child run carries out.
    pub(super) fn child_input(
        &self,
        fields: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> (Value, Template) {
        let (here, lists, uses, findings) = (
            reading.here,
            &mut *reading.lists,
            &mut *reading.uses,
            &mut *reading.findings,
        );
        reading.compiler.at(here, |compiler| {
        let input = self.input(fields, None, &mut Reading { lists, here, compiler, uses, findings });
        if compiler.reads.has_links {
            findings.add(&self.place.key("input"), "a link to this run does not work in a child run: move the wait into that plan, or leave child_runs out");
        }
        input
    })
    }

    /// The step that a loop adds for each of its child runs.
    pub(super) fn slices(
        &self,
        kind: StepKind,
        fields: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> Option<BodyIndex> {
        let mut written = fields.clone();
        written.retain(|name, _| !OF_PARENT.contains(&name.as_str()));
        // A child cannot make links to the waits of its parent.
        let answers = Answers::read(&json!({ "steps": [written] }));
        let here = Here {
            answers: &answers,
            ..*reading.here
        };
        let (lists, uses, findings) = (
            &mut *reading.lists,
            &mut *reading.uses,
            &mut *reading.findings,
        );
        let of_list = uses.dynamic.take();
        let (body, inputs, reads) = reading.compiler.at(&here, |compiler| {
            let mut reading = Reading {
                lists,
                here: &here,
                compiler,
                uses,
                findings,
            };
            let (body, _) =
                self.repeated_steps(kind, LoopKind::Each, None, &written, &mut reading)?;
            Some((body, compiler.inputs.clone(), compiler.reads.clone()))
        })?;
        if let Some(path) = std::mem::replace(&mut uses.dynamic, of_list) {
            findings.add_at(|| path, "a child run cannot choose a step of its parent at run time: write the id of the step");
        }
        let id = self.here.ids.id(self.position);
        let outer = reads.named.iter().filter(|other| **other != id);
        let outer = outer
            .filter_map(|id| {
                Some(StepName {
                    at: here.find(id.as_str())?,
                    id: id.clone(),
                })
            })
            .collect();
        let slices = Slices {
            size: slice_size(fields)?,
            written,
            inputs,
            reads,
            outer,
        };
        let step = Step {
            written_input: given(fields, "input")
                .or(given(fields, "tool_input"))
                .cloned()
                .unwrap_or_else(|| json!({})),
            ..Step::new(id, Action::Child(body, Some(Box::new(slices))))
        };
        Some(lists.add(Some(Body::new(
            BodyKind::Single,
            vec![step],
            None,
            Ids::default(),
        ))))
    }
}

impl Step {
    /// How its loop is divided, if it stands for a slice.
    pub(crate) fn slices(&self) -> Option<&Slices> {
        match &self.action {
            Action::Child(_, slices) => slices.as_deref(),
            Action::Call(_) | Action::Wait(_) | Action::Steps(_) | Action::Dynamic(_) => None,
        }
    }
}

impl Slices {
    /// The plan for the slice that begins at this item.
    pub(crate) fn plan(&self, first_index: u32, max_parallel: u32, tolerate: u32) -> Value {
        let mut step = Value::Object(self.written.clone());
        step["for_each"] = json!("${input.items}");
        step["max_parallel"] = json!(max_parallel);
        step["tolerate"] = json!(tolerate);
        let steps = self.outer.iter().map(|step| step.id.to_string()).collect();
        let id = step["id"].as_str().unwrap_or_default();
        json!({
            "final_goal": format!("{id}, from item {first_index}"),
            "slice": Slice { first_index, steps },
            "steps": [step],
            "output": (self.size == 1).then(|| format!("${{steps['{id}'].output[0]}}")),
        })
    }
}

impl Plan {
    /// How many items each part of a loop has: more than one only with `child_runs: N`.
    pub(crate) fn slice_size(&self, step: &Step) -> u32 {
        let slices = step
            .body()
            .and_then(|body| self.body(body).steps.first()?.slices());
        slices.map_or(1, |slices| slices.size)
    }

    /// Whether the items of a slice may read `run.scheduled_at`, also in the plans that they carry out.
    pub(crate) fn slice_reads_scheduled_at(&self, slice: &Step) -> bool {
        let (mut open, mut seen) = (vec![slice], HashSet::new());
        while let Some(step) = open.pop() {
            let (slices, called) = (step.slices(), self.called_by(step));
            if slices.is_some_and(|slices| slices.reads.has_scheduled_at)
                || called.is_some_and(|plan| plan.reads_scheduled_at)
            {
                return true;
            }
            let tools = self.addable_plans(step).map(|(_, body)| body);
            let bodies = tools.chain(step.carried_out());
            let new = bodies.filter(|body| seen.insert(body.0));
            open.extend(new.flat_map(|body| &self.body(body).steps));
        }
        false
    }

    /// The plan that a step carries out, as written.
    pub(crate) fn written_plan(&self, step: &Step) -> Option<Value> {
        let name = &*self.called_by(step)?.name;
        let mut plan = self.plans_around(step)?.get(name)?.clone();
        if plan["name"].is_null() {
            plan["name"] = json!(name);
        }
        Some(plan)
    }

    /// The plan of the child of a step, with those of this file that it uses.
    pub(crate) fn with_used_plans(&self, step: &Step, child: Value) -> Value {
        let (mut wanted, mut used) = (BTreeSet::new(), Map::new());
        references(&child, &mut wanted);
        while let Some(name) = wanted.pop_first() {
            if let Some(plan) = self
                .plans_around(step)
                .and_then(|plans| plans.get(name))
                .filter(|_| !used.contains_key(name))
            {
                used.insert(name.to_owned(), plan.clone());
                references(plan, &mut wanted);
            }
        }
        with_plans(child, used)
    }

    /// Removes the signals and questions that only child runs wait for, so that one sent to the parent is refused
    /// instead of lost.
    pub(super) fn without_waits_of_children(mut self) -> Self {
        if !self.steps().any(Step::is_child) {
            return self;
        }
        let mut answers = std::mem::take(&mut self.answers);
        let (mut open, mut seen, mut own) = (vec![BodyIndex(0)], HashSet::new(), HashSet::new());
        while let Some(body) = open.pop() {
            for step in &self.body(body).steps {
                own.extend(step.answers_to());
                let tools = self.addable_plans(step).map(|(_, body)| body);
                open.extend(tools.chain(step.body()).filter(|body| seen.insert(body.0)));
            }
        }
        answers.signals.retain(|name| own.contains(&**name));
        answers.questions.retain(|name| own.contains(&**name));
        Self { answers, ..self }
    }
}
