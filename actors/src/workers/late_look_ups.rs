//! Makes one look-up of a call that has ended in doubt. Like a dry run, it is a task of which no journal knows, and its
//! result comes back to the caller. Only the owner of the run's shard can make it, since results are routed by the run's
//! id, and workers tell that node whether the call itself is still running.

use std::time::Duration;

use crane_core::run::{DoubtRecord, LateLookUp, LookUpReport, Outcome};
use crane_core::tool::ToolError;
use crane_core::{Json, Run, RunId, StepIndex, limits};
use tokio::sync::oneshot;

use super::bodies::ReportedBodies;
use super::doubt_records::Informed;
use super::sweeper::Sweeper;
use crate::support::error::ChangeError;
use crate::tasks::token::TaskId;
use crate::triggers::services::Services;

impl Sweeper {
    /// Looks a call up, and stores what follows. `patience` is how long a person waits for the result, if one has asked
    /// for it. Returns the run as it is afterwards, and whether the look-up has settled the call.
    pub(crate) async fn look_up_late(
        &self,
        run: &Run,
        step: StepIndex,
        patience: Option<Duration>,
    ) -> Result<(Box<Informed>, bool), ChangeError> {
        let (services, id) = (&self.services, run.id);
        let (outcome, overlaps_call) = self.ask_worker(run, step, patience).await?;
        // Meanwhile a person may have answered, marked the run as checked or retried it.
        let known = Informed::load(services, id).await?;
        let mut known = known.ok_or(ChangeError::NotFound(id))?;
        known.run.watch_bodies(|| ReportedBodies::of(services));
        let attempt = |run: &Run| run.step(step).map(|state| state.attempt);
        let is_wanted = attempt(&known.run) == attempt(run)
            && (patience.is_some() || known.run.outcomes_checked().is_none());
        let report = LookUpReport {
            outcome,
            overlaps_call,
            is_requested: patience.is_some(),
        };
        let judge = |run: &Run| {
            let record = run.judge_late_look_up(step, report.clone(), services.clock.now());
            Ok(record.filter(|_| is_wanted))
        };
        let added = known.add(services, judge).await?;
        Ok((known, matches!(added, Some(DoubtRecord::Settled(_)))))
    }

    /// Runs the task of a look-up. Returns its outcome, and whether the call itself was still running when it began.
    /// `run` must watch its bodies.
    async fn ask_worker(
        &self,
        run: &Run,
        step: StepIndex,
        patience: Option<Duration>,
    ) -> Result<(Outcome, bool), ChangeError> {
        let (services, shard) = (&self.services, run.id.shard());
        let failed = |text: &str| Outcome::Failed(ToolError::transient(text));
        let term = services.terms.open(shard);
        let term = term.ok_or(ChangeError::Elsewhere(shard))?;
        let state = run.step(step).ok_or(ChangeError::NotFound(run.id))?;
        let prepared = match &state.input {
            Some(input) => self.prepare(run, step, &services.payloads.read(input).await?),
            None => None,
        };
        let Some(look_up) = prepared else {
            return Ok((failed("a retry has reset the call's arguments"), false));
        };
        let (sender, answer) = oneshot::channel();
        self.queue_look_up(run, &term, look_up.task, state.attempt, Some(sender));
        let answer = tokio::select! {
            biased;
            answer = answer => Some(answer),
            () = tokio::time::sleep(patience.unwrap_or(3 * limits::LOOK_UP_TIMEOUT)) => None,
            () = until_removed(services, run.id) => {
                withdraw(services, &[run.id]);
                return Err(ChangeError::NotFound(run.id));
            }
        };
        let outcome = match answer {
            Some(Ok((Ok(output), _))) => Outcome::Completed(Json::from_value(&output)),
            Some(Ok((Err(error), _))) => Outcome::Failed(error),
            Some(Err(_)) => failed("it was interrupted"),
            None => failed("it has not answered in time"),
        };
        Ok((outcome, look_up.overlaps_call))
    }

    /// A look-up with a number that none in progress has. The number comes from the clock, so that the report of an
    /// earlier look-up, even of another node, is not taken for that of this one.
    fn prepare(&self, run: &Run, step: StepIndex, input: &Json) -> Option<LateLookUp> {
        let mut serial = (self.services.clock.now().0 / 1_000) as u32;
        loop {
            let look_up = run.late_look_up(step, input.clone(), serial)?;
            let id = TaskId {
                run: run.id,
                step,
                attempt: look_up.task.attempt,
            };
            if self.services.tasks.lock().task(id).is_none() {
                return Some(look_up);
            }
            serial = serial.wrapping_add(1);
        }
    }
}

/// Takes the look-ups of runs that are gone out of this node's queues, since they have the arguments of their calls.
pub(crate) fn withdraw(services: &Services, runs: &[RunId]) {
    let mut queues = services.tasks.lock();
    for run in runs {
        let tasks = queues.tasks_of(*run).filter(|task| task.trial.is_some());
        for id in Vec::from_iter(tasks.map(|task| task.id)) {
            queues.remove(id);
        }
    }
}

/// Returns once the store has no such run. Another node may erase an ended run without telling its owner.
async fn until_removed(services: &Services, run: RunId) {
    while !matches!(services.store.summary(run).await, Ok(None)) {
        tokio::time::sleep(limits::HELD_SWEEP).await;
    }
}
