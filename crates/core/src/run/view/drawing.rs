//! Lays out the graph of a run or a plan: decides which boxes stand for its steps, and which steps share a box.
//!
//! ```text
//!           ┌ page ──────────────────────────┐   ┌ solve ──────────────────────────┐
//!   list ──>│ page.*.fetch ──> page.*.digest │──>│ solve.1 ──> 3 calls ──> solve.2 │──> 26 x http
//!           └────────────────────────────────┘   └─────────────────────────────────┘
//! ```
//!
//! Here the loop `page` and the agent `solve` are *frames*, which are boxes around the boxes of inner steps. The box
//! `page.*.fetch` stands for one step of the plan, but for as many steps of the run as the loop has items. That is why
//! most functions here take a definition from the plan together with a list of the run's steps.
//!
//! The height of each box follows from the plan alone: the body of a loop is drawn once for all items, and an agent
//! grows to the right. So no row changes while a run grows, and no earlier drawing has to be remembered.
//!
//! A *turn* here is one iteration of an agent or a loop.

mod calls;
mod shape;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::{Deserialize, Serialize};

use super::outline::called_plan;
use super::step::{shown_status, steps_in};
use super::summary::StepCounts;
use crate::ids::{PartIndex, RunId, StepIndex};
use crate::layout::{self, Block, ROW};
use crate::limits;
use crate::plan::{Body, BodyKind, Driver, Plan, Repeat, Step};
use crate::run::graph::CODE;
use crate::run::{Run, StepStatus};
pub use shape::Drawing;
use shape::{Shape, Siblings};

/// Steps with the same tool and neighbors share a box if there are at least this many.
const ALIKE: usize = 6;
/// How many turns the frame of an agent shows one by one; earlier ones share a box.
const TURNS: usize = 4;
/// How many calls the frame of a workflow shows one by one; earlier ones share a box.
const CALLS: usize = 8;
/// A box has the first of these statuses that one of its steps has.
const URGENCY: [StepStatus; 7] = [
    StepStatus::Failed,
    StepStatus::Running,
    StepStatus::Waiting,
    StepStatus::Cancelled,
    StepStatus::Pending,
    StepStatus::Completed,
    StepStatus::Skipped,
];

/// What a drawing shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrawingOptions {
    /// Only the inside of the step, item or turn with this address.
    pub under: Option<String>,
    /// Whether steps that are alike share a box.
    pub is_grouped: bool,
}

impl DrawingOptions {
    /// The value of `under` that asks for the [own calls](Run::own_calls) of a workflow. No step has this address.
    pub const OWN_CALLS: &str = ":calls";
}

/// The drawing of a run, which is empty before it has a plan; `None` for an unknown address.
pub fn draw(run: &Run, options: &DrawingOptions) -> Option<Drawing> {
    let painter = run
        .plan
        .as_deref()
        .map(|plan| Painter::new(run, plan, options.is_grouped));
    let siblings = match (painter, &options.under) {
        (painter, Some(address)) => painter?.under(address)?,
        (Some(mut painter), None) => painter.list("", &painter.plan.root, &[StepIndex(0)], 0),
        (None, None) => Siblings::default(),
    };
    Some(Drawing::new(run.seq, siblings))
}

/// The drawing of a plan that does not run.
pub fn draw_plan(plan: &Plan) -> Drawing {
    let run = Run::empty(RunId::from_bytes([0; 16]));
    Drawing::new(
        run.seq,
        Painter::new(&run, plan, true).list("", &plan.root, &[], 0),
    )
}

struct Painter<'a> {
    run: &'a Run,
    plan: &'a Plan,
    is_grouped: bool,
    /// How many more steps may be drawn inside frames. Plans that call plans would otherwise multiply without a bound.
    room: usize,
}

impl<'a> Painter<'a> {
    fn new(run: &'a Run, plan: &'a Plan, is_grouped: bool) -> Self {
        Self {
            run,
            plan,
            is_grouped,
            room: limits::DRAWN_INNER_STEPS,
        }
    }

