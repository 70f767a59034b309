//! The fold of a workflow: its record follows the steps in it, and these wake its function.
//!
//! ```text
//!   a call ends, or a local one becomes ready ──> a change in the record ─┬─ the function runs ──────> news
//!                                                                         └─ it is suspended ───────> next attempt
//!   an attempt of the function ends ──> its running local calls are orphans, and end with it
//!   the function ends for good ───────> the workflow is stopped: waits end, running calls finish
//! ```

use std::sync::Arc;

use super::Role;
use crate::event::{Divergence, ErrorDetail, RecordedCall, Resolution, WaitKind};
use crate::ids::{Address, PartIndex, Seq, StepIndex};
use crate::json::Json;
use crate::run::state::workflows::{CallState, DrawnValue, Slot, Stage};
use crate::run::{Hold, Run, StepStatus, StepWait};
use crate::time::Timestamp;
use crate::tool::ErrorKind;

impl Run {
    /// A workflow begins. After undos it may have a record already, and its function runs again.
    pub(super) fn begin_workflow(&mut self, workflow: StepIndex, at: Timestamp) {
        let code = self.facts.workflows.all.entry(workflow).or_default().code;
        let parts = self.facts.graph.inside(workflow).iter();
        let open = parts.filter(|part| !self.part(**part).is_over).count();
        if let Some(group) = self.facts.groups.get_mut(&workflow) {
            group.open = u32::try_from(open).unwrap_or(u32::MAX);
        }
        if let Some(code) = code {
            self.admit(self.facts.graph.part_of(code), at);
        }
    }

    /// The part with the function of a workflow has come into the run.
    pub(super) fn enter_code(&mut self, workflow: StepIndex, part: PartIndex) {
        let code = self.facts.graph.part(part).map(|part| part.first);
        if let Some(record) = self.record_mut(workflow) {
            record.code = code;
        }
    }

    /// The fold of `call_added`. A call with the id of a dormant one takes its place in the record.
    pub(in crate::run) fn add_call(
        &mut self,
        workflow: StepIndex,
        call: &Arc<RecordedCall>,
        at: Timestamp,
    ) {
        let plan = self.plan.as_deref();
        let Some((part, step)) =
            plan.and_then(|plan| self.facts.graph.add_call(plan, workflow, call))
        else {
            return;
        };
        if let Some(group) = self.facts.groups.get_mut(&workflow) {
            group.open += 1;
        }
        self.enter(part);
        self.note(workflow);
        let seq = self.seq;
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        if let Some(Slot::Call(old)) = record.ids.insert(call.id.clone(), Slot::Call(step))
            && let Some(state) = record.calls.remove(&old)
        {
            record.changes.remove(&(state.changed, Slot::Call(old)));
        }
        let state = CallState {
            stage: Stage::Dormant,
            added: seq,
            changed: seq,
            ended: seq,
            is_kept: record.code.is_none(),
            verdict: None,
        };
        record.calls.insert(step, state);
        record.acted_on = record.acted_on.max(call.after);
        if let Some((words, Ok(number))) = call
            .step
            .rsplit_once('.')
            .map(|(words, number)| (words, number.parse()))
        {
            match record.numbers.get_mut(words) {
                Some(highest) => *highest = u32::max(*highest, number),
                None => _ = record.numbers.insert(words.into(), number),
            }
        }
        let is_new = |id: &&Arc<str>| record.parents.insert(Arc::clone(id));
        if let Some((parent, _)) = call
            .parent
            .as_ref()
            .filter(is_new)
            .and_then(|id| record.find(id))
        {
            record.touch(parent, seq);
        }
        if let Some((replaced, _)) = call.replaces.as_ref().and_then(|id| record.find(id)) {
            record
                .verdict(replaced)
                .into_iter()
                .for_each(|verdict| verdict.is_lifted = true);
            record.touch(replaced, seq);
        }
        // A function that gets further is not what kills its workers.
        if let Some(code) = record.code {
            self.change(code, |state| (state.lost_attempts, state.losses) = (0, 0));
        }
        self.restage(workflow, step, at);
    }

    /// The fold of `call_repeated`, once the part of the call is open again.
    pub(in crate::run) fn repeat_call(&mut self, step: StepIndex, after: Seq, at: Timestamp) {
        let Some(workflow) = self.parent_of(step) else {
            return;
        };
        self.admit(self.facts.graph.part_of(step), at);
        if let Some(record) = self.record_mut(workflow) {
            record.acted_on = record.acted_on.max(after);
        }
        self.restage(workflow, step, at);
    }

    /// The fold of `value_recorded`.
    pub(in crate::run) fn add_value(
        &mut self,
        workflow: StepIndex,
        id: &Arc<str>,
        parent: Option<&Arc<str>>,
        value: &Json,
    ) {
        let seq = self.seq;
        if let Some(record) = self.record_mut(workflow) {
            let slot = Slot::Value(record.values.len());
            record.ids.insert(id.clone(), slot);
            record.changes.insert((seq, slot));
            record.values.push(DrawnValue {
                id: id.clone(),
                parent: parent.cloned(),
                value: value.clone(),
                seq,
            });
        }
    }

