//! Answers a worker that asks whether a call may still run after its own validation changed the input, for example by
//! converting values. The changed input may need an approval, so the run decides.

use crane_core::run::{Command, Outcome, ValidatedInput};
use crane_core::tool::ToolCatalog as _;
use crane_core::{Json, ToolName};
use serde::{Deserialize, Serialize};

use super::service::TaskService;
use super::sweeper::Sweeper;
use super::trial;
use crate::support::error::ChangeError;
use crate::tasks::token::TaskId;

/// What a worker is to do with a task whose validated input it has sent.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Clearance {
    /// The worker may run the tool's code.
    Run,
    /// The attempt has ended, and needs no result.
    Ended,
    /// The node does not have the run, or cannot write at the moment.
    #[serde(other)]
    NotNow,
}

impl TaskService {
    /// Decides whether a task may run with its validated input. If the decision ends the task's attempt, that end is
    /// durable when this returns.
    #[doc(hidden)]
    pub async fn judge_validated(&self, token: &str, input: Json) -> Clearance {
        let Ok(seal) = self.seal().await else {
            return Clearance::NotNow;
        };
        match self.open(&seal, token).await {
            Ok(Some(id)) => Box::pin(self.0.judge_validated(id, input)).await,
            Ok(None) => Clearance::Ended,
            Err(_) => Clearance::NotNow,
        }
    }
}

impl Sweeper {
    async fn judge_validated(&self, id: TaskId, input: Json) -> Clearance {
        let found = self.services.tasks.lock().task(id).map(|task| {
            let is_call = !task.is_function && !id.attempt.is_look_up();
            (is_call, task.trial.is_some().then(|| task.tool.clone()))
        });
        let input = match found {
            Some((true, None)) => self.masked_text(id, input),
            Some((true, Some(tool))) => return self.judge_trial(id, &tool, &input),
            // No approval rule applies to a workflow's function, or to a look-up (a check of whether a call took
            // effect).
            Some((false, _)) => return Clearance::Run,
            None if matches!(self.stored_end(id).await, Ok(Some(_))) => return Clearance::Ended,
            None => return Clearance::NotNow,
        };
        let Ok(input) = input else {
            return Clearance::NotNow;
        };
        let sent = Command::JudgeValidated(Box::new(ValidatedInput {
            step: id.step,
            attempt: id.attempt,
            input,
        }));
        let delivered = self.deliver(id, |_| Some(sent.clone())).await;
        // The task queues are updated from a run's new events before the command gets its reply, so they already show
        // whether the attempt has ended.
        let queues = self.services.tasks.lock();
        match (delivered, queues.task(id)) {
            (Ok(()), Some(task)) if !task.is_ending => Clearance::Run,
            (Ok(()), None) | (Err(ChangeError::Rejected(_)), _) => Clearance::Ended,
            (Ok(()), Some(_)) | (Err(_), _) => Clearance::NotNow,
        }
    }

    /// Decides for a dry run. It has no run that could wait for an approval, so it fails instead.
    fn judge_trial(&self, id: TaskId, tool: &ToolName, input: &Json) -> Clearance {
        let tools = self.services.tools.current();
        if !(tools.approval(tool.as_str())).is_some_and(|rule| rule.applies(input)) {
            return Clearance::Run;
        }
        let refusal = Command::StepReported {
            step: id.step,
            attempt: id.attempt,
            outcome: Outcome::Failed(trial::unapproved(tool)),
            duration_us: 0,
        };
        trial::decide(&mut self.services.tasks.lock(), id, refusal);
        Clearance::Ended
    }
}
