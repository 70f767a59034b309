//! Hands a run's attempts to step actors, and turns their outcomes (*reports*) and terminations into inputs for the
//! run. A `StepWorker` is the handle of a step actor, not a worker process. The `term`, which is the node's ownership
//! of the run's shard, is *cut off* when a closing shard no longer waits for running steps.

use std::collections::VecDeque;

use crane_core::Address;
use crane_core::run::{Command, Outcome};
use ractor::{ActorId, ActorProcessingErr};

use super::RunState;
use crate::mail::queued::Queued;
use crate::observe::metrics::{ActorKind, Failure};
use crate::step::{AttemptId, Attempts, Found, Report, StepWorker, Work};

impl RunState {
    /// Gives attempts to one step actor, which makes them one after the other.
    pub(super) async fn assign(
        &mut self,
        attempts: VecDeque<Box<Work>>,
    ) -> Result<(), ActorProcessingErr> {
        if attempts.is_empty() {
            return Ok(());
        }
        if self.term.is_cut_off() {
            for work in attempts {
                self.reported(work.id(), Report::not_called(Outcome::Interrupted));
            }
            return Ok(());
        }
        let worker = match self.work.spare.take() {
            Some(worker) => {
                worker.take_up(attempts);
                worker
            }
            // Of several actors that work in parallel, only one is kept for later attempts.
            None => {
                let is_kept = self.work.steps.is_empty();
                // Boxed, since ractor copies the future of a handler several times for each message.
                Box::pin(StepWorker::spawn(
                    &self.services,
                    &self.me,
                    attempts,
                    is_kept,
                ))
                .await?
            }
        };
        self.work.steps.insert(worker.id(), worker);
        Ok(())
    }

    /// Takes an input of a step actor. The termination of the actor may overtake it, and by then a refused attempt may
    /// have started again with the same number: the input must not count for that one.
    pub(super) fn step_input(&mut self, actor: ActorId, queued: Queued) {
        if self.work.steps.contains_key(&actor) {
            self.queue.push_back(queued);
        }
    }

    /// Kills all step actors that have attempts; their terminations report the interruption.
    pub(super) fn interrupt(&mut self) {
        self.work.steps.values_mut().for_each(StepWorker::kill);
    }

    /// Aborts an attempt by killing its actor, whose termination reports the abort. If the attempt has not begun, or no
    /// step actor has it, the abort is reported here.
    pub(super) fn abort_step(&mut self, id: AttemptId) {
        match self
            .work
            .steps
            .values_mut()
            .find_map(|worker| worker.abort(id))
        {
            Some(Found::Current | Found::Ended) => {}
            Some(Found::Removed) | None => self.reported(id, Report::not_called(Outcome::Aborted)),
        }
    }

    /// Handles a step actor whose current attempt has to wait. Its reports and its other attempts are taken from it, so
    /// that they are not delayed.
    pub(super) async fn step_waits(&mut self, actor: ActorId) -> Result<(), ActorProcessingErr> {
        match self.work.steps.get(&actor).map(StepWorker::collect) {
            Some(attempts) => self.take_over(attempts).await,
            None => Ok(()),
        }
    }

    /// Collects the reports of a step actor that has finished its attempts, and keeps that actor as a spare or stops
    /// it.
    pub(super) async fn step_reported(&mut self, actor: ActorId) -> Result<(), ActorProcessingErr> {
        // The actor may have been killed after it reported, and its termination may already have been handled.
        let Some(worker) = self.work.steps.remove(&actor) else {
            return Ok(());
        };
        let attempts = worker.collect();
        if self.work.spare.is_none() && !worker.is_killed() {
            self.work.spare = Some(worker);
        } else {
            worker.stop();
        }
        self.take_over(attempts).await
    }

    /// A step actor has ended; `panicked` is the report of its panic.
    pub(super) async fn step_ended(
        &mut self,
        actor: ActorId,
        panicked: Option<Report>,
    ) -> Result<(), ActorProcessingErr> {
        self.work.spare.take_if(|spare| spare.id() == actor);
        let Some(worker) = self.work.steps.remove(&actor) else {
            return Ok(());
        };
        let mut attempts = worker.collect();
        if let Some((id, since)) = attempts.current {
            let report = panicked.unwrap_or_else(|| Report {
                outcome: match self.term.is_cut_off() {
                    true => Outcome::Interrupted,
                    false => Outcome::Aborted,
                },
                duration_us: u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX),
                taken_until: None,
            });
            attempts.reports.push((id, report));
        }
        self.take_over(attempts).await
    }

    /// A step actor has failed: its tool panicked.
    pub(super) fn step_failed(&self, actor: ActorId, error: &str) {
        let step = self
            .work
            .steps
            .get(&actor)
            .and_then(StepWorker::current_step);
        let name = step.map_or_else(|| Address::new("?"), |step| self.step_name(step));
        let (now, run) = (self.services.clock.now(), Some(self.run.id));
        let failure = Failure::new(now, format!("step {name}"), run, error);
        self.services.actor_failed(ActorKind::Step, failure);
    }

    /// Queues a step actor's reports as inputs, and gives each attempt that it did not begin an actor of its own.
    async fn take_over(&mut self, attempts: Attempts) -> Result<(), ActorProcessingErr> {
        for (id, report) in attempts.reports {
            self.reported(id, report);
        }
        for work in attempts.queued {
            Box::pin(self.assign([work].into())).await?;
        }
        Ok(())
    }

    /// Queues the end of an attempt for the next turn.
    pub(super) fn reported(&mut self, (step, attempt): AttemptId, report: Report) {
        self.queue
            .push_back(Queued::silent(match report.taken_until {
                Some(until) => Command::StepTaken {
                    step,
                    attempt,
                    until,
                    worker: None,
                    lease: None,
                    code_version: None,
                },
                None => Command::StepReported {
                    step,
                    attempt,
                    outcome: report.outcome,
                    duration_us: report.duration_us,
                },
            }));
    }
}
