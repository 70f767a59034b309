//! Parses a plan step with `workflow`, which runs a workflow's function in a worker.
//!
//! ```text
//!   workflow ─ Dynamic ─> the step that runs its function      order:code
//! ```
//!
//! The plan says nothing about the function's calls. The run adds their definitions (*forms*) to its copy of the plan
//! as they are made.

use serde_json::{Map, Value};

use super::fields::{duration, given, must_be};
use super::findings::{Findings, nearest};
use super::ids::Ids;
use super::step::{Reader, short};
use super::work::Reading;
use super::{Action, Body, BodyKind, Driver, OnError, Plan, Step};
use crate::expr::Template;
use crate::ids::{StepId, ToolName};
use crate::tool::ToolCatalog;

/// The input of a workflow that gets the whole input of its plan.
const WHOLE_INPUT: &str = "${input}";

impl Plan {
    /// The workflow for which this plan is merely a wrapper: the plan has the workflow's name, and a single step that
    /// calls it.
    pub fn only_workflow(&self) -> Option<&ToolName> {
        let [step] = self.root.steps.as_slice() else {
            return None;
        };
        let called = self.tool(step).filter(|_| step.is_workflow());
        called.filter(|name| self.name.as_deref() == Some(name.as_str()))
    }

    /// The workflow for which this plan is merely a wrapper, provided that its one step gets the whole input. A run of
    /// the plan is then a run of the workflow.
    pub fn same_as_workflow(&self) -> Option<&ToolName> {
        let is_whole = |step: &Step| step.written_input == WHOLE_INPUT;
        self.only_workflow()
            .filter(|_| self.root.steps.iter().all(is_whole))
    }

    /// The workflows that its steps carry out.
    pub fn workflows(&self) -> impl Iterator<Item = &ToolName> {
        let steps = self.steps().filter(|step| step.is_workflow());
        steps.filter_map(|step| self.tool(step))
    }

    /// Whether any of its steps carries out a workflow.
    pub fn has_workflow(&self) -> bool {
        self.steps().any(Step::is_workflow)
    }
}

impl Reader<'_> {
    /// Reads a step that carries out a workflow.
    pub(super) fn workflow(
        &self,
        id: StepId,
        fields: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> Option<Step> {
        let name = self.workflow_name(fields.get("workflow")?, reading.findings)?;
        let (written_input, input) = self.workflow_input(&name, fields, reading);
        let code = Step {
            start_within: duration(fields, "start_within", &self.place, reading.findings),
            // If the function fails, the workflow fails too, but only once its calls have ended.
            on_error: OnError::Continue,
            ..Step::new(id.clone(), Action::Call(name))
        };
        // `retry` is meant for the function alone: each call has its own.
        let code = self.with_attempts(code, fields, reading.findings);
        let code = Step {
            pure: Some(false),
            ..code
        };
        let body = Body::new(BodyKind::Single, vec![code], None, Ids::default());
        let driver = Driver::Workflow(reading.lists.add(Some(body)));
        Some(Step {
            written_input,
            input,
            ..Step::new(id, Action::Dynamic(driver))
        })
    }

    fn workflow_name(&self, written: &Value, findings: &mut Findings) -> Option<ToolName> {
        let place = self.place.key("workflow");
        let Some(name) = written.as_str().filter(|name| !name.is_empty()) else {
            findings.add(&place, must_be("the name of a workflow", written));
            return None;
        };
        if let Some(Err(problem)) = self
            .against
            .map(|against| check_workflow(name, against.catalog))
        {
            findings.add(&place, problem);
            return None;
        }
        Some(ToolName::new(name))
    }

    fn workflow_input(
        &self,
        name: &ToolName,
        fields: &Map<String, Value>,
        reading: &mut Reading<'_, '_, '_>,
    ) -> (Value, Template) {
        let written = given(fields, "input").or(given(fields, "tool_input"));
        let Some(whole) = written.filter(|input| *input == WHOLE_INPUT) else {
            return self.input(fields, Some(name), reading);
        };
        let place = self.place.key("input");
        let template = reading
            .compiler
            .template(whole, &place, reading.uses, reading.findings);
        (whole.clone(), template)
    }

    /// Refuses fields that mean nothing for a workflow.
    pub(super) fn check_workflow_fields(
        &self,
        fields: &Map<String, Value>,
        findings: &mut Findings,
    ) {
        for name in ["delivery", "pure"] {
            if given(fields, name).is_some() {
                let problem = "is for steps that call a tool: set it at the calls in the function";
                findings.add(&self.place.key(name), problem);
            }
        }
    }
}

/// Checks that the catalog has a workflow of this name.
pub(crate) fn check_workflow(name: &str, catalog: &dyn ToolCatalog) -> Result<(), String> {
    let is_workflow = |name: &str| catalog.spec(name).map(|spec| spec.workflow.is_some());
    match is_workflow(name) {
        Some(true) => Ok(()),
        Some(false) => Err(format!(
            "\"{name}\" is a tool: write \"tool\" in place of \"workflow\""
        )),
        None => {
            let known = catalog.names().into_iter();
            let hint = nearest(name, known.filter(|name| is_workflow(name) == Some(true)));
            Err(format!(
                "unknown workflow \"{}\"{hint}: start the worker that declares it",
                short(name)
            ))
        }
    }
}
