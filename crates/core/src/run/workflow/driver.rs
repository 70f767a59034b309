//! Presents a workflow to the rest of the machine as a *dynamic step*, whose inner steps are not in the plan. The
//! machine asks such a step's *driver* what to do whenever nothing is left running inside it.
//!
//! For a workflow, that happens twice. At its start, the driver adds a single step, which runs the function in a
//! worker. When the function and all of its calls have ended, the driver ends the workflow with the function's outcome.
//! The calls are not added here, but by `calls.rs` when the function sends them.

use serde_json::Value;

use crate::budget::Budget;
use crate::event::{AddedCall, Fact};
use crate::ids::{StepId, StepIndex};
use crate::json::Json;
use crate::limits::Limits;
use crate::plan::{Delivery, Plan, Step};
use crate::run::graph::CODE;
use crate::run::graph::dynamic::{Drive, NewStep, Next};
use crate::run::machine::context::Context;
use crate::run::{Run, StepStatus};
use crate::tool::ToolError;
use crate::trace::Operation;

/// The driver of `workflow` steps.
pub(in crate::run) struct WorkflowDriver;

impl Drive for WorkflowDriver {
    fn input(&self, _: &Run, _: StepIndex, resolved: Json) -> Result<Json, ToolError> {
        Ok(resolved)
    }

    /// The driver has nothing to decide while a step inside is open. The function counts as open until it has ended for
    /// good, also while it is suspended.
    fn is_due(&self, open: u32) -> bool {
        open == 0
    }

    fn next(&self, run: &Run, step: StepIndex, _: bool) -> Result<Next, ToolError> {
        // The workflow has just begun. The machine gets the step for its function from `new_steps`.
        let Some(code) = run.code_of(step).and_then(|code| run.step(code)) else {
            return Ok(Next::Add {
                turn: 1,
                calls: Vec::new(),
            });
        };
        match (code.status, &code.error) {
            // The output is that of the function, and is not stored again.
            (StepStatus::Completed, _) => Ok(Next::Complete(Json::null())),
            (_, Some(error)) => Err(error.clone()),
            (_, None) => Err(ToolError::permanent("the function was cancelled")),
        }
    }

    fn new_steps(&self, _: &Plan, step: &Step, _: u32, _: &[AddedCall]) -> Vec<NewStep> {
        let code = |body| NewStep {
            name: CODE.into(),
            body,
            call: None,
        };
        Vec::from_iter(step.body().map(code))
    }

    fn added_input(
        &self,
        _: &mut Context<'_>,
        run: &Run,
        added: StepIndex,
    ) -> Result<Option<Json>, ToolError> {
        Ok(self.asked_input(run, added))
    }

    fn asked_input(&self, run: &Run, added: StepIndex) -> Option<Json> {
        let input = run.recorded_input(added)?;
        Some(run.payload(input).cloned().unwrap_or_else(Json::null))
    }

    fn allows(&self, _: &Run, _: StepIndex) -> bool {
        true
    }

    /// A workflow sets no delivery guarantee, since each call has its own.
    fn delivery(&self, _: &Run, _: StepIndex) -> Option<Delivery> {
        None
    }

    /// A fork never keeps the function's step. It copies the record of calls instead.
    fn fork_terms(&self, _: &Run, _: StepIndex, _: &str) -> Option<Value> {
        None
    }

    fn operation(&self, id: &StepId) -> Operation {
        Operation::Step(id.clone())
    }

    fn has_conversation(&self) -> bool {
        false
    }
}

impl Run {
    /// The fact that gives a workflow step the budget which the workflow's code declares, unless the step has a budget.
    ///
    /// A workflow that a function calls does not need this, since the definition of that call has the budget already. A
    /// plan that only wraps this workflow does not get it, because the request for the run may have changed the budget.
    pub(in crate::run) fn declared_budget(&self, step: StepIndex, limits: &Limits) -> Option<Fact> {
        let (plan, name) = (self.plan.as_deref()?, self.tool(step)?.as_str());
        let is_alone = plan.root.steps.len() == 1 && plan.name.as_deref() == Some(name);
        if is_alone || !self.is_workflow(step) || self.budget(Some(step)).is_some() {
            return None;
        }
        let declared = self.live.catalog.get()?.spec(name)?.workflow.as_ref()?;
        let budget = Budget::read(declared.budget.as_ref()?).ok()?;
        Some(self.budget_set(Some(step), budget, limits))
    }
}
