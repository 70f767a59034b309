//! Checks the request for an evaluation (its *order*), and reports an evaluation's progress, on the node that receives
//! the request.

use crane_core::evaluation::{Finished, Order};
use crane_core::plan::{Finding, with_plans};
use crane_core::replay::rehearsal::Rehearsed;
use crane_core::{RunId, RunStatus, StepIndex};
use serde_json::Value;

use super::{ReadError, Runtime};
use crate::jobs::evaluation::{StoredInput, finished_tasks};
use crate::support::error::finding;
use crate::triggers::submit::Checker;
use crate::workers::catalog;

/// How far an evaluation is.
#[derive(Clone, Debug)]
pub struct EvaluationProgress {
    /// The status of its run.
    pub status: RunStatus,
    /// The cases that are judged.
    pub done: usize,
    /// All its cases.
    pub total: usize,
    /// What was asked for.
    pub request: Value,
    /// Its report without the cases, once it has completed.
    pub summary: Option<Value>,
}

impl Runtime {
    /// Puts the stored plans that an order names into it, so that all cases get the same ones. Returns all that is
    /// wrong with the order.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn complete_order(&self, order: &mut Order) -> Result<Vec<Finding>, ReadError> {
        let mut findings = order.findings();
        if !findings.is_empty() {
            return Ok(findings);
        }
        for (old, new) in &order.models {
            let path = format!("models.{old:.64}");
            if let Some(message) = self.unknown_model(new) {
                findings.push(finding(&path, message));
            } else if old == new {
                findings.push(finding(&path, "swaps a model for itself; name another one"));
            }
        }
        if let Some(plan) = &mut order.plan {
            let mut wrong = self.complete_plan(plan).await?;
            // A replay calls no tool, so it needs no secrets.
            if wrong.is_empty() {
                catalog::learn_for(&self.services, plan).await?;
                wrong = self.services.check_plan(plan).err().unwrap_or_default();
            }
            findings.extend(wrong.into_iter().map(|found| inside("plan", found)));
        }
        for (number, scorer) in order.scorers.iter_mut().enumerate() {
            let mut checker = Checker::new(&self.services);
            checker.findings = match scorer.as_str() {
                Some(name) => match self.named_plan(name).await?.plan {
                    Ok(plan) => {
                        *scorer = plan;
                        Vec::new()
                    }
                    Err(problem) => vec![finding("plan", problem)],
                },
                None => self.complete_plan(scorer).await?,
            };
            if checker.findings.is_empty() {
                catalog::learn_for(&self.services, scorer).await?;
                checker.plan(scorer, None);
            }
            let field = format!("scorers[{number}]");
            findings.extend(checker.findings.into_iter().map(|it| inside(&field, it)));
        }
        Ok(findings)
    }

    async fn complete_plan(&self, plan: &mut Value) -> Result<Vec<Finding>, ReadError> {
        Ok(match self.used_plans(plan).await? {
            Ok(used) => {
                *plan = with_plans(plan.take(), used);
                Vec::new()
            }
            Err(problem) => vec![finding("plan", problem)],
        })
    }

    /// How far an evaluation is; `None` if there is no such run, or it is no evaluation.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn evaluation(&self, id: RunId) -> Result<Option<EvaluationProgress>, ReadError> {
        let Some(run) = self.services.load(id).await? else {
            return Ok(None);
        };
        let Some(accepted) = run.accepted.as_deref().filter(|_| run.is_evaluation()) else {
            return Ok(None);
        };
        let input = StoredInput::read(&self.services, accepted).await?;
        let done = match input.request["open"] == true {
            true => finished_tasks::<Rehearsed>(&self.services, id).await?.len(),
            false => {
                let finished = finished_tasks::<Finished>(&self.services, id).await?;
                finished.iter().filter(|task| task.case.is_some()).count()
            }
        };
        let mut summary = None;
        if let Some(result) = &run.result {
            let mut report = self.payloads().whole(result).await?.to_value();
            report.as_object_mut().and_then(|it| it.remove("cases"));
            summary = Some(report);
        }
        Ok(Some(EvaluationProgress {
            status: run.status(),
            done,
            total: input.order.cases.len(),
            request: input.request,
            summary,
        }))
    }

    /// Whether a run can be the source of a case: it is no replay, and not one that Crane has started for its own work.
    /// `None` if there is no such run.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn is_case(&self, id: RunId) -> Result<Option<bool>, ReadError> {
        let run = self.services.load(id).await?;
        Ok(run.map(|run| run.traits().is_case))
    }

    /// The child runs that a run waits for.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn open_children(&self, id: RunId) -> Result<Vec<RunId>, ReadError> {
        let Some(run) = self.services.load(id).await? else {
            return Ok(Vec::new());
        };
        let steps = run
            .steps
            .iter()
            .enumerate()
            .filter(|(_, step)| !step.status.is_ended());
        Ok(steps
            .filter_map(|(at, _)| run.child(StepIndex::from_position(at)))
            .collect())
    }
}

/// Rewrites a finding about a plan, so that it points into the request's field that contains the plan.
fn inside(field: &str, found: Finding) -> Finding {
    let path = match found.path.as_str() {
        "plan" | "" => field.to_owned(),
        path => format!("{field}.{}", path.strip_prefix("plan.").unwrap_or(path)),
    };
    Finding { path, ..found }
}
