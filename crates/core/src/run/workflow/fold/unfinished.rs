//! Enters the calls that were dropped or have failed into the index in which a later equal call finds them.

use crate::event::{CallKind, SourceEffect, Standing};
use crate::ids::{RunId, StepIndex};
use crate::model::AGENT;
use crate::run::state::unfinished::Unfinished;
use crate::run::state::workflows::Stage;
use crate::run::{Run, StepStatus};

impl Run {
    /// Updates the index after a call has ended or was dropped.
    pub(super) fn track_unfinished(&mut self, workflow: StepIndex, step: StepIndex) {
        if let Some(run) = self.started_run(step) {
            self.track_start(workflow, step, run);
        } else if let Some(run) = self.awaited_run(step) {
            self.track_wait_for_result(workflow, step, run);
        } else if self.has_calls_of_its_own(step) && self.is_unfinished(step) {
            self.enter_unfinished(workflow, step);
        }
    }

    /// Whether a call was dropped or has failed, so that its caller has no result. That stays so if a retry has reopened
    /// the call, until the function sends it again: a replay may give it up before that.
    pub(in crate::run) fn is_unfinished(&self, step: StepIndex) -> bool {
        self.is_left_unread(step)
            || self
                .call_state(step)
                .is_some_and(|it| it.stage == Stage::Dormant)
            || self.status_of(step) == Some(StepStatus::Failed)
            || self.kept_effect(step).is_some_and(|it| it.is_unfinished)
    }

    /// In a fork: what it knows of a call whose outcome it has taken from its source.
    pub(in crate::run::workflow) fn kept_effect(&self, step: StepIndex) -> Option<&SourceEffect> {
        let effect = self.source_effect(step)?;
        self.call_state(step)?.is_kept.then_some(effect)
    }

    /// Whether an at-most-once call may stand in a completed call with calls of its own, or in a run whose result has
    /// come, or may come to stand in one that runs.
    pub(in crate::run::workflow) fn may_act_inside(&self, step: StepIndex) -> bool {
        if self.is_in_progress(step) {
            return self.has_calls_of_its_own(step) && self.last_attempt(step).0 > 0;
        }
        let may_have_acted = || {
            let contents = self.contents_of(step);
            contents.call.is_some() || !contents.other_runs.is_empty()
        };
        self.status_of(step) == Some(StepStatus::Completed)
            && (self.awaited_run(step).is_some()
                || self.has_calls_of_its_own(step) && may_have_acted())
    }

    /// Whether the step is a function's call of a workflow, an agent or a plan, or a local call that has made calls.
    pub(in crate::run) fn has_calls_of_its_own(&self, step: StepIndex) -> bool {
        self.recorded_call(step).is_some_and(|call| {
            matches!(call.kind, CallKind::Workflow | CallKind::Plan)
                || call.kind == CallKind::Tool && call.target.as_str() == AGENT
                || (self.record_around(step)).is_some_and(|it| it.parents.contains(&call.id))
        })
    }

    fn track_start(&mut self, workflow: StepIndex, start: StepIndex, run: RunId) -> Option<()> {
        self.facts.workflows.has_started_runs = true;
        let likeness = self.likeness(start)?;
        let index = &mut self.record_mut(workflow)?.unfinished;
        index.add_start(likeness, start, run);
        // A fork's function may give the wait up again before it has sent it.
        self.kept_effect(start).filter(|it| it.is_unfinished)?;
        self.enter_unfinished(workflow, start)
    }

    fn track_wait_for_result(
        &mut self,
        workflow: StepIndex,
        wait: StepIndex,
        run: RunId,
    ) -> Option<()> {
        let index = &mut self.record_mut(workflow)?.unfinished;
        let start = index.start_of(run)?;
        index.add_wait(start, wait);
        self.is_unfinished(wait).then_some(())?;
        self.enter_unfinished(workflow, start)
    }

    fn enter_unfinished(&mut self, workflow: StepIndex, step: StepIndex) -> Option<()> {
        let (likeness, call) = (self.likeness(step)?, self.call_state(step)?);
        let contents = self.contents_of(step);
        let stands = self.strongest(&contents).map(|it| it.0).unwrap_or_default();
        let has_ended = call.stage == Stage::Ended;
        if has_ended && stands == Standing::Nothing && contents.other_runs.is_empty() {
            return None;
        }
        let (end, seq) = (has_ended.then_some((call.ended, contents)), self.seq);
        let index = &mut self.record_mut(workflow)?.unfinished;
        index.add((likeness, stands, seq), Unfinished { step, end });
        Some(())
    }
}
