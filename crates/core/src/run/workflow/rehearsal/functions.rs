//! Inspects an open run before a rehearsal, which tries new code on a copy of that run.
//!
//! A deployment affects each function of the run that will execute again, so each gets a rehearsal of its own. This
//! file lists those functions with their inputs, and the undos and inner workflows that the new code must still have.
//! It also says when a run cannot be rehearsed at all, because executing its function would have real effects.

use std::collections::BTreeMap;

use crate::event::CallKind;
use crate::ids::{Address, StepIndex, ToolName};
use crate::json::Json;
use crate::replay::rehearsal::OpenFunction;
use crate::run::state::workflows::Stage;
use crate::run::{Phase, Run};
use crate::warning::WarningKind;

impl Run {
    /// The functions that will run again, or for the first time with a known input. Use it only on a copy of the run
    /// that takes no turns.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn open_functions(&mut self) -> Result<Vec<OpenFunction>, Vec<Json>> {
        let steps = (0..self.steps.len()).map(StepIndex::from_position);
        let open = steps.filter(|step| self.runs_again(*step));
        let functions = Vec::from_iter(open.filter_map(|step| self.open_function(step)));
        self.unless_missing(functions)
    }

    /// Why this run cannot be rehearsed, if it does work outside of steps. The text contains none of the run's values.
    pub fn unrecorded_work(&self) -> Option<&'static str> {
        if self.unrecorded_tools().next().is_some() {
            Some("the run uses a tool or a model without a step, and a replay would call that")
        } else {
            self.has_warning(WarningKind::UnrecordedIo)
                .then_some("the run does I/O outside of steps, and a replay would repeat that")
        }
    }

    /// The tools and workflows that new code must still have: the tools of the undos that may yet run, and the
    /// workflows of the open calls. Each maps to the address of the first call that needs it.
    pub fn needed_code(&self) -> BTreeMap<ToolName, String> {
        let records = self.facts.workflows.all.values();
        let mut needed = BTreeMap::new();
        for (step, state) in records.flat_map(|record| &record.calls) {
            let Some(call) = self.recorded_call(*step) else {
                continue;
            };
            let is_open = !matches!(state.stage, Stage::Ended | Stage::Dormant);
            let may_be_undone = is_open || self.facts.undos.done.contains_key(step);
            let undo = call.undo.as_ref().filter(|_| may_be_undone);
            let undo = undo.and_then(|undo| undo.to_value()["tool"].as_str().map(ToolName::new));
            let inner = (is_open && call.kind == CallKind::Workflow).then(|| call.target.clone());
            for name in undo.into_iter().chain(inner) {
                needed.entry(name).or_insert_with(|| self.name_of(*step));
            }
        }
        needed
    }

    pub(super) fn has_warning(&self, kind: WarningKind) -> bool {
        self.warnings()
            .any(|warning| *warning.kind == *kind.as_str())
    }

    /// Whether the step is a workflow whose function can still make calls.
    pub(in crate::run::workflow) fn runs_again(&self, workflow: StepIndex) -> bool {
        let is_open = |step: StepIndex| {
            !self.part_of(step).is_stopped && self.status_of(step).is_some_and(|it| !it.is_ended())
        };
        self.is_workflow(workflow)
            && matches!(self.phase, Phase::Pending | Phase::Running)
            && std::iter::once(workflow)
                .chain(self.code_of(workflow))
                .all(is_open)
            && self
                .call_state(workflow)
                .is_none_or(|call| call.stage != Stage::Dormant)
    }

    /// Describes the function of a workflow for its rehearsal. Returns `None` if its input is not known yet, for
    /// example because it depends on a step that has not ended.
    fn open_function(&self, workflow: StepIndex) -> Option<OpenFunction> {
        let state = self.step(workflow).filter(|state| state.blocked_by == 0)?;
        let input = match &state.input {
            Some(input) => self.payload(input)?.clone(),
            None => self
                .resolve_input(workflow, self.definition(workflow)?)
                .ok()?,
        };
        // A workflow that has not begun has no step for its function yet, so use the address that this step will get.
        let code = self.code_of(workflow);
        let unbegun = || Address::new(self.name_of(workflow) + crate::run::graph::CODE);
        let step = code
            .and_then(|code| self.address(code))
            .unwrap_or_else(unbegun);
        let round = code.and_then(|code| self.step(code)?.key_round);
        Some(OpenFunction {
            thread: self.thread_record().filter(|_| workflow == StepIndex(0)),
            key: step.idempotency_key(self.id, None, round.unwrap_or(self.round)),
            step,
            workflow: self.tool(workflow)?.clone(),
            input,
        })
    }
}
