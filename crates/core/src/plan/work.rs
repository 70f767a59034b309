//! Parses the action of a step: calling a tool, waiting, running a group of steps, or executing another plan or a
//! workflow.

use std::sync::Arc;

use serde_json::{Map, Value};

use super::child::slice_size;
use super::fields::{budget, given, must_be};
use super::findings::{Findings, Place, nearest};
use super::ids::Ids;
use super::known::{Here, LoopKind};
use super::list::{self, Lists, PlanCall, Written};
use super::step::{Reader, short};
use super::{Action, Body, BodyKind, Delivery, OnError, Repeat, Step, StepKind};
use crate::event::WaitKind;
use crate::expr::{Compiler, Condition, StepName, StepRef, Template, Uses};
use crate::ids::{BodyIndex, StepId};
use crate::retry::RetryPolicy;

/// The fields for what a step does.
const KINDS: [(&str, StepKind); 6] = [
    ("tool", StepKind::Tool),
    ("tool_name", StepKind::Tool),
    ("wait", StepKind::Wait),
    ("steps", StepKind::Group),
    ("plan", StepKind::Plan),
    ("workflow", StepKind::Workflow),
];

/// The fields that only apply to calls.
const OF_CALLS: [&str; 4] = ["start_within", "retry", "delivery", "pure"];

/// What is needed and gathered while a step is read.
pub(super) struct Reading<'r, 'l, 'c> {
    pub(super) lists: &'r mut Lists<'l>,
    /// What the expressions of the step may name.
    pub(super) here: &'r Here<'r>,
    pub(super) compiler: &'r mut Compiler<'c>,
    pub(super) uses: &'r mut Uses,
    pub(super) findings: &'r mut Findings,
}

impl Step {
    /// A step that does this, with defaults for everything else.
    pub(super) fn new(id: StepId, action: Action) -> Self {
        Self {
            id,
            action,
            repeat: None,
            written_input: Value::Object(Map::new()),
            written_options: Map::new(),
            input: Template::nothing(),
            when: None,
            depends_on: Vec::new(),
            dependents: Vec::new(),
            timeout: None,
            start_within: None,
            retry: RetryPolicy::default(),
            has_retry: false,
            delivery: Delivery::default(),
            sets_delivery: false,
            pure: None,
            on_error: OnError::default(),
            budget: None,
            undo: None,
            reasoning: None,
        }
    }

    /// Gives computed references (`steps[...]`) the steps that they may reach.
    pub(super) fn see(&mut self, visible: &Arc<[StepName]>, lists: &mut Lists<'_>) {
        self.input.see(visible);
        if let Some(when) = &mut self.when {
            when.see(visible);
        }
        match self.repeat.as_deref_mut() {
            Some(Repeat::Each { items, .. }) => items.see(visible),
            // The condition of a loop over steps already has the steps of its iteration in scope.
            Some(Repeat::Until { condition, .. }) if matches!(self.action, Action::Call(_)) => {
                condition.see(visible);
            }
            Some(Repeat::Until { .. }) | None => {}
        }
        match &mut self.action {
            Action::Call(_) | Action::Child(..) | Action::Dynamic(_) => {}
            Action::Wait(wait) => wait.see(visible),
            Action::Steps(body) => {
                let further = |step: &StepName| StepName {
                    at: StepRef {
                        up: step.at.up.saturating_add(1),
                        ..step.at
                    },
                    id: step.id.clone(),
                };
                let visible: Arc<[StepName]> = visible.iter().map(further).collect();
                lists.change_single(*body, |step, lists| step.see(&visible, lists));
            }
        }
    }
}

