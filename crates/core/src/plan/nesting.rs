//! Checks how the lists of steps in a plan nest: limits their depth, refuses plans that execute each other in a cycle,
//! and counts the minimum number of steps that each list adds to a run.

use super::findings::{Findings, Place};
use super::{Body, BodyKind, Plan, Repeat, Step, links};
use crate::ids::StepIndex;
use crate::limits;

/// Returns whether the nesting is within its limit and free of cycles, and sets each list's `least_steps`. The first of
/// `bodies` is the plan's own list.
pub(super) fn check(bodies: &mut [Body], findings: &mut Findings) -> bool {
    if bodies.len() == 1 {
        return true;
    }
    // A list depends on those inside of it.
    let inside: Vec<Vec<StepIndex>> = bodies.iter().map(inside).collect();
    let plan = |step: &StepIndex| match &bodies.get(step.position())?.kind {
        BodyKind::Plan(plan) => Some(&*plan.name),
        BodyKind::Root | BodyKind::Group | BodyKind::Single | BodyKind::Agent(_) => None,
    };
    if let Some(cycle) = links::cycles(&inside).first() {
        let mut names: Vec<&str> = cycle.iter().filter_map(plan).collect();
        let first = names.first().copied().unwrap_or_default();
        names.push(first);
        findings.add(
            &Place::ROOT.key("plans").key(first),
            format!(
                "plans carry each other out in a cycle: {}; use until or for_each to repeat steps",
                names.join(" -> ")
            ),
        );
        return false;
    }
    let around = links::dependents(&inside);
    let inside: Vec<&[StepIndex]> = inside.iter().map(Vec::as_slice).collect();
    let around: Vec<&[StepIndex]> = around.iter().map(Vec::as_slice).collect();
    let mut depths = vec![0_u32; bodies.len()];
    for list in links::layers(&inside, &around).into_iter().flatten() {
        let position = list.position();
        let deepest = inside[position].iter().map(|inner| {
            // One step that is repeated as a whole adds no name of its own.
            let named = !matches!(bodies[inner.position()].kind, BodyKind::Single);
            depths[inner.position()] + u32::from(named)
        });
        let depth = deepest.max().unwrap_or(0);
        depths[position] = depth;
        if depth > limits::NESTED_LISTS {
            findings.add(
                &Place::ROOT,
                format!(
                    "groups, loops and plans are nested {depth} deep: the limit is {}; move the innermost \
                     steps further out",
                    limits::NESTED_LISTS
                ),
            );
            return false;
        }
        let least = bodies[position].steps.iter().map(|step| {
            let inner = match (step.body(), step.repeat.as_deref()) {
                (Some(inner), None | Some(Repeat::Until { .. })) => {
                    bodies[inner.0 as usize].least_steps
                }
                _ => 0,
            };
            inner.saturating_add(1)
        });
        bodies[position].least_steps = least.fold(0, u32::saturating_add);
    }
    true
}

/// The lists that the steps of this one carry out, each once.
fn inside(body: &Body) -> Vec<StepIndex> {
    let inner = body
        .steps
        .iter()
        .filter_map(|step| Some(StepIndex(step.carried_out()?.0)));
    let mut inner: Vec<StepIndex> = inner.collect();
    inner.extend(body.addable_plans().map(|(_, call)| StepIndex(call.0)));
    inner.sort_unstable();
    inner.dedup();
    inner
}

impl Plan {
    /// Calls `look` for every step, with its path, such as `steps[2].steps[0]`, and the list that contains it.
    pub(super) fn visit(&self, look: &mut dyn FnMut(&str, &Body, &Step)) {
        self.visit_list(&self.root, "steps", look);
        for body in &self.nested {
            if let BodyKind::Plan(plan) = &body.kind {
                let place = Place::ROOT;
                let place = place.key("plans");
                let place = place.key(&plan.name);
                self.visit_list(body, &place.key("steps").to_string(), look);
            }
        }
    }

    fn visit_list(&self, list: &Body, path: &str, look: &mut dyn FnMut(&str, &Body, &Step)) {
        for (position, step) in list.steps.iter().enumerate() {
            self.visit_step(list, step, &format!("{path}[{position}]"), look);
        }
    }

    fn visit_step(
        &self,
        list: &Body,
        step: &Step,
        path: &str,
        look: &mut dyn FnMut(&str, &Body, &Step),
    ) {
        look(path, list, step);
        if let Some(undo) = step.undo.map(|undo| self.body(undo)) {
            for call in &undo.steps {
                look(&format!("{path}.undo"), undo, call);
            }
        }
        let Some(body) = step.carried_out().map(|body| self.body(body)) else {
            return;
        };
        match &body.kind {
            BodyKind::Group => self.visit_list(body, &format!("{path}.steps"), look),
            BodyKind::Single => {
                for step in &body.steps {
                    self.visit_step(body, step, path, look);
                }
            }
            BodyKind::Root | BodyKind::Plan(_) | BodyKind::Agent(_) => {}
        }
    }
}
