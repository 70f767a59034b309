//! The step that evaluates one case, which is a recorded run. It starts the replay and then each scorer (a plan that
//! scores a run), and gives each the part of the case's budget that is left. The *order* is the evaluation's settings,
//! and a `Task` names the case and its budget. A *baseline* is a second replay without the change, for comparison.

use crane_core::budget::BudgetKind;
use crane_core::cause::ErrorCause;
use crane_core::evaluation::{Case, Finished, Order, Scores, Side, Task, add_scores};
use crane_core::event::FailureReason;
use crane_core::money::Usd;
use crane_core::replay::{Options, Record};
use crane_core::tool::ToolError;
use crane_core::{Event, RunId, RunStatus, limits};
use crane_store::codec;
use tokio::time::Instant;

use super::{again, scorer};
use crate::jobs::services::Services;
use crate::mail::runs::{Runs, Standing};
use crate::mail::submit::{Derived, Request, SubmitError};
use crate::workers::catalog;

/// Why the work on a case stops early.
enum Stop {
    /// The task's budget is used up.
    Starved,
    /// The case cannot be evaluated, for this reason.
    Problem(String),
    /// The attempt of the step fails.
    Error(ToolError),
}

impl From<ToolError> for Stop {
    fn from(error: ToolError) -> Self {
        Self::Error(error)
    }
}

/// Evaluates the case of one task, and reuses the runs that an earlier attempt started for it.
pub(super) async fn run(
    services: &Services,
    runs: &dyn Runs,
    (evaluation, order): (RunId, &Order),
    task: Task,
) -> Result<Finished, ToolError> {
    let source = order.cases.get(task.index);
    let source = *source.ok_or_else(|| ToolError::invalid_input("there is no such case"))?;
    let mut work = CaseWork {
        services,
        runs,
        evaluation,
        order,
        task,
        finished: Finished {
            index: task.index,
            ..Finished::default()
        },
    };
    let judged = Box::pin(work.judge(source)).await;
    let mut finished = work.finished;
    match judged {
        Ok(()) => {}
        Err(Stop::Starved) => finished.case = None,
        Err(Stop::Problem(problem)) => {
            let left_out = Case::left_out(source, &problem);
            finished.problem.clone_from(&left_out.reason);
            let case = finished.case.get_or_insert(left_out);
            case.reason.clone_from(&finished.problem);
        }
        Err(Stop::Error(error)) => return Err(error),
    }
    Ok(finished)
}

struct CaseWork<'a> {
    services: &'a Services,
    runs: &'a dyn Runs,
    evaluation: RunId,
    order: &'a Order,
    task: Task,
    finished: Finished,
}

/// One of the runs of a case.
#[derive(Clone, Copy)]
enum Part {
    Replay(RunId),
    Baseline(RunId),
    /// The run of a scorer, given by the scorer's number and the run that it scores.
    Scorer(usize, RunId),
}

impl Part {
    fn id(self, evaluation: RunId, is_repeat: bool) -> RunId {
        let id = |key: String| {
            RunId::from_key(
                "crane.evaluation",
                &format!("{evaluation}/{is_repeat}/{key}"),
            )
        };
        match self {
            Self::Replay(source) => id(format!("replay/{source}")),
            Self::Baseline(source) => id(format!("baseline/{source}")),
            Self::Scorer(number, run) => id(format!("scorer/{number}/{run}")).as_scorer(),
        }
    }

    fn name(self) -> String {
        match self {
            Self::Replay(_) => "the replay".to_owned(),
            Self::Baseline(_) => "the baseline".to_owned(),
            Self::Scorer(number, _) => format!("scorers[{number}]"),
        }
    }
}

/// Whether the run called a model that has no configured price, or was refused a call for that reason.
fn lacks_price(record: &Record) -> bool {
    let of_calls = record.calls.iter().map(|call| &call.error);
    let mut errors = of_calls.chain([&record.error]).flatten();
    (record.spent_usd.is_none() && record.turns > 0)
        || errors.any(|error| ErrorCause::inherited_by(error) == Some(ErrorCause::NoPrice))
}

