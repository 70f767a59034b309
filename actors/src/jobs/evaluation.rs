//! Runs an evaluation, which replays recorded runs (its *cases*) with a change and scores the results. Like a bulk
//! action, it is itself a run: [`crane_core::evaluation`] decides, and the steps here act. The *order* is the checked
//! request. Cases run in *waves*, or batches: `deal` picks the next cases and their budgets, and `settle` accounts for
//! their results.
//!
//! ```text
//!   begin ──> waves: deal ──> a step for each case ──> settle ──> report
//!     └── its undo cancels the replays and scorers that are unfinished
//! ```
//!
//! A step keeps no state. The ids of a case's runs follow from the evaluation and the case, so a step that is repeated
//! after a crash finds them, on any node.
//!
//! Architecture Invariant: its tool is in no catalog and cannot be declared, so only [`submission`] makes such a run.

mod case;
mod orders;
mod rehearsal;
mod scorer;

use std::sync::LazyLock;

use crane_core::evaluation::{Finished, LABEL, Order, Report, TOOL, Task, Waves};
use crane_core::event::Accepted;
use crane_core::replay::EVALUATION_LABEL;
use crane_core::replay::rehearsal::{Rehearsed, Report as Verdicts};
use crane_core::run::view::Lineage;
use crane_core::run::{StartStep, Submission};
use crane_core::tool::ToolError;
use crane_core::{Event, Json, RunId, RunStatus, Timestamp, limits};
use crane_store::{Filter, codec, pages};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::jobs::services::Services;
use crate::mail::runs::Runs;
use crate::support::error::ReadError;
pub(crate) use orders::{Orders, StoredInput};

static PLAN: LazyLock<Json> = LazyLock::new(|| {
    let retry = json!({ "max_attempts": limits::EVALUATION_ATTEMPTS, "max": "10s" });
    let step = |id: &str, input: Value| json!({ "id": id, "tool": TOOL, "input": input, "retry": retry, "timeout": "24h" });
    let mut begin = step("begin", json!({ "begin": {} }));
    begin["undo"] = json!({ "tool": TOOL, "input": { "cancel": {} }, "retry": retry });
    let mut cases = step("cases", json!({ "case": "${item}" }));
    cases["for_each"] = json!("${steps.deal.output.tasks}");
    cases["max_parallel"] = json!(limits::PARALLEL_CASES);
    let settle =
        json!({ "waves": "${steps.deal.output.waves}", "finished": "${steps.cases.output}" });
    let mut report = step("report", json!({ "report": {} }));
    report["depends_on"] = json!(["waves"]);
    Json::from_value(&json!({
        "name": "evaluation",
        // The node's default budget is not meant for this job.
        "budget": { "tool_calls": 10 * limits::EVALUATION_CASES, "time": "24h" },
        "steps": [
            begin,
            {
                "id": "waves", "depends_on": ["begin"],
                "until": "${output.done}", "max_turns": 2 * limits::EVALUATION_CASES,
                "steps": [step("deal", json!({ "deal": "${last}" })), cases, step("settle", json!({ "settle": settle }))],
            },
            report,
        ],
    }))
});

/// The input of a step.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Job {
    Begin {},
    Deal(Waves),
    Case(Task),
    Settle {
        waves: Waves,
        finished: Vec<Finished>,
    },
    Report {},
    Cancel {},
    List {},
    Rehearse {
        index: usize,
        since: i64,
    },
    Verdicts {},
}

/// The run that carries out a checked order. `request` describes it for people.
pub(crate) fn submission(
    order: &Order,
    request: Option<&Value>,
    request_hash: Option<u128>,
) -> Submission {
    let mut request = request.cloned().unwrap_or_default();
    let shorten = |plan: &mut Value| {
        if plan.is_object() {
            *plan = json!({ "name": plan["name"] });
        }
    };
    request.get_mut("plan").into_iter().for_each(shorten);
    let scorers = request.get_mut("scorers").and_then(Value::as_array_mut);
    scorers.into_iter().flatten().for_each(shorten);
    let input = json!({ "request": request, "order": order });
    crate::jobs::job::submission(&PLAN, LABEL, &input, request_hash)
}

/// The run that carries out a rehearsal, which is an order whose cases are open runs. `request` describes it for
/// people.
pub(crate) fn rehearsal(
    order: &Order,
    request: Option<&Value>,
    request_hash: Option<u128>,
) -> Submission {
    let input = json!({ "request": request, "order": order });
    crate::jobs::job::submission(&rehearsal::PLAN, LABEL, &input, request_hash)
}