    /// Draws the inside of the step, item or turn with this address, in more detail than its frame has room for.
    fn under(&mut self, address: &str) -> Option<Siblings> {
        if address == DrawingOptions::OWN_CALLS {
            return self.own_calls();
        }
        let (run, plan, prefix) = (self.run, self.plan, format!("{address}."));
        // An address that is no step's may be that of one item or turn of a loop, such as `page.3`.
        let Some(step) = run.find(address) else {
            let (first, body) = run.facts.graph.steps_of(plan, run.find_part(address)?)?;
            return Some(self.list(&prefix, body, &[first], 0));
        };
        let definition = run.definition(step)?;
        // In this order: a step without an inside, a workflow, an agent, a loop, and a group or a called plan.
        Some(match definition.body() {
            None => Siblings::chain([vec![self.single(step)]]),
            Some(_) if run.executor(step).keeps_a_record() => {
                self.calls(address, &[step], limits::DRAWN_INNER_STEPS)
            }
            Some(_) if definition.driver().is_some() => self.turns(address, &[step], true),
            Some(_) if definition.repeat.is_some() => {
                let parts = run
                    .facts
                    .graph
                    .inside(step)
                    .iter()
                    .take(limits::DRAWN_INNER_STEPS);
                Siblings::chain([parts.filter_map(|part| self.item(address, *part)).collect()])
            }
            Some(body) => self.list(&prefix, plan.body(body), &self.firsts(&[step]), 0),
        })
    }

    /// Draws a list of steps of the plan. The run has one instance of the list at each index in `firsts`, such as one
    /// for each item of a loop. An *offset* is the position of a step within the list.
    fn list(&mut self, prefix: &str, body: &Body, firsts: &[StepIndex], depth: u32) -> Siblings {
        let (mut shapes, mut blocks, mut edges) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut shape_of = vec![0; body.steps.len()];
        let id = |offset: &StepIndex| format!("{prefix}{}", body.steps[offset.position()].id);
        // Make the boxes layer by layer. The steps that a step depends on are in earlier layers, so `shape_of` already
        // has their boxes when its edges are added.
        for (layer, offsets) in body.layers().iter().enumerate() {
            for members in self.alike(body, offsets) {
                let step = &body.steps[members[0].position()];
                let steps = firsts
                    .iter()
                    .flat_map(|first| members.iter().map(|offset| first.plus(*offset)));
                let steps: Vec<_> = steps.collect();
                let shape = match (&members[..], self.plan.tool(step)) {
                    ([first, .., last], Some(tool)) => Shape {
                        label: format!("{} × {tool}", members.len()),
                        tool_name: Some(tool.clone()),
                        members: members.iter().map(id).collect(),
                        ..self.shape(format!("{}..{}", id(first), id(last)), "alike", &steps)
                    },
                    _ => self.step(id(&members[0]), step, &steps, depth),
                };
                edges.extend(
                    step.depends_on
                        .iter()
                        .map(|from| (shape_of[from.position()], shapes.len())),
                );
                for member in members {
                    shape_of[member.position()] = shapes.len();
                }
                blocks.push(Block {
                    layer,
                    columns: shape.columns,
                    height: shape.height,
                });
                shapes.push(shape);
            }
        }
        // With all sizes and edges known, the boxes can be positioned.
        let edges = Vec::from_iter(edges);
        for (shape, place) in shapes.iter_mut().zip(layout::place(&blocks, &edges)) {
            (shape.column, shape.top) = place;
        }
        Siblings { shapes, edges }
    }

    /// Groups the steps of a layer into boxes, in the order of the plan. Calls share a box if there are enough of them
    /// with the same tool, dependencies and dependents. Every other step gets its own.
    fn alike(&self, body: &Body, offsets: &[StepIndex]) -> Vec<Vec<StepIndex>> {
        let mut sets: HashMap<_, Vec<StepIndex>> = HashMap::new();
        for offset in offsets {
            let step = &body.steps[offset.position()];
            let tool = self
                .plan
                .tool(step)
                .filter(|_| self.is_grouped && step.is_call());
            sets.entry((tool, &step.depends_on, &step.dependents))
                .or_default()
                .push(*offset);
        }
        let mut boxes = Vec::new();
        for ((tool, ..), members) in sets {
            match tool.is_some() && members.len() >= ALIKE {
                true => boxes.push(members),
                false => boxes.extend(members.into_iter().map(|member| vec![member])),
            }
        }
        // The order of a hash map is random, and the drawing must not be.
        boxes.sort_unstable();
        boxes
    }