    /// The fold of `error_raised`.
    pub(in crate::run) fn describe_error(&mut self, step: StepIndex, detail: ErrorDetail) {
        self.facts.workflows.details.insert(step, detail);
    }

    /// The fold of `code_suspended`. The function has run well, so its earlier losses and failures count no more.
    pub(in crate::run) fn suspend(&mut self, code: StepIndex, ignored: &[Arc<str>], resumes: bool) {
        if let Some(record) = self
            .parent_of(code)
            .and_then(|workflow| self.record_mut(workflow))
        {
            record.ignored = ignored.iter().cloned().collect();
        }
        self.change(code, |state| {
            state.history = Default::default();
            state.status = StepStatus::Waiting;
            state.waiting = (!resumes).then_some(StepWait::Suspended);
        });
        if resumes {
            self.resume_code(code);
        }
    }

    /// The fold of `code_diverged`.
    pub(in crate::run) fn hold_code(
        &mut self,
        code: StepIndex,
        divergence: &Arc<Divergence>,
        at: Timestamp,
    ) {
        if let Some(record) = self
            .parent_of(code)
            .and_then(|workflow| self.record_mut(workflow))
        {
            record.divergence = Some(divergence.clone());
        }
        self.change(code, |state| state.was_lost = false);
        self.begin_hold(code, WaitKind::Diverged, Some(&divergence.reason), at);
    }

    /// The fold of `divergence_resolved`. The next attempt reads the whole record, so none of this counts as a change.
    pub(in crate::run) fn resolve_divergence(&mut self, code: StepIndex, answer: Resolution) {
        if let Some(record) = self
            .parent_of(code)
            .and_then(|workflow| self.record_mut(workflow))
            && let Some(divergence) = record.divergence.take()
        {
            let site = divergence.call.as_ref().map(|call| call.site());
            let keep_for = site.clone().filter(|_| answer == Resolution::Keep);
            for step in &divergence.replaced {
                if let Some(verdict) = record.verdict(*step) {
                    verdict.is_lifted = keep_for.is_none();
                    verdict.keep_for.clone_from(&keep_for);
                }
            }
            for step in divergence
                .passed
                .iter()
                .filter(|_| answer == Resolution::Repeat)
            {
                if let Some(verdict) = record.verdict(*step) {
                    verdict.passes.extend(site.clone());
                }
            }
        }
        self.resume_code(code);
    }

    /// The next attempt of a function that has waited may start.
    pub(in crate::run) fn resume_code(&mut self, code: StepIndex) {
        self.change(code, |state| state.status = StepStatus::Pending);
        self.release(code);
    }

    /// The fold of `run_resumed`: local calls that the pause has kept from starting are news again.
    pub(in crate::run) fn offer_ready_calls(&mut self, at: Timestamp) {
        for (workflow, step) in self.all_calls() {
            if self
                .call_state(step)
                .is_some_and(|call| call.stage == Stage::Ready)
            {
                self.announce(workflow, step, Stage::Ready, at);
            }
        }
    }

    /// Lets all records follow their steps, after a retry has opened these again.
    pub(in crate::run) fn restage_all(&mut self, at: Timestamp) {
        for (workflow, step) in self.all_calls() {
            self.restage(workflow, step, at);
        }
    }

    fn all_calls(&self) -> Vec<(StepIndex, StepIndex)> {
        let records = self.facts.workflows.all.iter();
        records
            .flat_map(|(workflow, record)| record.calls.keys().map(|step| (*workflow, *step)))
            .collect()
    }

    /// Lets the workflow around a step follow its event, if the step is a function or a call.
    pub(in crate::run) fn track(&mut self, step: StepIndex, at: Timestamp) {
        let role = self.role(step);
        let Some(workflow) = self.parent_of(step).filter(|_| role != Role::Other) else {
            return;
        };
        if role == Role::Code {
            return self.track_code(workflow, step);
        }
        if self.status_of(step) == Some(StepStatus::Cancelled) {
            // A cancelled step leaves its part open for a retry, and this workflow may go on.
            let part = self.facts.graph.part_of(step);
            self.stop(part);
            self.close_part(part);
        }
        if role == Role::Local {
            self.track_local(workflow, step);
        }
        self.restage(workflow, step, at);
    }

