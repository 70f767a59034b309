//! Client methods for evaluations, which replay recorded runs and judge the outcome. A *case* is an ended run that is
//! exported for replay. A *rehearsal* replays open runs on new code, to find out whether they would continue with it.

use crane_api_types::{Comparison, Evaluation, EvaluationPreview, EvaluationRequest, ExportedCase};
use crane_core::RunId;
use crane_core::evaluation::Report;
use crane_core::replay::rehearsal::{self, Forecast};

use super::{Client, Error, Run};

impl Client {
    /// Starts the run that replays recorded runs and judges the outcome. `key` as in [`Client::submit`].
    ///
    /// # Errors
    /// As [`Client::submit`]; a selection without runs is refused.
    pub async fn evaluate(
        &self,
        request: &EvaluationRequest,
        key: Option<&str>,
    ) -> Result<Run, Error> {
        self.create(self.route(&["evals"]), request, key).await
    }

    /// Checks the request, and returns the runs that it would replay.
    ///
    /// # Errors
    /// The server's refusal of the request; or no response.
    pub async fn preview_evaluation(
        &self,
        request: &EvaluationRequest,
    ) -> Result<EvaluationPreview, Error> {
        self.preview(&["evals"], request).await
    }

    /// How far an evaluation is.
    ///
    /// # Errors
    /// As [`Client::run`]; `run_not_found` also for a run that is no evaluation.
    pub async fn evaluation(&self, id: RunId) -> Result<Evaluation, Error> {
        self.get(self.route(&["evals", &id.to_string()])).await
    }

    /// The report of an evaluation that has completed.
    ///
    /// # Errors
    /// As [`Client::result`].
    pub async fn evaluation_report(&self, id: RunId) -> Result<Report, Error> {
        self.read(self.result(id).await?.as_str().as_bytes())
    }

    /// The report of a rehearsal that has completed.
    ///
    /// # Errors
    /// As [`Client::result`].
    pub async fn rehearsal_report(&self, id: RunId) -> Result<rehearsal::Report, Error> {
        self.read(self.result(id).await?.as_str().as_bytes())
    }

    /// The reasons for the verdict that this replay of a rehearsal reached.
    ///
    /// # Errors
    /// As [`Client::result`].
    pub async fn forecast(&self, replay: RunId) -> Result<Forecast, Error> {
        self.read(self.result(replay).await?.as_str().as_bytes())
    }

    /// A replay that has ended, beside its source.
    ///
    /// # Errors
    /// As [`Client::run`]; `conflict` if the run is no replay or has not ended.
    pub async fn comparison(&self, replay: RunId) -> Result<Comparison, Error> {
        self.get(self.route(&["runs", &replay.to_string(), "comparison"]))
            .await
    }

    /// An ended run with all that is needed to replay it elsewhere.
    ///
    /// # Errors
    /// As [`Client::run`]; `conflict` if the run has not ended or is too large.
    pub async fn export_case(&self, id: RunId) -> Result<ExportedCase, Error> {
        self.get(self.route(&["runs", &id.to_string(), "case"]))
            .await
    }
}
