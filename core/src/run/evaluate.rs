//! The one place where a run meets the expressions of its plan.

use std::sync::Arc;

use super::Run;
use super::scope::Inside;
use crate::event::Accepted;
use crate::expr::{Condition, ExprError, Scope, SecretRef, Template};
use crate::ids::{PartIndex, StepIndex};
use crate::json::Json;
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// Whether the step is to run: its `when` is true.
    pub(super) fn is_wanted(&self, step: StepIndex) -> Result<bool, ToolError> {
        let Some(when) = self.definition(step).and_then(|step| step.when.as_ref()) else {
            return Ok(true);
        };
        let inside = Inside::step(self, step);
        when.test(&Scope::new(&inside))
            .map_err(|error| failure("when", &error))
    }

    /// What a template of the step comes to; `what` names it in an error.
    pub(super) fn resolve(
        &self,
        step: StepIndex,
        what: &str,
        template: &Template,
    ) -> Result<Json, ToolError> {
        let inside = Inside::step(self, step);
        template
            .resolve_json(&Scope::new(&inside))
            .map_err(|error| failure(what, &error))
    }

    /// Whether a poll is done that has given this output.
    pub(super) fn is_poll_done(
        &self,
        step: StepIndex,
        condition: &Condition,
        output: &Json,
    ) -> Result<bool, ToolError> {
        let inside = Inside::step(self, step).with_output(output);
        condition
            .test(&Scope::new(&inside))
            .map_err(|error| failure("until", &error))
    }

    /// Whether a loop is done after this turn.
    pub(super) fn is_loop_done(
        &self,
        turn: PartIndex,
        condition: &Condition,
    ) -> Result<bool, ToolError> {
        let inside = Inside::part(self, turn);
        condition
            .test(&Scope::new(&inside))
            .map_err(|error| failure("until", &error))
    }

    /// The `output` of the plan that is carried out in this part; `None` when it leaves the result to the
    /// last step.
    pub(super) fn output_of_plan(&self, part: PartIndex) -> Result<Option<Json>, ToolError> {
        let plan = self.plan.as_deref();
        let body = plan.and_then(|plan| self.graph.steps_of(plan, part));
        let Some(output) = body.and_then(|(_, body)| body.output.as_ref()) else {
            return Ok(None);
        };
        let inside = Inside::part(self, part);
        match output.resolve_json(&Scope::new(&inside)) {
            Ok(output) => Ok(Some(output)),
            Err(error) => Err(failure("output", &error)),
        }
    }

    /// The references to secrets in the resolved input of a step. Only text of a person refers to
    /// secrets: a plan that a planner made of a prompt has none.
    pub(super) fn secrets(&self, step: StepIndex, input: &Json) -> Vec<SecretRef> {
        let is_written = |accepted: &Arc<Accepted>| accepted.plan.is_some();
        if !self.accepted.as_ref().is_some_and(is_written) {
            return Vec::new();
        }
        match self.definition(step) {
            Some(definition) if definition.input.has_secrets() => {
                let inside = Inside::step(self, step);
                let references = definition.input.secret_refs(input, &Scope::new(&inside));
                references.unwrap_or_default()
            }
            Some(_) | None => Vec::new(),
        }
    }
}

fn failure(what: &str, error: &ExprError) -> ToolError {
    let kind = if error.is_limit() {
        ErrorKind::Limit
    } else {
        ErrorKind::Expression
    };
    ToolError::new(kind, format!("{what}: {error}"))
}
