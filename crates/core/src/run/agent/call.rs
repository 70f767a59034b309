//! Prepares a tool call that an agent's model asked for. The model may have named a tool that the agent does not have,
//! or written invalid arguments. Such a call fails here without being made, and the model gets the error as its
//! result. A valid call either starts, or first waits for a person's approval.
//!
//! The agent's entry for one tool is its *grant*. It can require an approval, and it can fix arguments. For example,
//! an agent for one customer fixes the `customer` of `refund`. Neither the model nor a person who edits the call can
//! change a fixed argument, since it is applied on top of whatever they wrote.

use serde_json::Value;

use super::sentences;
use crate::Address;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::model::conversation::arguments;
use crate::model::grant::{Grant, wire_name};
use crate::model::task::ModelTask;
use crate::model::{FixedArguments, ToolCall};
use crate::run::machine::context::Context;
use crate::run::values::hide;
use crate::run::{Run, StepState, StepStatus};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The fixed arguments of an agent's tool call; empty for any other step. Only for a read-only copy of the run.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn fixed_arguments(&mut self, step: StepIndex) -> Result<FixedArguments, Vec<Json>> {
        let fixed = self.fixed(step);
        self.unless_missing(fixed)
    }

    /// The arguments that the agent's grant fixes for this call; empty if it has no grant.
    pub(super) fn fixed(&self, step: StepIndex) -> FixedArguments {
        self.granted(step, |grant| Some(grant.input.clone()))
            .unwrap_or_default()
    }

    /// Applies `read` to the agent's grant for the tool of this call; `None` if the agent may not use that tool.
    pub(in crate::run) fn granted<T>(
        &self,
        call: StepIndex,
        read: impl FnOnce(&Grant) -> Option<T>,
    ) -> Option<T> {
        let name = &self.facts.graph.call(call)?.name;
        let task = self.task(self.agent_of(call)?).ok()?;
        read(task.grant(name.as_str())?)
    }

    /// Builds the input of an agent's tool call from what the model or a person wrote, and the fixed arguments.
    /// Returns `None` if the call now waits for an approval instead of starting.
    pub(super) fn input_of_call(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
    ) -> Result<Option<Json>, ToolError> {
        let agent = self.agent_of(step).unwrap_or(step);
        let task = self.task(agent)?;
        // A person changed the arguments while approving the call. The tool may still demand an approval of its own.
        if let Some(input) = self.edited_input(step) {
            let is_held = self.hold_for_approval(cx, step, &input, None);
            return Ok((!is_held).then_some(input));
        }
        let call = self.asked_call(agent, step).unwrap_or_default();
        let grant = task
            .grant(&call.name)
            .ok_or_else(|| invented(&call.name, &task))?;
        let mut input = grant
            .input
            .apply(arguments(&call.arguments).map_err(ToolError::invalid_input)?);
        let catalog = self.catalog()?;
        let spec = catalog.spec(&grant.name).filter(|_| grant.plan.is_none());
        // If the grant has the tool's own schema, use the catalog's check for that tool. Otherwise, as for a plan,
        // check the model's part of the input against the schema that the model was offered.
        let findings = match spec {
            Some(spec) if spec.input_schema == grant.schema => {
                catalog.check_input(&grant.name, &input)
            }
            _ => catalog.check_data(&grant.offer().schema, &grant.input.strip(input.clone())),
        };
        sentences(findings)
            .map_err(|all| ToolError::invalid_input(format!("invalid arguments: {all}")))?;
        // The call is valid. It starts unless the agent or the tool demands an approval that it has not got.
        let is_destructive = spec.is_some_and(|spec| spec.destructive);
        let agent_terms = grant.terms(&input, is_destructive, self.declared_rule(step));
        let whole = Json::from_value(&input);
        self.check_earlier_turns(step, &whole)?;
        let Some(mut terms) = self.missing_approval(step, &whole, agent_terms) else {
            return Ok(Some(whole));
        };
        // A model can ask for the same action twice, so tell the approver if this call may be such a repetition.
        let warning = self.unknown_call(agent, step).map(|earlier| {
            format!("Warning: the earlier call {earlier} may already have had its effect.")
        });
        let warning = warning.or_else(|| self.repetition(agent, step, &input));
        terms.warning = warning.map(Into::into).or(terms.warning);
        // Approvers must not see credentials in the fixed arguments.
        if let (Some(shown), Value::Object(fixed)) = (
            input.as_object_mut(),
            hide::input(&grant.input.to_value()).into_owned(),
        ) {
            shown.extend(fixed);
        }
        // If a worker has validated this input before, show the validated arguments, which the tool will run with.
        if terms.validated_from.is_some() {
            input = crate::tool::cut_each(&terms.arguments).into();
        }
        self.ask_approval(cx, step, terms, &input)?;
        Ok(None)
    }

    /// The input of an agent's call that a person has edited, with the fixed arguments.
    pub(in crate::run) fn edited_input(&self, step: StepIndex) -> Option<Json> {
        let edited = self.facts.approvals.edited_input(step)?;
        let edited = self.payload(edited).map(Json::to_value).unwrap_or_default();
        Some(Json::from_value(&self.fixed(step).apply(edited)))
    }

    /// The call of a tool as the agent's model wrote it.
    pub(super) fn asked_call(&self, agent: StepIndex, step: StepIndex) -> Option<ToolCall> {
        let part = self.facts.graph.part(self.facts.graph.part_of(step))?;
        let reply = self.reply(self.facts.graph.added_at(agent, part.number, 0)?)?;
        let position = (part.call as usize).checked_sub(1)?;
        reply.calls.into_iter().nth(position)
    }

    /// Whether an earlier call of the agent had exactly this input; `None` if its input cannot be read.
    fn was_called_with(&self, agent: StepIndex, step: StepIndex, input: &Value) -> Option<bool> {
        let edited = self.facts.approvals.edited_input(step);
        let fixed = self.fixed(step);
        let used = match edited.or(self.step(step)?.input.as_ref()) {
            // An edit need not repeat the fixed arguments.
            Some(used) if edited.is_some() && !fixed.is_empty() => {
                fixed.apply(self.payload(used)?.to_value())
            }
            // Compare the sizes first, since one decision may load only a limited number of payload bytes.
            Some(used) if used.size() != Json::from_value(input).size() => return Some(false),
            Some(used) => self.payload(used)?.to_value(),
            // The step has no recorded input, so rebuild it from the model's answer.
            None => fixed.apply(arguments(&self.asked_call(agent, step)?.arguments).ok()?),
        };
        Some(used == *input)
    }

    /// The warning for `step` if the agent has already called its tool with this input.
    fn repetition(&self, agent: StepIndex, step: StepIndex, input: &Value) -> Option<String> {
        let tool = |step: StepIndex| self.facts.graph.call(step).map(|call| &call.name);
        let was_made = |state: &StepState| {
            state.attempt.0 > 0
                && matches!(state.status, StepStatus::Completed | StepStatus::Failed)
        };
        let mut calls = self.facts.graph.parts_inside(agent).map(|part| part.first);
        let earlier = calls.rfind(|call| {
            tool(*call) == tool(step)
                && self.step(*call).is_some_and(was_made)
                && self.was_called_with(agent, *call, input) == Some(true)
        })?;
        let address = self.address(earlier)?;
        let status = match self.effect_state(earlier).is_in_doubt() {
            true => "may have had its effect",
            false => self.step(earlier)?.status.as_str(),
        };
        Some(format!(
            "Warning: the earlier call {address} had the same arguments and {status}."
        ))
    }

    /// The agent's latest call that has the same tool as `step` and has ended without a known outcome.
    fn unknown_call(&self, agent: StepIndex, step: StepIndex) -> Option<Address> {
        let tool = |step: StepIndex| self.facts.graph.call(step).map(|call| &call.name);
        let is_unknown = |state: &StepState| {
            let kind = state.error.as_ref().map(|error| error.kind);
            state.status.is_ended()
                && (state.is_unanswered || kind == Some(ErrorKind::OutcomeUnknown))
        };
        let mut calls = self.facts.graph.parts_inside(agent).map(|part| part.first);
        let earlier = calls.rfind(|call| {
            tool(*call) == tool(step)
                && (self.step(*call).is_some_and(is_unknown) || self.may_have_had_effect(*call))
        })?;
        self.address(earlier)
    }
}

/// The error for a call of a tool that the agent does not have. It lists the real tools, so that the model can correct
/// itself.
fn invented(name: &str, task: &ModelTask) -> ToolError {
    let known: Vec<String> = task
        .tools
        .iter()
        .map(|grant| wire_name(&grant.name))
        .collect();
    ToolError::invalid_input(match known.is_empty() {
        true => format!("unknown tool \"{name}\"; answer without tools"),
        false => format!(
            "unknown tool \"{name}\"; the tools are {}",
            known.join(", ")
        ),
    })
}
