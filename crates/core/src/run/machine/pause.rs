//! A paused run starts nothing, and its time stands still. Running calls end and count, and signals are kept.

use crate::event::Event;
use crate::ids::StepIndex;
use crate::plan::{Action, Step, WaitFor};
use crate::run::machine::context::Context;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// Whether the run is paused.
    pub fn is_paused(&self) -> bool {
        self.facts.paused_at.is_some()
    }

    /// Pauses or resumes the run, unless it is in that state already.
    pub(in crate::run) fn set_paused(&self, cx: &mut Context<'_>, is_wanted: bool) {
        match (self.is_paused(), is_wanted) {
            (false, true) => cx.note(Event::RunPaused),
            (true, false) => cx.note(Event::RunResumed),
            (true, true) | (false, false) => {}
        }
    }

    /// The earliest deadline of a step. During a pause only those of running calls count.
    pub(super) fn first_deadline(&self) -> Option<(Timestamp, StepIndex)> {
        let mut deadlines = (self.facts.agenda.deadlines.iter().copied())
            .filter(|(_, step)| !(self.live.queues_time_tasks && self.is_with_worker(*step)))
            .filter(|(_, step)| !self.stands_still(*step));
        deadlines.find(|(_, step)| {
            !self.is_paused()
                || (self.definition(*step).is_some_and(Step::is_call) && self.hold(*step).is_none())
        })
    }

    /// The fold of a pause.
    pub(super) fn begin_pause(&mut self, at: Timestamp) {
        self.facts.paused_at = Some(at);
        self.update_commands();
    }

    /// The fold of an event after which the run is not paused.
    pub(in crate::run) fn end_pause(&mut self, at: Timestamp) {
        if let Some(since) = self.facts.paused_at {
            self.resume_clocks(at);
            self.facts.paused_at = None;
            self.postpone(|time| time.after(at.since(since)));
        }
        self.update_commands();
    }

    /// Moves the end of every duration. A point in time stays, and so does the timeout of a running call.
    fn postpone(&mut self, later: impl Fn(Timestamp) -> Timestamp) {
        for (until, step) in std::mem::take(&mut self.facts.agenda.deadlines) {
            let until = match self.definition(step).map(|step| &step.action) {
                Some(Action::Call(_)) if self.hold(step).is_none() => until,
                Some(Action::Wait(wait)) if matches!(wait.on, WaitFor::Time(_)) => until,
                _ => later(until),
            };
            self.facts.agenda.deadlines.insert((until, step));
            self.change(step, |state| state.until = Some(until));
        }
        self.facts.agenda.timers = self
            .facts
            .agenda
            .timers
            .iter()
            .map(|(at, step)| (later(*at), *step))
            .collect();
        for state in self
            .steps
            .iter_mut()
            .filter(|state| state.status == StepStatus::Waiting)
        {
            state.reschedule(&later);
            state.refused_since = state.refused_since.map(&later);
        }
    }
}
