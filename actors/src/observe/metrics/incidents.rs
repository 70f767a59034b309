//! Counts and logs what a person has to look at: calls with an unknown outcome, and held runs.

use crane_core::event::Event;
use crane_core::{Record, Run, StepIndex};
use metrics::{Counter, counter};
use tracing::field::display;

/// The target of the log's lines, which the runbooks name.
const TARGET: &str = "crane_actors::incident";

/// The counters of unknown outcomes, by the kind of call.
#[derive(Debug)]
pub(super) struct Incidents {
    steps: Counter,
    tools: Counter,
    undos: Counter,
}

impl Incidents {
    pub(super) fn new() -> Self {
        let of_kind = |kind: &'static str| counter!("crane_unknown_outcomes_total", "kind" => kind);
        Self {
            steps: of_kind("step"),
            tools: of_kind("tool"),
            undos: of_kind("undo"),
        }
    }

    /// Reports a durable event of `run`, if it is an incident. A replay has no effects, and so no incidents.
    pub(super) fn note(&self, run: &Run, record: &Record) {
        let Some((step, _)) = record.step else {
            return;
        };
        let message = match record.event {
            Event::StepFailed { .. } | Event::StepCancelled { .. }
                if run.is_outcome_unknown(step) && run.traits().calls_tools =>
            {
                self.counter(run, step).increment(1);
                "the outcome of a call is unknown; check whether it had its effect"
            }
            Event::CodeDiverged(_) if run.traits().calls_tools => {
                "a run is held, because it may repeat an effect or skip a recorded call"
            }
            _ => return,
        };
        let step = run.address(step).map(display);
        tracing::warn!(target: TARGET, run_id = %run.id, step, "{message}");
    }

    fn counter(&self, run: &Run, step: StepIndex) -> &Counter {
        if run.graph().undone_by(step).is_some() {
            &self.undos
        } else if run.executor(step).is_inline() {
            &self.steps
        } else {
            &self.tools
        }
    }
}
