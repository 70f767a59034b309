//! Steps of a run, also those inside of groups and loops, and their payloads.

use crane_api_types::{ExecutedStep, NEXT, StepDetail};
use crane_core::{Json, RunId, StepStatus};

use super::{Client, Error, Message};

/// Which steps of a run to list.
#[derive(Clone, Debug, Default)]
pub struct StepFilter {
    /// Only steps inside of the step, item or turn with this address.
    pub under: Option<String>,
    /// Only steps with one of these statuses; empty for all.
    pub statuses: Vec<StepStatus>,
    /// Longest page, from 1 to 100.
    pub limit: usize,
    /// For the next page: [`StepPage::next`] of the one before.
    pub before: Option<String>,
}

/// A page of steps.
#[derive(Clone, Debug)]
pub struct StepPage {
    /// The steps, newest first.
    pub steps: Vec<ExecutedStep>,
    /// Where the next page begins, if there is one.
    pub next: Option<String>,
}

impl Client {
    /// A page of the steps inside of groups and loops; without a status those that have started.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown step.
    pub async fn steps(&self, run: RunId, filter: &StepFilter) -> Result<StepPage, Error> {
        let mut url = self.route(&["runs", &run.to_string(), "steps"]);
        {
            let mut pairs = url.query_pairs_mut();
            pairs.append_pair("limit", &filter.limit.to_string());
            for status in &filter.statuses {
                pairs.append_pair("status", status.as_str());
            }
            for (name, step) in [("under", &filter.under), ("before", &filter.before)] {
                if let Some(step) = step {
                    pairs.append_pair(name, step);
                }
            }
        }
        let answer = self.repeat(self.0.http.get(url)).await?;
        let next = answer.headers.get(NEXT);
        Ok(StepPage {
            steps: self.read(&answer.body)?,
            next: next.and_then(|next| Some(next.to_str().ok()?.to_owned())),
        })
    }

    /// The step with this address, with its rules and attempts.
    ///
    /// # Errors
    /// As [`Client::steps`].
    pub async fn step(&self, run: RunId, step: &str) -> Result<StepDetail, Error> {
        self.get(self.route(&["runs", &run.to_string(), "steps", step]))
            .await
    }

    /// The whole input of a run.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn input(&self, run: RunId) -> Result<Json, Error> {
        self.get(self.route(&["runs", &run.to_string(), "input"]))
            .await
    }

    /// The whole result of a run, also where the run shows `{"$payload": ..}`.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` when the run is not completed.
    pub async fn result(&self, run: RunId) -> Result<Json, Error> {
        self.get(self.route(&["runs", &run.to_string(), "result"]))
            .await
    }

    /// The whole output of the step with this address.
    ///
    /// # Errors
    /// As [`Client::steps`]; `not_found` also when the step has none.
    pub async fn step_output(&self, run: RunId, step: &str) -> Result<Json, Error> {
        self.payload(run, step, "output").await
    }

    /// The whole input of the step with this address, with all expressions resolved.
    ///
    /// # Errors
    /// As [`Client::step_output`].
    pub async fn step_input(&self, run: RunId, step: &str) -> Result<Json, Error> {
        self.payload(run, step, "input").await
    }

    /// The conversation of the `llm` step, `agent` step or proxied model call with this address so far.
    ///
    /// # Errors
    /// As [`Client::steps`]; `not_found` also for a step of another kind.
    pub async fn messages(&self, run: RunId, step: &str) -> Result<Vec<Message>, Error> {
        self.get(self.route(&["runs", &run.to_string(), "steps", step, "messages"]))
            .await
    }

    async fn payload(&self, run: RunId, step: &str, which: &str) -> Result<Json, Error> {
        let run = run.to_string();
        self.get(self.route(&["runs", &run, "steps", step, which]))
            .await
    }
}