/// Carries out an attempt of a step of the evaluation `id`.
pub(crate) async fn call(
    services: &Services,
    (id, accepted): (RunId, Option<&Accepted>),
    start: &StartStep,
) -> Result<Json, ToolError> {
    let accepted = accepted.ok_or_else(|| ToolError::permanent("the run is no evaluation"))?;
    let input = services.payloads.whole(&start.input).await.map_err(again)?;
    let job = serde_json::from_str(input.as_str())
        .map_err(|error| ToolError::invalid_input(error.to_string()))?;
    let runs = services.runs();
    let runs = runs.ok_or_else(|| ToolError::transient("the node is still starting"))?;
    let order = services.evaluations.of(services, id, accepted).await;
    let order = order.map_err(again)?;
    Ok(Json::from_value(&match job {
        Job::Begin {} => json!({ "cases": order.cases.len() }),
        Job::Deal(mut waves) => {
            let tasks = waves.deal(&order);
            json!({ "tasks": tasks, "waves": waves })
        }
        Job::Case(task) => json!(Box::pin(case::run(services, &*runs, (id, &order), task)).await?),
        Job::Settle {
            mut waves,
            finished,
        } => {
            waves.settle(&order, &finished);
            json!(waves)
        }
        Job::Report {} => {
            let finished = finished_tasks::<Finished>(services, id)
                .await
                .map_err(again)?;
            json!(Report::of(&order, &finished))
        }
        Job::List {} => {
            json!({ "cases": Vec::from_iter(0..order.cases.len()), "since": services.clock.now().0 })
        }
        Job::Rehearse { index, since } => {
            let source = order.cases.get(index);
            let work = rehearsal::RunRehearsal {
                services,
                runs: &*runs,
                evaluation: id,
                order: &order,
                source: *source.ok_or_else(|| ToolError::invalid_input("there is no such case"))?,
                since: Timestamp(since),
            };
            json!(Box::pin(work.judge()).await?)
        }
        Job::Verdicts {} => {
            json!(Verdicts::of(
                finished_tasks::<Rehearsed>(services, id)
                    .await
                    .map_err(again)?
            ))
        }
        Job::Cancel {} => {
            let mut count = cancel_runs(services, &*runs, id).await?;
            if services.lease.is_some() {
                tokio::time::sleep(limits::EVALUATION_SETTLING).await;
                count = count.max(cancel_runs(services, &*runs, id).await?);
            }
            json!({ "cancelled": count })
        }
    }))
}

/// Wraps an error as transient, so that the step is retried.
fn again(error: impl std::fmt::Display) -> ToolError {
    ToolError::transient(error.to_string())
}

/// The results of an evaluation's finished tasks. They are read from its journal, the only place that has the results
/// of all waves.
pub(crate) async fn finished_tasks<T: DeserializeOwned>(
    services: &Services,
    id: RunId,
) -> Result<Vec<T>, ReadError> {
    let Some(image) = services.store.load(id).await? else {
        return Ok(Vec::new());
    };
    let mut finished = Vec::new();
    for record in codec::decode(&image.events)? {
        // A wave's list of results only repeats the outputs of its cases.
        if let Event::StepCompleted { output, .. } = &record.event
            && output.reference().is_none_or(|payload| payload.items == 0)
        {
            let output = services.payloads.whole(output).await?;
            finished.extend(serde_json::from_str::<T>(output.as_str()).ok());
        }
    }
    Ok(finished)
}

/// Cancels the unfinished replays and scorers of an evaluation, and counts them.
async fn cancel_runs(services: &Services, runs: &dyn Runs, id: RunId) -> Result<usize, ToolError> {
    let filter = Filter {
        statuses: Vec::from_iter(RunStatus::ALL.into_iter().filter(|it| !it.is_ended())),
        labels: vec![(EVALUATION_LABEL.to_owned(), id.to_string())],
        lineage: Lineage::Any,
        ..Filter::default()
    };
    let list = |page| services.store.list(filter.clone(), page);
    let (mut pages, mut count) = (pages(None, limits::BULK_PAGE, list), 0);
    while let Some(listed) = pages.try_next().await.map_err(again)? {
        count += listed.runs.len();
        let cancelled = stream::iter(listed.runs).map(|(run, _)| async move {
            match runs.cancel(run).await {
                Err(error) if !error.is_gone => Err(again(error)),
                Err(_) | Ok(()) => Ok(()),
            }
        });
        let cancelled = cancelled.buffered(limits::BULK_PARALLEL);
        cancelled.try_collect::<()>().await?;
    }
    Ok(count)
}