    fn track_code(&mut self, workflow: StepIndex, code: StepIndex) {
        let Some((status, was_lost)) = self.step(code).map(|state| (state.status, state.was_lost))
        else {
            return;
        };
        // Only its calls have effects.
        self.change(code, |state| state.is_unanswered = false);
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        let is_running = status == StepStatus::Running;
        let was_running = std::mem::replace(&mut record.is_running, is_running);
        let orphans = match (was_running, is_running) {
            (true, false) => std::mem::take(&mut record.running),
            (false, true) => {
                record.unmatched.clear();
                Default::default()
            }
            _ => Default::default(),
        };
        record
            .orphans
            .extend(orphans.iter().map(|step| (*step, was_lost)));
        let workflows = &mut *self.facts.workflows;
        workflows.running = workflows.running + usize::from(is_running) - usize::from(was_running);
        if is_running && !was_running {
            workflows.details.remove(&code);
        }
        orphans.into_iter().for_each(|step| self.note(step));
        if status == StepStatus::Failed {
            self.spread_limit(code);
        }
        if status.is_ended() {
            self.stop_inside(workflow);
            self.note(workflow);
            self.trim_ready();
        }
    }

    /// If a function has failed at a limit, the functions around it cannot catch that: they share its limits.
    fn spread_limit(&mut self, code: StepIndex) {
        let error = self.step(code).and_then(|state| state.error.as_ref());
        if error.is_some_and(|error| error.kind == ErrorKind::Limit) {
            let around = Vec::from_iter(self.outward_steps(code).skip(1));
            let outermost = around.iter().rposition(|step| self.is_workflow(*step));
            self.facts
                .ledger
                .fatal
                .extend(&around[..outermost.unwrap_or(0)]);
        }
    }

    fn track_local(&mut self, workflow: StepIndex, step: StepIndex) {
        let is_running = self.status_of(step) == Some(StepStatus::Running);
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        if is_running {
            record.running.insert(step);
            return;
        }
        record.orphans.remove(&step);
        let was_last = record.running.remove(&step) && record.running.is_empty();
        if let Some(code) = record.code.filter(|_| was_last) {
            self.note(code);
        }
    }

    /// Notes the stage of a call, and tells its function if that has changed.
    pub(in crate::run) fn restage(&mut self, workflow: StepIndex, step: StepIndex, at: Timestamp) {
        let (stage, seq) = (self.stage_of(step), self.seq);
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        let Some(call) = record
            .calls
            .get_mut(&step)
            .filter(|call| call.stage != stage)
        else {
            return;
        };
        let before = std::mem::replace(&mut call.stage, stage);
        record.open = record.open + u32::from(stage.is_open()) - u32::from(before.is_open());
        if stage == Stage::Ended {
            call.ended = seq;
        } else if before == Stage::Ended {
            call.is_kept = false;
            self.facts.workflows.details.remove(&step);
        }
        if stage == Stage::Ended || before == Stage::Ended {
            self.track_outcome(workflow, step);
        }
        self.announce(workflow, step, stage, at);
    }

    /// Notes whether a call has failed with an unknown outcome.
    fn track_outcome(&mut self, workflow: StepIndex, step: StepIndex) {
        let error = self.step(step).and_then(|state| state.error.as_ref());
        let is_unknown = error.is_some_and(|error| {
            error.kind == ErrorKind::OutcomeUnknown || self.is_outcome_unknown(step)
        });
        if !is_unknown
            && self
                .record(workflow)
                .is_none_or(|record| record.unknown.is_empty())
        {
            return;
        }
        let entry = self
            .recorded_call(step)
            .map(|call| (call.target.clone(), step));
        match self.record_mut(workflow).zip(entry) {
            Some((record, entry)) if is_unknown => _ = record.unknown.insert(entry),
            Some((record, entry)) => _ = record.unknown.remove(&entry),
            None => {}
        }
    }

    fn announce(&mut self, workflow: StepIndex, step: StepIndex, stage: Stage, at: Timestamp) {
        let seq = self.seq;
        self.live.functions.changed.insert(workflow);
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        record.touch(step, seq);
        let code = record.code.filter(|_| !record.is_running);
        let is_suspended = |code: &StepIndex| {
            self.step(*code)
                .is_some_and(|state| state.waiting == Some(StepWait::Suspended))
        };
        let counts = || {
            let found = self.record(workflow).zip(self.recorded_call(step));
            found.is_some_and(|(record, call)| !record.ignored.contains(&call.id))
        };
        if let Some(code) = code.filter(is_suspended)
            && (stage == Stage::Ended || stage == Stage::Ready && counts())
        {
            self.move_step(code, at, |run| run.resume_code(code));
        }
    }

    /// The fold of `calls_unmatched`.
    pub(in crate::run) fn note_unmatched(&mut self, code: StepIndex, steps: &[Address]) {
        if let Some(record) = self
            .parent_of(code)
            .and_then(|workflow| self.record_mut(workflow))
        {
            record.unmatched = steps.to_vec();
        }
    }

    /// Whether the step is a function that waits for nothing but its calls or a person.
    pub(in crate::run) fn is_resting_code(&self, step: StepIndex) -> bool {
        let waiting = self.step(step).and_then(|state| state.waiting);
        matches!(
            waiting,
            Some(StepWait::Suspended | StepWait::Held(Hold::Diverged))
        )
    }
}
