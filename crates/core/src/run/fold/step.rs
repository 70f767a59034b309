//! The part of the fold that moves a step to another status, and releases the steps that depend on it.

use crate::event::{Event, WaitKind};
use crate::ids::{Attempt, PartIndex, StepIndex};
use crate::json::Json;
use crate::plan::{Action, OnError, Step};
use crate::run::{Phase, Run, StepState, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// Changes a step by an event after which it stands elsewhere.
    pub(super) fn move_step(
        &mut self,
        (step, attempt): (StepIndex, Attempt),
        event: &Event,
        has_not_begun: bool,
        at: Timestamp,
    ) {
        match event {
            Event::StepStarted { input } => self.begin_step(step, attempt, input, at),
            Event::StepAttemptFailed {
                error,
                retry_at,
                duration_us,
            } => {
                self.timers.insert((*retry_at, step));
                self.change(step, |state| state.wait(error, at, *retry_at, *duration_us));
            }
            Event::StepTaken { until, lease, .. } => self.give_out(step, *until, lease.clone()),
            Event::StepWaiting {
                kind: kind @ (WaitKind::Approval | WaitKind::Budget),
                text,
                ..
            } if self.definition(step).and_then(Step::answers_to).is_none() => {
                self.begin_hold(step, *kind, text.as_ref(), at)
            }
            Event::StepReleased { input } => self.end_hold(step, input.as_ref()),
            Event::StepWaiting { kind, .. } if self.definition(step).is_some_and(Step::is_call) => {
                self.enqueue(step, *kind)
            }
            Event::StepAttemptLost { suspected } => {
                self.is_suspect |=
                    *suspected || self.step(step).is_some_and(|state| state.losses > 0);
                self.change(step, |state| state.lose(*suspected));
                self.release(step);
            }
            Event::StepCompleted {
                output,
                duration_us,
            } => {
                self.restore_kept(step);
                let output = (!self.is_output_inside(step)).then_some(output);
                self.finish(step, at, |state| state.complete(output, *duration_us, at));
            }
            Event::StepFailed { error, duration_us } => {
                self.finish(step, at, |state| state.fail(error, *duration_us, at));
            }
            Event::StepKept { input, source } => self.keep(step, input, *source, at),
            Event::StepSkipped => self.finish(step, at, |state| state.skip(at)),
            Event::StepCancelled { late } => {
                let may_have_run = !has_not_begun || late.is_some();
                self.finish(step, at, |state| state.cancel(may_have_run, at));
                self.keep_late_output(step, late.as_ref());
            }
            Event::StepsAdded { numbers, calls } => self.add_parts(step, *numbers, calls, at),
            Event::StepWaiting { kind, text, until } => {
                self.deadlines.extend(until.map(|until| (until, step)));
                if kind.is_answerable() {
                    self.asking.insert(step, *kind);
                }
                self.change(step, |state| state.ask(attempt, text.as_ref(), *until, at));
            }
            Event::StepRepeats { at: next } => self.repeat(step, at, *next),
            // `may_follow_step` lets no other event get here.
            _ => {}
        }
    }

    fn begin_step(&mut self, step: StepIndex, attempt: Attempt, input: &Json, at: Timestamp) {
        self.change(step, |state| state.start(attempt, input, at));
        match self.definition(step).map(|step| &step.action) {
            Some(Action::Call(_)) => {
                self.running += 1;
                self.count_call(step, at);
            }
            Some(Action::Child(..)) => {
                self.change(step, |state| state.status = StepStatus::Waiting);
                self.limit_group(step);
            }
            Some(Action::Steps(_) | Action::Wait(_)) | None => self.begin_group(step, input),
        }
    }

    pub(in crate::run) fn change(&mut self, step: StepIndex, change: impl FnOnce(&mut StepState)) {
        if let Some(state) = self.steps.get_mut(step.position()) {
            change(state);
            self.had_unanswered |= state.has_ended_unanswered();
        }
    }

    /// A change after which the step has ended.
    pub(in crate::run) fn finish(
        &mut self,
        step: StepIndex,
        at: Timestamp,
        change: impl FnOnce(&mut StepState),
    ) {
        self.change(step, change);
        self.promised -= self.promised_by(step);
        let status = self.step(step).map(|state| state.status);
        if matches!(status, Some(StepStatus::Completed | StepStatus::Failed)) {
            self.take_signal(step);
        }
        self.track_undo(step);
        self.agents.recalled.remove(&step);
        self.keep_room(step, None, at);
        self.stop_inside(step);
        self.release_dependents(step, at);
        if status == Some(StepStatus::Failed) {
            self.note_failure(step);
        }
    }

    /// Takes the step out of the list that its status put it in.
    pub(in crate::run) fn leave(&mut self, step: StepIndex) {
        let Some(state) = self.steps.get_mut(step.position()) else {
            return;
        };
        let until = state.until.take();
        if let Some(until) = until {
            self.deadlines.remove(&(until, step));
        }
        match state.status {
            StepStatus::Running if self.groups.contains_key(&step) => {}
            StepStatus::Running => {
                self.running -= 1;
                self.outside -= usize::from(until.is_some());
                self.queued -= usize::from(state.queued.take().is_some());
                state.is_in_tool_queue = false;
            }
            StepStatus::Waiting => {
                self.asking.remove(&step);
                if self.held.remove(&step).is_some() {
                    state.question = None;
                }
                if let Some(at) = state.retry_at.take() {
                    self.timers.remove(&(at, step));
                }
            }
            // The queue of calls that may start is cleared from its front, when the event is counted.
            StepStatus::Pending
            | StepStatus::Completed
            | StepStatus::Failed
            | StepStatus::Skipped
            | StepStatus::Cancelled => {}
        }
    }

    /// Makes those ready that waited for the step last.
    fn release_dependents(&mut self, step: StepIndex, at: Timestamp) {
        let part = self.graph.part(self.graph.part_of(step));
        let first = part.map_or(StepIndex(0), |part| part.first);
        // By position: a clone of the plan would write to a counter that all threads share.
        for position in 0.. {
            let Some(dependent) = self
                .definition(step)
                .and_then(|step| step.dependents.get(position))
            else {
                break;
            };
            let dependent = first.plus(*dependent);
            let Some(state) = self.steps.get_mut(dependent.position()) else {
                continue;
            };
            let was_last = state.blocked_by == 1;
            state.blocked_by = state.blocked_by.saturating_sub(1);
            match state.status {
                StepStatus::Pending if was_last => self.release(dependent),
                // It had begun before the retry that started the step over.
                StepStatus::Running if was_last => self.resume_group(dependent, at),
                _ => {}
            }
        }
    }

    /// The first failure that the plan does not allow for stops the part of the step from starting
    /// anything.
    fn note_failure(&mut self, step: StepIndex) {
        let is_fatal = |step: &Step| step.on_error == OnError::Fail;
        if !self.definition(step).is_some_and(is_fatal) && !self.ledger.fatal.contains(&step) {
            return;
        }
        let index = self.graph.part_of(step);
        let Some(part) = self.parts.get_mut(index.0 as usize) else {
            return;
        };
        if part.failed.is_none() {
            part.failed = Some(step);
            if index == PartIndex(0) && self.phase == Phase::Running {
                self.phase = Phase::Failing;
            }
            self.stop(index);
        }
    }
}
