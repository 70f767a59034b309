//! The steps of a workflow: the one that runs its function, and the calls in its record.
//!
//! ```text
//!   order               the workflow; its timeout and budget cover everything
//!   order:code          the function; each run from the top is an attempt
//!   order.charge.1      a call
//!   order.pack.1.tag.1  a call that was made in the local call order.pack.1
//! ```
//!
//! All of them are parts directly inside of the workflow. Here are the questions that the machine, its features and the
//! views ask about them; `track.rs` and `code.rs` have their fold.

use std::sync::Arc;

use serde_json::Value;

use super::Role;
use crate::event::{Divergence, ErrorDetail, Event, Record, RecordedCall};
use crate::ids::{Address, PartIndex, StepIndex};
use crate::json::Json;
use crate::limits::WORKFLOW_LEVELS;
use crate::plan::{Action, Step};
use crate::run::state::workflows::{CallState, Changes, Stage, Workflow};
use crate::run::{Hold, Phase, Run, StepStatus};
use crate::workflow::WorkflowSpec;

impl Run {
    /// Whether the step carries out a function of a worker.
    pub fn is_workflow(&self, step: StepIndex) -> bool {
        self.definition(step).is_some_and(Step::is_workflow)
    }

    pub(in crate::run) fn role(&self, step: StepIndex) -> Role {
        match self.facts.workflows.is_used() {
            true => self.facts.graph.role(step),
            false => Role::Other,
        }
    }

    /// Whether the step runs the function of a workflow. Its attempts are tasks without a timeout.
    pub fn is_code(&self, step: StepIndex) -> bool {
        self.role(step) == Role::Code
    }

    /// Whether the step is a call that runs in the process of its function. It has no task.
    pub fn is_local(&self, step: StepIndex) -> bool {
        self.role(step) == Role::Local
    }

    /// The local call of this function with this id, while an attempt of it runs.
    pub fn running_local(&self, code: StepIndex, id: &str) -> Option<StepIndex> {
        let record = self.record_around(code)?;
        let (step, _) = record.find(id)?;
        record.running.contains(&step).then_some(step)
    }

    /// The local call of this function with this id, while it would start if the function sent it.
    pub fn ready_local(&self, code: StepIndex, id: &str) -> Option<StepIndex> {
        let (step, call) = self.record_around(code)?.find(id)?;
        (call.stage == Stage::Ready && self.is_local(step)).then_some(step)
    }

    /// The local calls of this function that run, or would start if it sent them.
    pub fn unended_locals(&self, code: StepIndex) -> impl Iterator<Item = StepIndex> {
        let steps = self.record_around(code).into_iter().flat_map(|record| {
            let calls = record.calls.iter();
            let ready = calls.filter(|(_, call)| call.stage == Stage::Ready);
            record.running.iter().chain(ready.map(|(step, _)| step))
        });
        steps.copied().filter(|step| self.is_local(*step))
    }

    /// What a function has asked for in this step.
    pub fn recorded_call(&self, step: StepIndex) -> Option<&RecordedCall> {
        self.facts.graph.recorded(step)
    }

    /// The address of the workflow whose function has made this call.
    pub fn called_by(&self, step: StepIndex) -> Option<Address> {
        self.recorded_call(step)?;
        self.address(self.added_by(step)?)
    }

    /// The step that runs the function of this workflow.
    pub fn code_of(&self, workflow: StepIndex) -> Option<StepIndex> {
        self.record(workflow)?.code
    }

    /// Whether the workflow of this function has any call or value in its record.
    pub fn has_record(&self, code: StepIndex) -> bool {
        self.record_around(code)
            .is_some_and(|record| !record.ids.is_empty())
    }

    /// Why this function is held for a person.
    pub fn divergence(&self, code: StepIndex) -> Option<&Divergence> {
        self.hold(code).filter(|hold| *hold == Hold::Diverged)?;
        self.record_around(code)?.divergence.as_deref()
    }

    /// The class and data of the exception with which a workflow, its function or one of its calls has failed.
    pub fn error_detail(&self, step: StepIndex) -> Option<&ErrorDetail> {
        let has_failed = |step: &StepIndex| self.status_of(*step) == Some(StepStatus::Failed);
        let raiser = Some(step)
            .filter(has_failed)
            .map(|step| self.code_of(step).unwrap_or(step));
        self.facts
            .workflows
            .details
            .get(&raiser.filter(has_failed)?)
    }

