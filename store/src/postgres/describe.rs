//! What SQL can read of an ended run: its facts as one JSON document, from which the views
//! `crane_runs` and `crane_steps` are made.

use std::sync::Arc;

use crane_core::event::Record;
use crane_core::run::{FoldError, StepState};
use crane_core::{Json, Plan, Run, RunId, StepIndex, StepStatus};
use serde_json::{Map, Value, json};

/// The document of a run that cannot be described.
pub(crate) const NOTHING: &str = "{}";

/// Most steps of a run that are shown; a loop may have made many more.
const SHOWN_STEPS: usize = 2_000;
/// Largest input or output that is shown, in bytes of JSON text.
const SHOWN_BYTES: usize = 16 << 10;

/// Describes runs one after the other.
#[derive(Debug, Default)]
pub(crate) struct Describer {
    /// The plan of the last run: runs of one plan end together.
    plan: Option<Arc<Plan>>,
}

impl Describer {
    /// The document of the run with these events, all of them.
    ///
    /// # Errors
    /// When the events are not those of a run.
    pub(crate) fn describe(&mut self, id: RunId, records: &[Record]) -> Result<Value, FoldError> {
        let run = Run::fold(id, records, |_| self.plan.clone())?;
        let mut value = document(&run);
        scrub(&mut value);
        self.plan = run.plan;
        Ok(value)
    }
}

fn document(run: &Run) -> Value {
    let plan = run.plan.as_deref();
    let steps = run.steps.iter().enumerate();
    let steps = steps.filter(|(_, state)| state.status != StepStatus::Pending);
    let steps = steps.take(SHOWN_STEPS);
    json!({
        "plan": plan.and_then(|plan| plan.name.as_ref().or(plan.final_goal.as_ref())),
        "prompt": run.accepted.as_ref().and_then(|accepted| accepted.prompt.as_deref()),
        "started_at": run.started_at,
        "result": shown(run.result.as_ref()),
        "reason": run.failure.map(|reason| reason.as_str()),
        "error": run.error,
        "steps": steps.map(|(position, state)| step(run, StepIndex::from_position(position), state)).collect::<Vec<_>>(),
    })
}

fn step(run: &Run, step: StepIndex, state: &StepState) -> Value {
    json!({
        "position": step.position() + 1,
        "step": run.address(step),
        "tool": run.tool(step),
        "status": state.status.as_str(),
        "attempts": state.attempt,
        "started_at": state.started_at,
        "completed_at": state.completed_at,
        "duration_us": state.started_at.map(|_| state.duration_us),
        "error_kind": state.error.as_ref().map(|error| error.kind.as_str()),
        "error": state.error.as_ref().map(|error| &*error.message),
        "input": shown(state.input.as_ref()),
        "input_bytes": state.input.as_ref().map(Json::size),
        "output": shown(state.output.as_ref()),
        "output_bytes": state.output.as_ref().map(Json::size),
    })
}

/// An input or output, or its reference if it is stored apart; `None` if it is too large, or invalid JSON.
fn shown(payload: Option<&Json>) -> Option<Value> {
    let payload = payload.filter(|payload| payload.as_str().len() <= SHOWN_BYTES)?;
    serde_json::from_str(payload.as_str()).ok()
}

/// Replaces zero characters, which the database's text cannot hold.
fn scrub(value: &mut Value) {
    let clean = |text: &str| text.replace('\0', "\u{fffd}");
    match value {
        Value::String(text) if text.contains('\0') => *text = clean(text),
        Value::Array(items) => items.iter_mut().for_each(scrub),
        Value::Object(fields) => {
            if fields.keys().any(|key| key.contains('\0')) {
                let old = std::mem::take(fields);
                *fields = old
                    .into_iter()
                    .map(|(key, value)| (clean(&key), value))
                    .collect::<Map<_, _>>();
            }
            fields.values_mut().for_each(scrub);
        }
        _ => {}
    }
}