impl CaseWork<'_> {
    async fn judge(&mut self, id: RunId) -> Result<(), Stop> {
        let source = self.record(id, "the source").await?;
        let replay = self.replay(Part::Replay(id), id).await?;
        let uses = |record: &Record, name: &str| {
            let mut models = record.calls.iter().filter_map(|call| call.model.as_deref());
            models.any(|model| model == name || crane_core::model::entry_of(model) == name)
        };
        let swaps = self.order.models.iter();
        let swapped = swaps.filter(|(old, new)| {
            // A new plan may use a model that the source has not.
            uses(&source, old) || (uses(&replay, new) && !uses(&source, new))
        });
        self.finished.swapped = swapped.map(|(old, _)| old.clone()).collect();
        let mut case = Case::of(&source, &replay);
        self.finished.case = Some(case.clone());
        case.before.scores = self.scores(&source, &mut case.reason).await?;
        case.after.scores = self.scores(&replay, &mut case.reason).await?;
        if self.order.baseline {
            let baseline = self.replay(Part::Baseline(id), id).await?;
            case.baseline = Some(Side {
                scores: self.scores(&baseline, &mut case.reason).await?,
                ..Side::of(&baseline)
            });
        }
        self.finished.case = Some(case);
        Ok(())
    }

    async fn replay(&mut self, part: Part, source: RunId) -> Result<Record, Stop> {
        let (order, evaluation) = (self.order, Some(self.evaluation));
        let is_baseline = matches!(part, Part::Baseline(_));
        let request = |usd| Request {
            worker_group: order.worker_group.as_deref().map(Into::into),
            derived: Some(Box::new(Derived::Replay {
                source,
                plan: order.plan.clone().filter(|_| !is_baseline),
                options: Options {
                    models: match is_baseline {
                        true => Default::default(),
                        false => order.models.clone(),
                    },
                    ask_again: is_baseline,
                    on_miss: order.on_miss,
                    usd,
                    evaluation,
                },
            })),
            ..Request::default()
        };
        Box::pin(self.part(part, request)).await
    }

    /// Runs all scorers on a run if it has completed; any other run gets no scores. A scorer that fails is named in
    /// `reason`, unless `reason` is already set.
    async fn scores(&mut self, run: &Record, reason: &mut Option<String>) -> Result<Scores, Stop> {
        let mut scores = Scores::new();
        if run.status != RunStatus::Completed {
            return Ok(scores);
        }
        let (services, evaluation) = (self.services, self.evaluation);
        for (number, plan) in self.order.scorers.iter().enumerate() {
            let part = Part::Scorer(number, run.run_id);
            // If the store fails here, the submission below reports it.
            drop(catalog::learn_for(services, plan).await);
            let request = |usd| scorer::request(services, (evaluation, plan), run, usd);
            let ended = Box::pin(self.part(part, request)).await?;
            let name = part.name();
            self.finished.has_unpriced_scorer |= !Side::of(&ended).has_known_cost();
            match ended.result {
                Some(result) => add_scores(&mut scores, &result.to_value())
                    .map_err(|problem| Stop::Problem(format!("{name} {problem}")))?,
                None => {
                    self.finished.has_failed_scorer = true;
                    reason.get_or_insert(format!("{name} failed in run {}", ended.run_id));
                }
            }
        }
        Ok(scores)
    }

    /// Starts one run of the case unless it exists, and returns its record when it has ended. `request` builds the
    /// request from the remaining budget.
    async fn part(
        &mut self,
        part: Part,
        request: impl FnOnce(Option<Usd>) -> Request,
    ) -> Result<Record, Stop> {
        let (name, spent) = (part.name(), self.finished.spent.0);
        let usd = self.task.usd.map(|usd| Usd(usd.0.saturating_sub(spent)));
        let first = part.id(self.evaluation, false);
        // Reuse the run that the case's first task already paid for.
        if self.task.is_repeat && self.exists(first).await? {
            let record = self.record(first, &name).await?;
            if !self.is_starved(part, &record, Usd(0)).await? {
                return Ok(record);
            }
        }
        let id = part.id(self.evaluation, self.task.is_repeat);
        if !self.exists(id).await? {
            match self.runs.ensure(id, request(usd)).await {
                Ok(()) => {}
                Err(error) if error.is_retryable => return Err(again(error).into()),
                Err(error) => return Err(Stop::Problem(format!("{name} was refused: {error}"))),
            }
        }
        self.until_ended(id, part).await?;
        let record = self.record(id, &name).await?;
        self.finished.spent.0 = spent.saturating_add(record.spent_usd.unwrap_or_default().0);
        if usd.is_some() && lacks_price(&record) {
            let message = format!(
                "usd: {name} of a case, run {id}, uses a model without a price; set its price, or leave usd out"
            );
            return Err(ToolError::permanent(message).into());
        }
        match usd {
            Some(usd) if self.is_starved(part, &record, usd).await? => Err(Stop::Starved),
            _ if record.status == RunStatus::Cancelled => {
                Err(Stop::Problem(format!("{name} was cancelled")))
            }
            Some(_) | None => Ok(record),
        }
    }

    async fn exists(&self, id: RunId) -> Result<bool, ToolError> {
        let summary = self.services.store.summary(id).await.map_err(again)?;
        Ok(summary.is_some())
    }

    async fn record(&self, id: RunId, name: &str) -> Result<Record, Stop> {
        match Box::pin(self.services.case_record(id)).await {
            Ok(Some(record)) => Ok(record),
            Ok(None) => Err(Stop::Problem(format!("{name} no longer exists"))),
            Err(error @ SubmitError::Store(crane_store::Error::Unavailable(_))) => {
                Err(again(error).into())
            }
            Err(error) => Err(Stop::Problem(format!("{name} cannot be read: {error}"))),
        }
    }

    async fn until_ended(&self, id: RunId, part: Part) -> Result<(), ToolError> {
        let mut served_at = Instant::now();
        loop {
            match self.runs.standing(id).await {
                Ok(Standing::Ended) => return Ok(()),
                Ok(Standing::Unfinished) => served_at = Instant::now(),
                Ok(Standing::WithoutWorker) => {}
                Err(error) if error.is_gone => return Ok(()),
                Err(error) => return Err(again(error)),
            }
            if served_at.elapsed() >= limits::EVALUATION_WORKER_WAIT {
                let worker = match part {
                    Part::Replay(_) | Part::Baseline(_) => {
                        "a replay worker of the evaluation's group that serves the workflows of this run"
                    }
                    Part::Scorer(..) => {
                        "an ordinary worker for it; a replay worker runs no scorers"
                    }
                };
                return Err(ToolError::permanent(format!(
                    "{} of a case, run {id}, has had no worker for {} s; start {worker}",
                    part.name(),
                    limits::EVALUATION_WORKER_WAIT.as_secs()
                )));
            }
        }
    }

    /// Whether a run that was given `usd` has run out of that, rather than of a budget of its own. It need not have
    /// failed then: an agent may have finished early.
    async fn is_starved(&self, part: Part, record: &Record, usd: Usd) -> Result<bool, ToolError> {
        let image = self.services.store.load(record.run_id).await;
        let Some(image) = image.map_err(again)? else {
            return Ok(false);
        };
        let events = codec::decode(&image.events).map_err(again)?;
        let is_money = events.iter().filter_map(|record| match record.event {
            Event::BudgetExhausted {
                kind, levels_up, ..
            } => Some(kind == BudgetKind::Usd && levels_up.is_none()),
            _ => None,
        });
        // Without such an event, it was a child that ran out.
        let has_run_out = is_money.reduce(|one, other| one || other);
        if !has_run_out.unwrap_or(record.reason == Some(FailureReason::Budget)) {
            return Ok(false);
        }
        let plan = match part {
            // The plan of its run has `usd` in place of its own budget.
            Part::Scorer(number, _) => self.services.check_plan(&self.order.scorers[number]).ok(),
            Part::Replay(_) | Part::Baseline(_) => {
                let run = self.services.fold_records(record.run_id, &events);
                run.map_err(again)?.plan
            }
        };
        Ok(plan.is_some_and(|plan| scorer::is_tighter(self.services, &plan, usd)))
    }
}