    /// The guarded calls that functions have ended without.
    pub fn unmatched_calls(&self) -> impl Iterator<Item = &Address> {
        let records = self.facts.workflows.all.values();
        records.flat_map(|record| &record.unmatched)
    }

    /// The paths of what a local call has changed in its arguments.
    pub fn changed_paths(&self, step: StepIndex) -> &[Arc<str>] {
        self.changes(step).map_or(&[], |changes| &changes.paths)
    }

    pub(in crate::run) fn changes(&self, step: StepIndex) -> Option<&Changes> {
        self.call_state(step)?.changes.as_deref()
    }

    /// The timeout of a function's wait as written. It is in the input, so that computed ones share a form.
    pub(in crate::run) fn written_timeout(&self, step: StepIndex) -> Option<Value> {
        let call = self.recorded_call(step).filter(|_| self.is_wait(step))?;
        let mut input = self.payload(&call.input)?.to_value();
        input.get_mut("timeout").map(Value::take)
    }

    /// What the worker of a workflow declares about it at the moment. Only decisions may ask.
    pub(in crate::run) fn declaration(&self, workflow: StepIndex) -> Option<&WorkflowSpec> {
        let (catalog, name) = (self.live.catalog.get()?, self.tool(workflow)?);
        catalog.spec(name.as_str())?.workflow.as_ref()
    }

    /// The record of a workflow that has begun.
    pub(in crate::run) fn record(&self, workflow: StepIndex) -> Option<&Workflow> {
        self.facts.workflows.all.get(&workflow).map(Box::as_ref)
    }

    pub(in crate::run) fn record_mut(&mut self, workflow: StepIndex) -> Option<&mut Workflow> {
        self.facts.workflows.all.get_mut(&workflow).map(Box::as_mut)
    }

    /// The step that this one is directly inside of.
    pub(in crate::run) fn parent_of(&self, step: StepIndex) -> Option<StepIndex> {
        self.facts
            .graph
            .part(self.facts.graph.part_of(step))?
            .parent
    }

    /// The record of the workflow that a function or a call belongs to.
    pub(in crate::run) fn record_around(&self, step: StepIndex) -> Option<&Workflow> {
        self.record(self.parent_of(step)?)
    }

    pub(in crate::run) fn call_state(&self, step: StepIndex) -> Option<&CallState> {
        self.record_around(step)?.calls.get(&step)
    }

    pub(super) fn call_state_mut(&mut self, step: StepIndex) -> Option<&mut CallState> {
        // A run without workflows gets no state for them.
        self.call_state(step)?;
        self.record_mut(self.parent_of(step)?)?.calls.get_mut(&step)
    }

    /// The input of a call as it was recorded, or that of a function. Their starts do not store it again.
    pub(in crate::run) fn recorded_input(&self, step: StepIndex) -> Option<&Json> {
        match self.role(step) {
            Role::Other => None,
            Role::Code => self.step(self.parent_of(step)?)?.input.as_ref(),
            Role::Local | Role::Proxied | Role::Call => Some(&self.recorded_call(step)?.input),
        }
    }

    /// Puts `null` in place of the input of a new `step_started`, if that is the recorded one.
    pub(in crate::run) fn shorten_start(&self, record: &mut Record) {
        if let (Event::StepStarted { input }, Some((step, _))) = (&mut record.event, record.step)
            && self.recorded_input(step) == Some(input)
        {
            *input = Json::null();
        }
    }

    /// The recorded input that the input in an event stands for, if it does.
    pub(in crate::run) fn input_behind(&self, step: StepIndex, input: &Json) -> Option<Json> {
        self.recorded_input(step)
            .filter(|_| input.as_str() == "null")
            .cloned()
    }

    /// The local calls in which a call was made, from the inside out.
    pub(in crate::run) fn callers(&self, step: StepIndex) -> impl Iterator<Item = StepIndex> {
        let record = self.record_around(step);
        let caller = move |step: &StepIndex| {
            let id = self.recorded_call(*step)?.parent.as_deref()?;
            Some(record?.find(id)?.0)
        };
        std::iter::successors(caller(&step), caller).take(WORKFLOW_LEVELS)
    }

