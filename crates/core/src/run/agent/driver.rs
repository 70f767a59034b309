//! Connects agents to the run machine. The machine knows an agent only as a dynamic step, one that adds steps while it
//! runs. It asks through the trait `Drive` what to add next and with which input, and this file answers for agents.
//!
//! In each turn, the agent `solve` adds one step for the model call (`solve.2`), and then one for each tool call that
//! the model asks for (`solve.2.1`, `solve.2.2`). With the option `steer`, it also adds an *inbox* step after them,
//! which fetches the new messages of its thread.
//!
//! Added steps are not written in the plan. Their definitions (*bodies*) were compiled with the agent: one for its
//! model calls, one for its tool calls, one for its inbox, and one for each plan that it may call.

use serde_json::{Value, json};

use super::thread::STEERING;
use crate::event::{AddedCall, INBOX};
use crate::ids::{StepId, StepIndex};
use crate::json::Json;
use crate::model::conversation::arguments;
use crate::plan::{Delivery, Plan, Step};
use crate::run::Run;
use crate::run::graph::dynamic::{Drive, NewStep, Next};
use crate::run::machine::context::Context;
use crate::tool::ToolError;
use crate::trace::Operation;

/// The driver of `agent` steps.
pub(in crate::run) struct AgentDriver;

impl Drive for AgentDriver {
    fn input(&self, run: &Run, step: StepIndex, resolved: Json) -> Result<Json, ToolError> {
        run.input_of_agent(step, resolved)
    }

    /// The agent continues only when no call is open, since the model needs the result of each.
    fn is_due(&self, open: u32) -> bool {
        open == 0
    }

    fn next(&self, run: &Run, step: StepIndex, is_replay: bool) -> Result<Next, ToolError> {
        run.continue_agent(step, is_replay)
    }

    fn new_steps(&self, plan: &Plan, step: &Step, turn: u32, calls: &[AddedCall]) -> Vec<NewStep> {
        let Some((agent, body)) = plan.agent(step).zip(step.body()) else {
            return Vec::new();
        };
        // No calls means the model step with which a turn begins.
        if calls.is_empty() {
            return vec![NewStep {
                name: turn.to_string().into(),
                body,
                call: None,
            }];
        }
        if let ([call], Some(body)) = (calls, agent.inbox)
            && call.is_inbox()
        {
            return vec![NewStep {
                name: format!("{turn}.{INBOX}").into(),
                body,
                call: Some((STEERING, call.clone())),
            }];
        }
        // A call of a plan gets the body of that plan. All other calls share one body, and differ by the tool's name.
        let new = |(call, position): (&AddedCall, u32)| {
            let of_plan = agent.plans.get(call.name.as_str()).filter(|_| call.is_plan);
            NewStep {
                name: format!("{turn}.{position}").into(),
                body: *of_plan.unwrap_or(&agent.tool_call),
                call: Some((position, call.clone())),
            }
        };
        calls.iter().zip(1..).map(new).collect()
    }

    fn added_input(
        &self,
        cx: &mut Context<'_>,
        run: &Run,
        added: StepIndex,
    ) -> Result<Option<Json>, ToolError> {
        match run.begins_turn(added) {
            true => Ok(Some(run.input_of_turn(added))),
            false => run.input_of_call(cx, added),
        }
    }

    fn asked_input(&self, run: &Run, added: StepIndex) -> Option<Json> {
        if run.begins_turn(added) {
            return Some(run.input_of_turn(added));
        } else if run.is_inbox(added) {
            return Some(Json::null());
        }
        let call = run.asked_call(run.added_by(added)?, added)?;
        // Include the fixed arguments, or a fork for another customer would reuse the results of this one.
        let written = arguments(&call.arguments).unwrap_or_default();
        Some(Json::from_value(&run.fixed(added).apply(written)))
    }

    fn allows(&self, run: &Run, added: StepIndex) -> bool {
        run.granted(added, |_| Some(())).is_some()
    }

    fn delivery(&self, run: &Run, added: StepIndex) -> Option<Delivery> {
        run.granted(added, |grant| grant.delivery)
    }

    /// What must match for a fork to reuse the agent's result: the input, and the plans that the agent may call.
    fn fork_terms(&self, run: &Run, step: StepIndex, digest: &str) -> Option<Value> {
        let plan = run.plan.as_deref()?;
        let definition = run.definition(step)?;
        let calls_plans = !plan.agent(definition)?.plans.is_empty();
        Some(json!([
            "agent",
            digest,
            plan.plans_around(definition).filter(|_| calls_plans)
        ]))
    }

    fn operation(&self, id: &StepId) -> Operation {
        Operation::Agent(id.clone())
    }

    fn has_conversation(&self) -> bool {
        true
    }
}
