//! Parses a list of steps into a `Body`, together with all nested lists: groups, loops, and the plans that its steps
//! execute.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::check::Against;
use super::fields::{budget, given, must_be, object, short_text, unknown_fields};
use super::findings::{Findings, Place};
use super::ids::{Ids, check_id};
use super::known::{Answers, Here};
use super::{Body, BodyKind, NamedPlan, Step, check, links, nesting, step, unknown_input};
use crate::expr::{Compiler, Condition, StepName, Template, Uses};
use crate::ids::{BodyIndex, StepIndex};
use crate::json::kind;
use crate::limits;

/// What all lists of one plan share while they are read.
pub(super) struct Lists<'a> {
    pub(super) against: Option<Against<'a>>,
    pub(super) answers: &'a Answers,
    /// The plans that steps may carry out, by name.
    pub(super) plans: BTreeMap<Box<str>, BodyIndex>,
    /// All lists but the plan's own, from index 1; `None` while one is read, or when it is refused.
    bodies: Vec<Option<Body>>,
    /// The steps that carry out a plan, to be checked when all plans are known.
    pub(super) calls: Vec<PlanCall>,
    /// Steps that were read.
    steps: usize,
}

/// A step that carries out another plan.
pub(super) struct PlanCall {
    pub(super) plan: BodyIndex,
    /// The names of the input that it gives, and where they stand.
    pub(super) given: Vec<(String, String)>,
}

/// A list of steps as it is written.
pub(super) struct Written<'w> {
    pub(super) steps: &'w [Value],
    /// Where the list is.
    pub(super) place: Place<'w>,
    /// The result that the plan around it gives.
    pub(super) output: Option<(&'w Value, Place<'w>)>,
    /// The condition that ends the loop around it.
    pub(super) until: Option<(&'w Value, Place<'w>)>,
}

/// A list of steps that was read.
pub(super) struct Read {
    /// `None` when they are refused.
    pub(super) steps: Option<Vec<Step>>,
    pub(super) output: Option<Template>,
    pub(super) until: Option<Condition>,
    /// The steps of enclosing lists that this list refers to, each with the path of the reference.
    pub(super) outer: Vec<(StepName, String)>,
}

impl Body {
    /// The list of these steps.
    pub(super) fn new(
        kind: BodyKind,
        steps: Vec<Step>,
        output: Option<Template>,
        ids: Ids,
    ) -> Self {
        let least_steps = u32::try_from(steps.len()).unwrap_or(u32::MAX);
        Self {
            kind,
            steps,
            output,
            index: ids.index,
            least_steps,
        }
    }
}

impl<'a> Lists<'a> {
    pub(super) fn new(against: Option<Against<'a>>, answers: &'a Answers) -> Self {
        Self {
            against,
            answers,
            plans: BTreeMap::new(),
            bodies: Vec::new(),
            calls: Vec::new(),
            steps: 0,
        }
    }

    /// Adds a list.
    pub(super) fn add(&mut self, body: Option<Body>) -> BodyIndex {
        self.bodies.push(body);
        BodyIndex(u32::try_from(self.bodies.len()).unwrap_or(u32::MAX))
    }

    /// Changes the step of a list that is one step, repeated as a whole.
    pub(super) fn change_single(
        &mut self,
        index: BodyIndex,
        change: impl FnOnce(&mut Step, &mut Self),
    ) {
        let position = index.0.saturating_sub(1) as usize;
        let Some(mut body) = self.bodies.get_mut(position).and_then(Option::take) else {
            return;
        };
        if let (BodyKind::Single, Some(step)) = (&body.kind, body.steps.first_mut()) {
            change(step, self);
        }
        if let Some(place) = self.bodies.get_mut(position) {
            *place = Some(body);
        }
    }