    /// The local calls and the functions that wait for a step, from the inside out.
    pub fn awaited_by(&self, step: StepIndex) -> impl Iterator<Item = StepIndex> {
        let calls = self.outward_steps(step);
        let calls = calls.filter(|call| self.recorded_call(*call).is_some());
        calls.flat_map(|call| {
            self.callers(call)
                .chain(self.record_around(call).and_then(|record| record.code))
        })
    }

    /// The calls that were made in one of these local calls, at any depth.
    pub(in crate::run) fn calls_made_in(
        &self,
        is_meant: impl Fn(StepIndex) -> bool,
    ) -> Vec<StepIndex> {
        let records = self.facts.workflows.all.values();
        let calls = records
            .filter(|record| !record.parents.is_empty())
            .flat_map(|record| record.calls.keys());
        calls
            .copied()
            .filter(|step| self.callers(*step).any(&is_meant))
            .collect()
    }

    /// Whether a running function or local call has to end without a report. A function that is given up lets its local
    /// calls finish, like the other calls of a stopped part. In a cancellation it is aborted with them.
    pub(in crate::run) fn must_end(&self, step: StepIndex, is_stopped: bool) -> bool {
        match self.role(step) {
            Role::Other | Role::Proxied | Role::Call => false,
            Role::Code => {
                is_stopped
                    && self.phase != Phase::Cancelling
                    && self
                        .record_around(step)
                        .is_some_and(|record| record.running.is_empty())
            }
            Role::Local => self.was_orphaned_by_loss(step).is_some(),
        }
    }

    /// For a local call whose function has ended its attempt without it: whether that attempt was lost.
    pub(in crate::run) fn was_orphaned_by_loss(&self, step: StepIndex) -> Option<bool> {
        self.record_around(step)?.orphans.get(&step).copied()
    }

    /// Whether a call has failed, and its function has acted on that: by another call, or by returning.
    pub(in crate::run) fn is_failure_handled(&self, step: StepIndex) -> bool {
        let Some((record, call)) = self.record_around(step).zip(self.call_state(step)) else {
            return false;
        };
        if self.is_proxied(step) {
            // Errors that its function has failed with are forgotten.
            return self.error_detail(step).is_some();
        }
        let has_returned =
            record.code.and_then(|code| self.status_of(code)) == Some(StepStatus::Completed);
        self.status_of(step) == Some(StepStatus::Failed)
            // A budget or a limit further out has failed it, and the function was never told.
            && self.part_of(step).failed.is_none()
            && (has_returned || call.is_kept || record.acted_on >= call.ended)
    }

    /// The parts of a workflow that a retry opens again: its function, and the calls that have no outcome which counts.
    pub(in crate::run) fn parts_to_repeat(&self, workflow: StepIndex) -> Vec<PartIndex> {
        let Some(record) = self.record(workflow) else {
            return Vec::new();
        };
        let repeats = |step: &StepIndex| match self.status_of(*step) {
            // The next equal request opens it.
            Some(status) if status.is_ended() && self.is_proxied(*step) => false,
            Some(StepStatus::Completed) => false,
            Some(StepStatus::Failed) => !self.is_failure_handled(*step),
            // A wait begins anew whenever it is asked for.
            Some(StepStatus::Cancelled) => !self.is_wait(*step),
            _ => true,
        };
        let calls = record.calls.keys().copied().filter(repeats);
        let steps = record.code.into_iter().chain(calls);
        steps.map(|step| self.facts.graph.part_of(step)).collect()
    }

    /// Whether the step is a `wait`.
    pub(in crate::run) fn is_wait(&self, step: StepIndex) -> bool {
        self.definition(step)
            .is_some_and(|step| matches!(step.action, Action::Wait(_)))
    }

    /// Where a call stands by the state of its step.
    pub(super) fn stage_of(&self, step: StepIndex) -> Stage {
        let is_local = matches!(self.role(step), Role::Local | Role::Proxied);
        match self.status_of(step).unwrap_or_default() {
            StepStatus::Completed | StepStatus::Failed | StepStatus::Skipped => Stage::Ended,
            StepStatus::Cancelled => Stage::Dormant,
            _ if self.part_of(step).is_held => Stage::Dormant,
            StepStatus::Waiting if self.hold(step) == Some(Hold::Approval) => Stage::Asking,
            StepStatus::Waiting if is_local => Stage::Blocked,
            StepStatus::Pending if is_local => Stage::Ready,
            StepStatus::Pending | StepStatus::Running | StepStatus::Waiting => Stage::Open,
        }
    }
}