    /// Draws a step of the plan. `steps` are its instances in the run.
    fn step(&mut self, id: String, step: &Step, steps: &[StepIndex], depth: u32) -> Shape {
        let plan = self.plan;
        let shape = Shape {
            label: step.id.to_string(),
            ..self.closed(id, step, steps)
        };
        let Some(mut body) = step.body().map(|body| plan.body(body)) else {
            return shape;
        };
        if step.driver().is_some() {
            // Inside a loop, the box stands for one agent or workflow for each item. Those have no turns or calls in
            // common, so the box stays closed.
            if shape.id.contains('*') {
                return shape;
            }
            let inside = match step.driver().is_some_and(Driver::keeps_a_record) {
                true => self.calls(&shape.id, steps, CALLS),
                false => self.turns(&shape.id, steps, false),
            };
            return shape.around(inside);
        }
        let mut firsts = self.firsts(steps);
        // A loop that repeats a single step needs no frame around that one step. If the step has a list of steps
        // inside, the frame shows that list. Otherwise the loop is one box, which counts its items.
        if let (BodyKind::Single, [item]) = (&body.kind, &body.steps[..]) {
            let Some(inner) = item.body().filter(|_| item.driver().is_none()) else {
                let items = if firsts.is_empty() { steps } else { &firsts };
                let Shape { counts, steps, .. } = self.shape(String::new(), "", items);
                return Shape {
                    counts,
                    steps,
                    ..shape
                };
            };
            (body, firsts) = (plan.body(inner), self.firsts(&firsts));
        }
        // Past the limits, the box stays closed. A user can still ask for its inside with `under`.
        if depth >= limits::DRAWN_DEPTH || body.steps.len() > self.room {
            return shape;
        }
        self.room -= body.steps.len();
        let prefix = format!(
            "{}{}",
            shape.id,
            if step.repeat.is_some() { ".*." } else { "." }
        );
        shape.around(self.list(&prefix, body, &firsts, depth + 1))
    }

    /// Draws the turns of a dynamic step such as an agent: all of them if `is_whole`, or else condensed into one row.
    fn turns(&self, id: &str, dynamic: &[StepIndex], is_whole: bool) -> Siblings {
        // Collect the steps of each turn: first the call of the model, then the calls that it asked for. Turn 1 is
        // drawn even before it has begun, so that the frame is never empty.
        let mut turns = BTreeMap::from([(1, Vec::new())]);
        for part in dynamic
            .iter()
            .flat_map(|step| self.run.facts.graph.parts_inside(*step))
        {
            turns.entry(part.number).or_default().push(part.first);
        }
        let shared = |name: String, label, kind, steps: &[StepIndex]| {
            let under = Some(id.to_owned());
            vec![Shape {
                label,
                under,
                ..self.shape(format!("{id}.{name}"), kind, steps)
            }]
        };
        // The earliest turns share a box, but only if there are at least two of them.
        let early = if is_whole || turns.len() <= TURNS + 1 {
            0
        } else {
            turns.len() - TURNS
        };
        let mut columns = Vec::new();
        if early > 0 {
            let steps: Vec<_> = turns.values().take(early).flatten().copied().collect();
            columns.push(shared(
                "*".to_owned(),
                format!("turns 1 to {early}"),
                "turns",
                &steps,
            ));
        }
        // Each remaining turn has a column for its model, and one for its calls.
        for (turn, steps) in turns.iter().skip(early) {
            let (model, calls) = match steps.split_first() {
                Some((model, calls)) => (self.single(*model), calls),
                None => (self.shape(format!("{id}.{turn}"), "tool", &[]), &[][..]),
            };
            columns.push(vec![Shape {
                label: format!("turn {turn}"),
                ..model
            }]);
            columns.push(match is_whole || calls.len() <= 1 {
                true => calls.iter().map(|call| self.single(*call)).collect(),
                false => shared(
                    format!("{turn}.*"),
                    format!("{} calls", calls.len()),
                    "calls",
                    calls,
                ),
            });
        }
        Siblings::chain(columns)
    }