    /// Reads the plans that steps may carry out.
    pub(super) fn read_plans<'w>(
        &mut self,
        fields: &'w Map<String, Value>,
        findings: &mut Findings,
    ) -> Option<&'w Value> {
        let place = Place::ROOT.key("plans");
        let written = given(fields, "plans")?;
        let Some(plans) = written.as_object() else {
            findings.add(&place, must_be("an object of plans by name", written));
            return None;
        };
        // All names first, so that each plan may use every other.
        for name in plans.keys() {
            let index = self.add(None);
            self.plans.insert(name.as_str().into(), index);
            if let Err(problem) = check_id("name", name) {
                findings.add(&place.key(name), problem);
            }
        }
        for (name, plan) in plans {
            let body = self.read_plan(name, plan, &place.key(name), findings);
            let index = self.plans.get(name.as_str()).map_or(0, |index| index.0);
            if let Some(slot) = self.bodies.get_mut(index.saturating_sub(1) as usize) {
                *slot = body;
            }
        }
        Some(written)
    }

    fn read_plan(
        &mut self,
        name: &str,
        written: &Value,
        place: &Place<'_>,
        findings: &mut Findings,
    ) -> Option<Body> {
        let Some(fields) = written.as_object() else {
            findings.add(place, must_be("a plan: an object with \"steps\"", written));
            return None;
        };
        let known: Vec<&str> = check::FIELDS
            .iter()
            .copied()
            .filter(|name| !matches!(*name, "plans" | "slice"))
            .collect();
        unknown_fields(fields, &known, place, findings);
        short_text(fields, "name", limits::PLAN_NAME_CHARS, place, findings);
        let goal = short_text(
            fields,
            "final_goal",
            limits::PLAN_TEXT_CHARS,
            place,
            findings,
        );
        let input = object(fields, "input", place, findings);
        let list = place.key("steps");
        let written = Written {
            steps: steps(fields, &list, findings)?,
            output: given(fields, "output").map(|output| (output, place.key("output"))),
            until: None,
            place: list,
        };
        let ids = Ids::read(written.steps, &written.place, findings);
        let here = Here::root(&ids, self.answers);
        let mut compiler = Compiler::new(&here);
        let read = self.read(&written, &here, &mut compiler, findings);
        // Only checked: they apply to runs of their own.
        super::starting::read(fields, place, &mut compiler, findings);
        super::hook::read(fields, place, findings);
        super::starting::priority(fields, place, findings);
        let kind = BodyKind::Plan(Box::new(NamedPlan {
            name: name.into(),
            goal,
            budget: budget(fields, place, findings),
            input,
            declares_input: given(fields, "input").is_some(),
            inputs: compiler.inputs,
            reads_scheduled_at: compiler.reads.has_scheduled_at,
        }));
        Some(Body::new(kind, read.steps?, read.output, ids))
    }

    /// Reads the steps of a list.
    pub(super) fn read(
        &mut self,
        written: &Written<'_>,
        here: &Here<'_>,
        compiler: &mut Compiler<'_>,
        findings: &mut Findings,
    ) -> Read {
        let mut read = Read {
            steps: None,
            output: None,
            until: None,
            outer: Vec::new(),
        };
        if !self.count(written, findings) {
            return read;
        }
        let mut steps = Vec::with_capacity(written.steps.len());
        for (position, step) in written.steps.iter().enumerate() {
            let reader = step::Reader {
                position,
                place: written.place.index(position),
                here,
                against: self.against,
            };
            steps.push(reader.read(step, self, compiler, &mut read.outer, findings));
        }
        let mut uses = Uses::default();
        read.output = written.output.as_ref().map(|(output, place)| {
            let mut template = compiler.template(output, place, &mut uses, findings);
            template.see(&here.ids.all());
            template
        });
        read.until = written.until.as_ref().and_then(|(until, place)| {
            let condition = Here {
                is_condition: true,
                ..*here
            };
            let read =
                |compiler: &mut Compiler<'_>| compiler.condition(until, place, &mut uses, findings);
            let mut condition = compiler.at(&condition, read)?;
            condition.see(&here.ids.all());
            Some(condition)
        });
        read.outer.append(&mut uses.outer);
        let steps: Option<Vec<Step>> = steps.into_iter().collect();
        read.steps = steps.and_then(|steps| link(steps, here.ids, &written.place, findings));
        read
    }

    /// Whether the plan has no more steps than it may, with those of this list.
    fn count(&mut self, written: &Written<'_>, findings: &mut Findings) -> bool {
        let limit = self
            .against
            .map_or(usize::MAX, |against| against.limits.steps);
        let fits = self.steps <= limit;
        self.steps += written.steps.len();
        if fits && self.steps > limit {
            findings.add(
                &written.place,
                format!(
                    "with this list the plan has {} steps: the limit is {limit}; split the plan",
                    self.steps
                ),
            );
        }
        self.steps <= limit
    }

    /// The plan's own list and all others, when nothing is wrong with them.
    pub(super) fn finish(self, root: Body, findings: &mut Findings) -> Option<(Body, Vec<Body>)> {
        for call in &self.calls {
            let body = self.bodies.get(call.plan.0.saturating_sub(1) as usize);
            let Some(Some(Body {
                kind: BodyKind::Plan(plan),
                ..
            })) = body
            else {
                continue;
            };
            let Some(declared) = plan.input.as_object().filter(|_| plan.declares_input) else {
                continue;
            };
            for (name, path) in &call.given {
                if !declared.contains_key(name) && !plan.inputs.may_use(name) {
                    findings.add_at(|| path.clone(), unknown_input(name, declared));
                }
            }
        }
        if findings.count() > 0 {
            return None;
        }
        let mut bodies: Vec<Body> = self.bodies.into_iter().collect::<Option<_>>()?;
        bodies.insert(0, root);
        if !nesting::check(&mut bodies, findings) {
            return None;
        }
        let root = bodies.remove(0);
        Some((root, bodies))
    }
}

/// The steps that stand in `fields`, which has at least one.
pub(super) fn steps<'f>(
    fields: &'f Map<String, Value>,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<&'f [Value]> {
    let problem = match given(fields, "steps") {
        None => "is missing: add at least one step".to_owned(),
        Some(Value::Array(list)) if list.is_empty() => "is empty: add at least one step".to_owned(),
        Some(Value::Array(list)) => return Some(list),
        Some(other) => format!("must be an array of steps, not {}", kind(other)),
    };
    findings.add(place, problem);
    None
}

/// Puts the steps in order; `None` when something is wrong with the plan so far.
fn link(
    mut steps: Vec<Step>,
    ids: &Ids,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<Vec<Step>> {
    let depends_on: Vec<&[StepIndex]> = steps.iter().map(|step| &*step.depends_on).collect();
    for cycle in links::cycles(&depends_on) {
        let first = cycle[0];
        let names = cycle.iter().map(|step| ids.name(*step));
        let mut names: Vec<&str> = names.take(CYCLE_NAMES).collect();
        if cycle.len() > CYCLE_NAMES {
            names.push("...");
        }
        names.push(ids.name(first));
        findings.add(
            &place.index(first.position()).key("depends_on"),
            format!(
                "steps wait for each other in a cycle: {}; remove one of these dependencies",
                names.join(" -> ")
            ),
        );
    }
    if findings.count() > 0 {
        return None;
    }
    let dependents = links::dependents(&depends_on);
    for (step, dependents) in steps.iter_mut().zip(dependents) {
        step.dependents = dependents;
    }
    Some(steps)
}

/// No more names than this of a cycle are written.
const CYCLE_NAMES: usize = 32;
