//! Warns about approvals that no step depends on, and about plans that an agent may call as tools (*addable* plans) and
//! that make at-most-once calls without an approval. `Review` walks over a plan's steps, and its field `once` lists the
//! tools that are not idempotent.

use std::collections::HashSet;

use crane_core::ToolName;
use crane_core::plan::{Action, Body, BodyKind, Delivery, Step, StepKind, WaitFor};

use super::{CallRules, Review};

impl<'p> Review<'p> {
    /// Warns if `step` is an approval that no step of `list` depends on, while another one runs.
    pub(super) fn unused_approval(&mut self, list: &'p Body, step: &Step, path: &str) {
        if step.dependents.is_empty()
            && self.is_approval(step)
            && let Some(other) = self.beside(list, step)
        {
            let (id, other) = (&step.id, &other.id);
            let message = format!(
                "no step depends on the approval {id}, so {other} runs without it; add \
                 depends_on: [{id}] to the steps that need it"
            );
            self.warn(path, message);
        }
    }

    /// Reviews the plans that a step, such as an agent, lists among its `tools`.
    pub(super) fn addable_plans(&mut self, step: &'p Step, path: &str) {
        let plan = self.plan;
        let Some(tools) = step.written_input["tools"].as_array() else {
            return;
        };
        for (position, entry) in tools.iter().enumerate() {
            if let Some(name) = entry["plan"].as_str()
                && let Some((_, call)) = plan.addable_plans(step).find(|(other, _)| *other == name)
            {
                let call = plan.body(call);
                let path = format!("{path}.input.tools[{position}]");
                // A plan never counts as destructive, so `approve: destructive` asks nobody.
                if (entry["approve"].is_null() || entry["approve"] == "destructive")
                    && let Some(tool) = self.unapproved_tool(call)
                {
                    let why = match self.once.contains(tool) {
                        true => "which is not idempotent",
                        false => "in a step that is at_most_once",
                    };
                    let message = format!(
                        "the plan {name} calls {tool}, {why}, without an approval; add \
                         approve: always, or approve: never if that is intended"
                    );
                    self.warn(&path, message);
                }
                self.inside(call, &path, CallRules::default());
            }
        }
    }

    /// Finds a tool that the steps of `list` call at any depth, and that is at most once by its declaration or by
    /// `delivery`. Returns `None` if any of those steps asks for an approval. Agents among the steps are skipped, since
    /// they have their own rules.
    fn unapproved_tool(&self, list: &'p Body) -> Option<&'p ToolName> {
        let plan = self.plan;
        let (mut open, mut seen, mut found) = (vec![(list, false)], HashSet::new(), None);
        while let Some((list, is_inherited)) = open.pop() {
            for step in &list.steps {
                let is_once = is_inherited || step.delivery == Delivery::AtMostOnce;
                let has_effect = !step.is_pure() && !step.is_model_call();
                match &step.action {
                    Action::Call(tool) if self.once.contains(tool) || (is_once && has_effect) => {
                        found = Some(tool);
                    }
                    Action::Wait(_) if self.is_approval(step) => return None,
                    Action::Steps(body) | Action::Child(body, _)
                        if seen.insert((*body, is_once)) =>
                    {
                        open.push((plan.body(*body), is_once));
                    }
                    Action::Call(_)
                    | Action::Wait(_)
                    | Action::Steps(_)
                    | Action::Child(..)
                    | Action::Dynamic(_) => {}
                }
            }
        }
        found
    }

    /// Whether a step asks for an approval, possibly inside a loop.
    fn is_approval(&self, step: &Step) -> bool {
        match (&step.action, step.body().map(|body| self.plan.body(body))) {
            (Action::Wait(wait), _) => matches!(wait.on, WaitFor::Approval(_)),
            (_, Some(body)) if matches!(body.kind, BodyKind::Single) => {
                body.steps.iter().any(|step| self.is_approval(step))
            }
            _ => false,
        }
    }

    /// Finds a step that can run while `approval` waits. Other waits do not count, nor do steps whose input uses
    /// `signals`, since those send the approval's link.
    fn beside(&self, list: &'p Body, approval: &Step) -> Option<&'p Step> {
        let mut is_before = vec![false; list.steps.len()];
        let mut open = approval.depends_on.clone();
        while let Some(step) = open.pop() {
            if !std::mem::replace(is_before.get_mut(step.position())?, true) {
                open.extend(&list.steps.get(step.position())?.depends_on);
            }
        }
        let others = list.steps.iter().zip(is_before);
        let mut others = others.filter_map(|(step, is_before)| (!is_before).then_some(step));
        others.find(|step| {
            self.plan.kind(step) != StepKind::Wait
                && !self
                    .plan
                    .written_input(step)
                    .to_string()
                    .contains("signals.")
        })
    }
}