    /// Draws the function of a workflow and its calls in one row. The last `most` calls have boxes of their own, and
    /// the earlier ones share a box if there are at least two.
    fn calls(&self, id: &str, workflow: &[StepIndex], most: usize) -> Siblings {
        let record = workflow.first().and_then(|step| self.run.record(*step));
        let code = Vec::from_iter(record.and_then(|record| record.code));
        let calls = Vec::from_iter(
            record
                .into_iter()
                .flat_map(|record| record.calls.keys().copied()),
        );
        let (early, late) = calls.split_at(if calls.len() > most + 1 {
            calls.len() - most
        } else {
            0
        });
        let code = Shape {
            label: "code".to_owned(),
            ..self.shape(format!("{id}{CODE}"), "tool", &code)
        };
        let early = (!early.is_empty()).then(|| Shape {
            label: format!("{} calls", early.len()),
            under: Some(id.to_owned()),
            ..self.shape(format!("{id}.*"), "calls", early)
        });
        let late = late.iter().map(|call| self.call(*call));
        Siblings::chain(
            [code]
                .into_iter()
                .chain(early)
                .chain(late)
                .map(|shape| vec![shape]),
        )
    }

    /// One box for a call of a function.
    fn call(&self, step: StepIndex) -> Shape {
        let (shape, call) = (self.single(step), self.run.recorded_call(step));
        let label = call.map_or(shape.label, |call| call.step.to_string());
        Shape { label, ..shape }
    }

    /// One box for an item or turn of a loop.
    fn item(&self, address: &str, index: PartIndex) -> Option<Shape> {
        let part = self.run.facts.graph.part(index)?;
        if matches!(self.plan.body(part.body).kind, BodyKind::Single) {
            return Some(self.single(part.first));
        }
        let (id, steps) = (
            format!("{address}.{}", part.number),
            Vec::from_iter(steps_in(self.run, index)),
        );
        Some(Shape {
            under: Some(id.clone()),
            ..self.shape(id, "group", &steps)
        })
    }

    /// One box for one step of the run.
    fn single(&self, step: StepIndex) -> Shape {
        let Some((id, definition)) = self.run.address(step).zip(self.run.definition(step)) else {
            return Shape::default();
        };
        Shape {
            label: called_plan(self.run, step).map_or_else(|| id.to_string(), ToString::to_string),
            tool_name: self.run.tool(step).cloned(),
            ..self.closed(id.to_string(), definition, &[step])
        }
    }

    /// One box for a step of the plan, without its inside. `steps` are its instances in the run.
    fn closed(&self, id: String, step: &Step, steps: &[StepIndex]) -> Shape {
        let kind = match step.repeat.as_deref() {
            Some(Repeat::Each { .. }) => "for_each",
            Some(Repeat::Until { .. }) => "until",
            None => step
                .driver()
                .map_or(self.plan.kind(step).as_str(), Driver::as_str),
        };
        let shape = self.shape(id, kind, steps);
        // Opening the box leads to the instance that gave it its status, such as the item that failed.
        let worst = steps
            .iter()
            .find(|step| shown_status(self.run, **step) == shape.status);
        let under = step
            .body()
            .and(worst)
            .and_then(|step| self.run.address(*step));
        Shape {
            tool_name: self.plan.tool(step).cloned(),
            under: under.map(|address| address.to_string()),
            ..shape
        }
    }

    /// A box of one row and one column that stands for these steps of the run, with their most urgent status.
    fn shape(&self, id: String, kind: &'static str, steps: &[StepIndex]) -> Shape {
        let statuses: Vec<_> = steps
            .iter()
            .map(|step| shown_status(self.run, *step))
            .collect();
        Shape {
            label: id.clone(),
            id,
            kind,
            columns: 1,
            height: ROW,
            status: URGENCY
                .into_iter()
                .find(|status| statuses.contains(status))
                .unwrap_or_default(),
            counts: StepCounts::of(statuses.into_iter()),
            steps: steps
                .iter()
                .filter_map(|step| self.run.address(*step))
                .collect(),
            ..Shape::default()
        }
    }

    /// The first step of each part inside of these steps.
    fn firsts(&self, steps: &[StepIndex]) -> Vec<StepIndex> {
        let parts = steps
            .iter()
            .flat_map(|step| self.run.facts.graph.parts_inside(*step));
        parts.map(|part| part.first).collect()
    }
}
