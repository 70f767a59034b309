//! Turns the reports and terminations of step actors into inputs for the next turn.

use crane_core::Address;
use crane_core::run::{Input, Outcome};
use ractor::ActorId;

use crate::metrics::{ActorKind, Failure};
use crate::queued::Queued;
use crate::run::{RunState, Running};
use crate::step::Report;

impl RunState {
    /// A step actor has left its report, and is free for another attempt.
    pub(in crate::run) fn step_reported(&mut self, actor: ActorId) {
        // If it was killed after that, its termination was handled before.
        let Some(running) = self.steps.remove(&actor) else {
            return;
        };
        self.attempt_ended(&running, None);
        if self.spare.is_none() && !running.killed {
            self.spare = Some(running.worker);
        } else {
            running.worker.stop();
        }
    }

    /// A step actor has ended; `report` is that of a panic.
    pub(in crate::run) fn step_ended(&mut self, actor: ActorId, report: Option<Report>) {
        self.spare.take_if(|spare| spare.id() == actor);
        if let Some(running) = self.steps.remove(&actor) {
            self.attempt_ended(&running, report);
        }
    }

    fn attempt_ended(&mut self, running: &Running, panicked: Option<Report>) {
        let report = running.worker.take_report().or(panicked);
        let report = report.unwrap_or_else(|| Report {
            outcome: self.cut_off(),
            duration_us: u64::try_from(running.since.elapsed().as_micros()).unwrap_or(u64::MAX),
            taken_until: None,
        });
        let Running { step, attempt, .. } = *running;
        if let Some(until) = report.taken_until {
            let input = Input::StepTaken {
                step,
                attempt,
                until,
                worker: None,
                lease: None,
            };
            self.queue.push_back(Queued::silent(input));
            return;
        }
        self.queue.push_back(Queued::silent(Input::StepReported {
            step,
            attempt,
            outcome: report.outcome,
            duration_us: report.duration_us,
        }));
    }

    /// The outcome of an attempt that ended without one.
    fn cut_off(&self) -> Outcome {
        match self.term.is_cut_off() {
            true => Outcome::Interrupted,
            false => Outcome::Aborted,
        }
    }

    /// A step actor has failed: its tool panicked.
    pub(in crate::run) fn step_failed(&self, actor: ActorId, error: &str) {
        let step = self.steps.get(&actor).map(|running| running.step);
        let name = step.map_or_else(|| Address::new("?"), |step| self.step_name(step));
        let (now, run) = (self.services.clock.now(), Some(self.run.id));
        let failure = Failure::new(now, format!("step {name}"), run, error);
        self.services.actor_failed(ActorKind::Step, failure);
    }
}