impl Reader<'_> {
    /// Which of the five things the step does; `None` when that is not clear.
    pub(super) fn kind(
        &self,
        fields: &Map<String, Value>,
        findings: &mut Findings,
    ) -> Option<StepKind> {
        let mut given = KINDS
            .iter()
            .filter(|(name, _)| given(fields, name).is_some());
        let Some((first, kind)) = given.next() else {
            findings.add(
                &self.place.key("tool"),
                "is missing: a step has one of tool, wait, steps, plan and workflow",
            );
            return None;
        };
        let Some((second, _)) = given.find(|(_, other)| other != kind) else {
            return Some(*kind);
        };
        findings.add(
            &self.place.key(second),
            format!(
                "cannot be combined with \"{first}\": a step does one thing, so make two steps of it"
            ),
        );
        None
    }

    /// `kind` repeats what the step does; it is accepted so that a plan can be sent back as it was shown.
    pub(super) fn check_kind(
        &self,
        kind: StepKind,
        fields: &Map<String, Value>,
        findings: &mut Findings,
    ) {
        let kind = kind.as_str();
        if let Some(written) = given(fields, "kind")
            && written.as_str() != Some(kind)
        {
            let problem = format!("must be \"{kind}\", which the step is: leave it out");
            findings.add(&self.place.key("kind"), problem);
        }
    }

    /// Reads what the step does.
    pub(super) fn work(
        &self,
        kind: StepKind,
        fields: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> Option<Step> {
        let id = self.here.ids.id(self.position);
        let step = match kind {
            StepKind::Tool => self.call(id, fields, reading),
            StepKind::Workflow => self.workflow(id, fields, reading)?,
            StepKind::Wait => {
                let wait = self.wait(fields.get("wait")?, reading)?;
                // Only new plans are checked, since runs that were accepted earlier may have a timeout here.
                let is_new = reading.lists.against.is_some();
                if is_new && wait.kind() == WaitKind::Time && given(fields, "timeout").is_some() {
                    let problem = "has no effect on a wait for a time: leave it out";
                    reading.findings.add(&self.place.key("timeout"), problem);
                }
                Step::new(id, Action::Wait(Box::new(wait)))
            }
            StepKind::Group => {
                let (body, _) = self.group(fields, None, None, reading)?;
                Step::new(id, Action::Steps(body))
            }
            StepKind::Plan => {
                let body = self.plan(fields.get("plan")?, fields, reading)?;
                let (action, (written_input, input)) = match slice_size(fields) {
                    Some(_) => (Action::Child(body, None), self.child_input(fields, reading)),
                    None => (Action::Steps(body), self.input(fields, None, reading)),
                };
                Step {
                    written_input,
                    input,
                    ..Step::new(id, action)
                }
            }
        };
        Some(Step {
            timeout: self.timeout(fields, reading.findings),
            budget: budget(fields, &self.place, reading.findings).map(Box::new),
            undo: self.undo(fields, reading),
            ..step
        })
    }

    /// Reads the steps of a group, which is an item or a turn of the loop `inside`, if there is one, that
    /// ends when `until` holds.
    pub(super) fn group(
        &self,
        fields: &Map<String, Value>,
        inside: Option<LoopKind>,
        until: Option<&Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> Option<(BodyIndex, Option<Condition>)> {
        let place = self.place.key("steps");
        let written = Written {
            steps: list::steps(fields, &place, reading.findings)?,
            output: None,
            until: until.map(|until| (until, self.place.key("until"))),
            place,
        };
        let ids = Ids::read(written.steps, &written.place, reading.findings);
        let here = reading.here.within(&ids, inside);
        let (lists, findings) = (&mut *reading.lists, &mut *reading.findings);
        let read = reading.compiler.at(&here, |compiler| {
            lists.read(&written, &here, compiler, findings)
        });
        reading.uses.take_outer(read.outer, reading.findings);
        let body = (read.steps).map(|steps| Body::new(BodyKind::Group, steps, None, ids));
        Some((reading.lists.add(body), read.until))
    }

    /// The plan that the step carries out.
    fn plan(
        &self,
        written: &Value,
        fields: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> Option<BodyIndex> {
        let place = self.place.key("plan");
        let Value::String(name) = written else {
            let problem = must_be("the name of a plan", written);
            reading.findings.add(&place, problem);
            return None;
        };
        let plan = find_plan(name, &place, reading)?;
        let place = self.place.key("input");
        let names = given(fields, "input").and_then(Value::as_object);
        let names = names.into_iter().flat_map(Map::keys);
        let given = names.map(|name| (name.clone(), place.key(name).to_string()));
        let given = given.collect();
        reading.lists.calls.push(PlanCall { plan, given });
        Some(plan)
    }
}

/// The plan with this name.
pub(super) fn find_plan(
    name: &str,
    place: &Place<'_>,
    reading: &mut Reading<'_, '_, '_>,
) -> Option<BodyIndex> {
    let plans = &reading.lists.plans;
    let Some(plan) = plans.get(name).copied() else {
        let hint = nearest(name, plans.keys().map(|known| &**known));
        let known: Vec<&str> = plans
            .keys()
            .take(PLANS_LISTED)
            .map(|known| &**known)
            .collect();
        let known = match known.as_slice() {
            [] => "the file has none".to_owned(),
            known => format!("the file has {}", known.join(", ")),
        };
        let name = short(name);
        let problem =
            format!("unknown plan \"{name}\"{hint} ({known}, and no stored plan has this name)");
        reading.findings.add(place, problem);
        return None;
    };
    Some(plan)
}

/// Refuses fields that mean nothing for this kind of step.
pub(super) fn check_fields(
    reader: &Reader<'_>,
    kind: StepKind,
    fields: &Map<String, Value>,
    findings: &mut Findings,
) {
    if kind == StepKind::Tool {
        return;
    }
    if kind == StepKind::Workflow {
        return reader.check_workflow_fields(fields, findings);
    }
    let has_steps = matches!(kind, StepKind::Group | StepKind::Plan);
    if !has_steps && given(fields, "budget").is_some() {
        findings.add(
            &reader.place.key("budget"),
            "has no effect on a wait: use \"timeout\"",
        );
    }
    let is_loop = has_steps
        && given(fields, "for_each")
            .or(given(fields, "until"))
            .is_some();
    for name in OF_CALLS {
        let is_inherited = is_loop && matches!(name, "retry" | "delivery");
        if given(fields, name).is_some() && !is_inherited {
            let problem = match has_steps {
                true => "is for steps that call a tool: write it at the steps inside",
                false => "is for steps that call a tool: leave it out",
            };
            findings.add(&reader.place.key(name), problem);
        }
    }
    for name in ["input", "tool_input"] {
        let is_empty = |input: &Value| input.as_object().is_some_and(Map::is_empty);
        if kind != StepKind::Plan && given(fields, name).is_some_and(|input| !is_empty(input)) {
            let problem = "is for steps with a tool or a plan: leave it out";
            findings.add(&reader.place.key(name), problem);
        }
    }
}

/// No more plans than this are listed in a finding.
const PLANS_LISTED: usize = 20;
