//! A *rehearsal* tests whether unfinished runs could continue on new code. It is an evaluation with one step for each
//! run, which replays each of the run's unfinished workflow functions and gives a verdict.

use std::sync::LazyLock;

use crane_core::evaluation::{Order, TOOL};
use crane_core::replay::rehearsal::{Forecast, OpenFunction, Rehearsed, Verdict};
use crane_core::tool::ToolError;
use crane_core::{Json, Run, RunId, Timestamp, limits};
use serde_json::{Value, json};

use super::again;
use crate::jobs::services::Services;
use crate::mail::runs::{Runs, Standing};
use crate::mail::submit::{Derived, Request, SubmitError};
use crate::triggers::source::Source;

/// The plan of a rehearsal. A node of an earlier release knows none of these step inputs, and so cannot mistake it for
/// an evaluation that calls models.
pub(super) static PLAN: LazyLock<Json> = LazyLock::new(|| {
    let retry = json!({ "max_attempts": limits::EVALUATION_ATTEMPTS, "max": "10s" });
    let step = |id: &str, input: Value| json!({ "id": id, "tool": TOOL, "input": input, "retry": retry, "timeout": "24h" });
    let mut begin = step("begin", json!({ "list": {} }));
    begin["undo"] = json!({ "tool": TOOL, "input": { "cancel": {} }, "retry": retry });
    let task = json!({ "index": "${item}", "since": "${steps.begin.output.since}" });
    let mut cases = step("cases", json!({ "rehearse": task }));
    cases["for_each"] = json!("${steps.begin.output.cases}");
    cases["max_parallel"] = json!(limits::PARALLEL_REHEARSALS);
    let mut report = step("report", json!({ "verdicts": {} }));
    report["depends_on"] = json!(["cases"]);
    Json::from_value(&json!({
        "name": "rehearsal",
        "budget": { "tool_calls": 10 * limits::EVALUATION_CASES, "time": "24h" },
        "steps": [begin, cases, report],
    }))
});

/// The work on one open run.
pub(super) struct RunRehearsal<'a> {
    pub(super) services: &'a Services,
    pub(super) runs: &'a dyn Runs,
    pub(super) evaluation: RunId,
    pub(super) order: &'a Order,
    pub(super) source: RunId,
    /// When the rehearsal began, and with it the wait for its worker.
    pub(super) since: Timestamp,
}

impl RunRehearsal<'_> {
    /// Determines the verdict for the run, and reuses the replays that an earlier attempt started.
    pub(super) async fn judge(&self) -> Result<Rehearsed, ToolError> {
        let mut worst = Rehearsed::new(self.source, Verdict::Continues, None);
        let (functions, obstacle) = match Box::pin(self.functions()).await {
            Ok(found) => found,
            Err(SubmitError::NoSource(_)) => return Ok(worst),
            Err(error @ SubmitError::Store(crane_store::Error::Unavailable(_))) => {
                return Err(again(error));
            }
            Err(error) => return Ok(self.unable(format!("the run cannot be read: {error}"))),
        };
        for function in functions {
            let mut one = match obstacle {
                Some(reason) => self.unable(reason.to_owned()),
                None => Box::pin(self.replay(&function)).await?,
            };
            one.workflow = Some(function.workflow);
            if worst.workflow.is_none() || one.verdict > worst.verdict {
                worst = one;
            }
        }
        Ok(worst)
    }

    fn unable(&self, reason: String) -> Rehearsed {
        Rehearsed::new(self.source, Verdict::CannotTell, Some(reason))
    }

    async fn functions(&self) -> Result<(Vec<OpenFunction>, Option<&'static str>), SubmitError> {
        let mut source = Source::read(self.services, self.source).await?;
        let functions = source.with_payloads(&mut 0, Run::open_functions).await?;
        Ok((functions, source.run.unrecorded_work()))
    }

    async fn replay(&self, function: &OpenFunction) -> Result<Rehearsed, ToolError> {
        let (evaluation, source) = (self.evaluation, self.source);
        let id = RunId::from_key(
            "crane.rehearsal",
            &format!("{evaluation}/{source}/{}", function.step),
        );
        let request = Request {
            worker_group: self.order.worker_group.as_deref().map(Into::into),
            derived: Some(Box::new(Derived::RehearsedFunction {
                source,
                step: function.step.clone(),
                evaluation,
            })),
            ..Request::default()
        };
        match self.runs.ensure(id, request).await {
            Ok(()) => {}
            Err(error) if error.is_gone => {
                return Ok(Rehearsed::new(source, Verdict::Continues, None));
            }
            Err(error) if error.is_retryable => return Err(again(error)),
            Err(error) => {
                return Ok(self.unable(format!("its replay was refused: {:.300}", error.message)));
            }
        }
        if !self.is_served(id).await? {
            self.runs.cancel(id).await.map_err(again)?;
            let reason = format!(
                "the new code does not serve the workflow {}, or its token lacks the role work; if another program serves it, leave its runs out with a filter",
                function.workflow
            );
            return Ok(Rehearsed::new(source, Verdict::CannotStart, Some(reason)));
        }
        let result = self
            .services
            .load(id)
            .await
            .map_err(again)?
            .and_then(|run| run.result);
        let Some(result) = result else {
            return Ok(self.unable(format!("its replay, run {id}, has ended without a verdict")));
        };
        let result = self.services.payloads.whole(&result).await.map_err(again)?;
        let forecast: Forecast = serde_json::from_str(result.as_str()).map_err(again)?;
        let mut rehearsed = Rehearsed::new(source, forecast.verdict, None);
        (rehearsed.replay, rehearsed.cost_usd) = (Some(id), forecast.cost_usd);
        Ok(rehearsed)
    }

    /// Waits for a replay to end. Returns false if no worker serves it, although there has been time to start one.
    async fn is_served(&self, id: RunId) -> Result<bool, ToolError> {
        loop {
            let waited = || self.services.clock.now().since(self.since);
            match self.runs.standing(id).await {
                Ok(Standing::Ended) => return Ok(true),
                Ok(Standing::WithoutWorker) if waited() >= limits::EVALUATION_WORKER_WAIT => {
                    return Ok(false);
                }
                Ok(Standing::WithoutWorker | Standing::Unfinished) => {}
                Err(error) if error.is_gone => return Ok(true),
                Err(error) => return Err(again(error)),
            }
        }
    }
}
