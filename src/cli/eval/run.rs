//! `crane eval run`: starts an evaluation, follows it, and turns its report into an exit code.

pub(super) mod rehearse;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use axum::http::Method;
use clap::Args;
use crane_api_types::EvaluationRequest;
use crane_client::{Client, Error, StatusCode};
use crane_core::money::Usd;
use crane_core::plan::{Finding, check_id};
use crane_core::replay::OnMiss;
use crane_core::{Run, RunId};
use serde_json::Value;

use super::selection::Selection;
use super::show::Findings;
use super::verdicts::Verdicts;
use super::worker::ReplayWorker;
use super::{cases, progress};
use crate::cli::failure::{FAILED, Failure, USAGE};
use crate::cli::format::Shape;
use crate::cli::session::Access;
use crate::cli::supervised::WorkOptions;
use crate::cli::target::{Connection, Place, Target};
use crate::cli::{request, watch};
use crate::config::WorkerConfig;
use crate::live::harmless;
use crate::output;
use crate::plan_file::Document;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane eval run --last 200 --plan new.yaml --score judge.yaml --min helpful=0.9\n  \
    crane eval run --label kind=support --last 200 --model smart=cheap --usd 5\n  \
    crane eval run --scored 'helpful<0.5' --work \"python app.py\"\n  \
    crane eval run --cases cases.jsonl --plan new.yaml --max-diverged 0.05\n\n\
    To try new code on the open runs: crane rehearse -- python app.py\n\n\
    Exit codes: 0 passed, 1 a threshold was missed or an open run would not continue, 2 invalid or incomplete, 130 interrupted (and cancelled)"
)]
pub(crate) struct Arguments {
    /// Plan file that the replays have in place of their own
    #[arg(long = "plan", value_name = "FILE")]
    new_plan: Option<PathBuf>,

    /// Ask the model NEW wherever OLD is named; may be repeated
    #[arg(long = "model", value_name = "OLD=NEW", value_parser = swap)]
    models: Vec<(String, String)>,

    /// Command that serves the new code of workflows, such as "python app.py"; it gets only the replays
    #[arg(long, value_name = "COMMAND", value_parser = WorkerConfig::of_line)]
    work: Option<WorkerConfig>,

    /// Rehearse a deployment with the code of --work, as `crane rehearse` does
    #[arg(long, requires = "work", conflicts_with_all = [
        "new_plan", "models", "scorers", "usd", "min", "max_cost_ratio", "max_diverged", "on_miss", "baseline", "cases",
    ])]
    open: bool,

    /// File with a token for that command, if the token of this one lacks the role work
    #[arg(long, value_name = "FILE", requires = "work")]
    work_token_file: Option<PathBuf>,

    /// Whether a token without that role is an error. Otherwise it is a warning, since the code may have its own token.
    #[arg(skip)]
    needs_work_role: bool,

    /// A scorer: a plan file, or the name of a stored plan or a workflow; may be repeated
    #[arg(long = "score", value_name = "FILE|NAME")]
    scorers: Vec<String>,

    /// Dollars that replays and scorers may spend together
    #[arg(long, value_name = "DOLLARS", value_parser = dollars)]
    usd: Option<Usd>,

    /// The lowest mean of a score that passes; may be repeated
    #[arg(long, value_name = "NAME=MEAN", value_parser = minimum)]
    min: Vec<(String, f64)>,

    /// The highest ratio of the new cost to the old one that passes, such as 1.1
    #[arg(long, value_name = "RATIO", value_parser = number)]
    max_cost_ratio: Option<f64>,

    /// The highest share of cases that may diverge or fail, such as 0.05
    #[arg(long, value_name = "SHARE", value_parser = number)]
    max_diverged: Option<f64>,

    /// At a call that the recorded run has not made, `diverge`, or take the `next` result of that tool [default:
    /// diverge]
    #[arg(long, value_name = "ACTION", value_parser = on_miss)]
    on_miss: Option<OnMiss>,

    /// Also ask the models of the unchanged plan anew, to see how much scores vary by chance
    #[arg(long)]
    baseline: bool,

    /// Replay the cases of this file from `crane eval export` (`-` for standard input); no server or data is used
    #[arg(long, value_name = "FILE", conflicts_with_all = ["server", "directory"])]
    cases: Option<PathBuf>,

    /// `json` prints the report with all cases
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    /// Short for `--output json`
    #[arg(long, conflicts_with = "output")]
    json: bool,

    #[command(flatten)]
    place: Place,

    #[command(flatten)]
    selection: Selection,
}

fn number(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number: &f64| number.is_finite());
    number.ok_or_else(|| "use a number such as 0.9".to_owned())
}

fn dollars(text: &str) -> Result<Usd, String> {
    let amount = number(text).ok().and_then(Usd::from_dollars);
    amount.ok_or_else(|| "use a number of dollars such as 0.50".to_owned())
}

fn swap(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((old, new)) if !old.is_empty() && !new.is_empty() => Ok((old.into(), new.into())),
        Some(_) | None => Err("use OLD=NEW, such as smart=cheap".to_owned()),
    }
}

fn minimum(text: &str) -> Result<(String, f64), String> {
    match text.rsplit_once('=') {
        Some((name, mean)) if !name.is_empty() => Ok((name.to_owned(), number(mean)?)),
        Some(_) | None => Err("use NAME=MEAN, such as helpful=0.9".to_owned()),
    }
}

fn on_miss(text: &str) -> Result<OnMiss, String> {
    serde_json::from_value(text.into()).map_err(|_| "use diverge or next".to_owned())
}

/// Collects a repeated option's values by name. A name that is given twice is an error, since neither value may be
/// ignored.
fn by_name<T: Clone>(option: &str, pairs: &[(String, T)]) -> Result<BTreeMap<String, T>, Failure> {
    let mut values = BTreeMap::new();
    for (name, value) in pairs {
        if values.insert(name.clone(), value.clone()).is_some() {
            return Err(Failure::usage(format!("{option} names {name:?} twice")));
        }
    }
    Ok(values)
}

/// A request without its selection, and the files of its plans by their fields.
struct Prepared {
    request: EvaluationRequest,
    files: BTreeMap<String, Document>,
}

impl Prepared {
    /// The failure of the command when the request is refused. An error in a plan gets its line.
    fn refused(&self, error: Error) -> Failure {
        let line = |found: &Finding| {
            let (field, rest) = found.path.split_once('.').unwrap_or((&found.path, ""));
            let Some(document) = self.files.get(field) else {
                return found.to_string();
            };
            let (path, message) = (rest.to_owned(), found.message.clone());
            let located = document.locate(&[Finding { path, message }]);
            Vec::from_iter(located.iter().map(|it| it.line_of(&document.file))).join("\n")
        };
        match error {
            Error::Refused(refusal) if !refusal.findings.is_empty() => {
                Failure::Usage(request::errors(refusal.findings.iter().map(line)))
            }
            error => error.into(),
        }
    }
}

impl Arguments {
    pub(super) async fn run(&self) -> Result<u8, Failure> {
        // The exit code 1 means that the evaluation has not passed, and nothing else.
        match Box::pin(self.carry_out()).await {
            Err(Failure::Failed(message)) => Err(Failure::Usage(message)),
            outcome => outcome,
        }
    }

    async fn carry_out(&self) -> Result<u8, Failure> {
        let (target, access) = match self.cases {
            Some(_) => (
                self.place.local(&WorkOptions::default(), false)?,
                Access::Isolated,
            ),
            None => {
                if !self.open {
                    self.selection.require()?;
                }
                (self.place.find()?, Access::Execute)
            }
        };
        let (prepared, unfinished) = (self.prepare(&target)?, Cell::new(None));
        let evaluated = target.open(access, async |connection| {
            Box::pin(self.evaluate((&target, connection), &prepared, &unfinished)).await
        });
        let evaluated = evaluated.await;
        if let (Err(Failure::Interrupted), Some(id), None) =
            (&evaluated, unfinished.get(), &self.cases)
        {
            let cancelled = target.open(access, async |connection| {
                Box::pin(cancel(&connection.client, id)).await
            });
            cancelled.await?;
        }
        evaluated
    }

    /// Prints the report of a rehearsal, and returns the exit code.
    fn show_verdicts(&self, verdicts: &Verdicts) -> Result<u8, Failure> {
        match self.is_json() {
            true => output::print_json(&verdicts.to_json())?,
            false => output::print(&verdicts.to_text())?,
        }
        Ok(if verdicts.report.passed { 0 } else { FAILED })
    }

    /// Prints the report of an evaluation that is not a rehearsal, and returns the exit code.
    fn show_findings(&self, findings: &Findings) -> Result<u8, Failure> {
        match self.is_json() {
            true => output::print_json(&findings.to_json())?,
            false => output::print(&findings.to_text())?,
        }
        let report = &findings.report;
        for warning in &report.warnings {
            output::note(&format!("warning: {}", harmless(warning)));
        }
        for error in &report.errors {
            output::note(&format!("error: {}", harmless(error)));
        }
        Ok(match (report.complete, report.passed) {
            (false, _) => USAGE,
            (true, false) => FAILED,
            (true, true) => 0,
        })
    }

    /// Tells the user if the token that the replay worker inherits lacks the role `work`. A worker inside a web server
    /// would only log that.
    async fn check_work_role(&self, client: &Client) -> Result<(), Failure> {
        // This route needs the role, and changes nothing.
        if self.work.is_some()
            && self.work_token_file.is_none()
            && let Ok((status, ..)) = client.relay(Method::GET, "/proxy", None, None).await
            && status == StatusCode::FORBIDDEN
        {
            let problem = "the token lacks the role work, without which the new code gets no replays; \
                give it the roles operate and work, or add --work-token-file FILE with a worker's token";
            if self.needs_work_role {
                return Err(Failure::usage(problem));
            }
            output::note(&format!("warning: {problem}"));
        }
        Ok(())
    }

    fn is_json(&self) -> bool {
        self.json || self.output == Shape::Json
    }

    fn prepare(&self, target: &Target) -> Result<Prepared, Failure> {
        let (limits, mut files) = (target.limits()?, BTreeMap::new());
        let mut read = |field: String, path: &Path| {
            let document = request::read_document(path, &limits)?;
            let plan = document.value.clone();
            files.insert(field, document);
            Ok::<_, Failure>(plan)
        };
        let plan = self.new_plan.as_deref();
        let plan = plan.map(|path| read("plan".to_owned(), path)).transpose()?;
        let mut scorers = Vec::new();
        for (number, scorer) in self.scorers.iter().enumerate() {
            let path = Path::new(scorer);
            let is_file = path.is_file() || check_id("name", scorer).is_err();
            scorers.push(match (is_file, &self.cases) {
                (true, _) => read(format!("scorers[{number}]"), path)?,
                (false, None) => Value::from(scorer.as_str()),
                (false, Some(_)) => {
                    return Err(Failure::usage(format!(
                        "--score {scorer}: there is no such file, and with --cases there are no stored plans or workflows"
                    )));
                }
            });
        }
        let request = EvaluationRequest {
            plan,
            scorers,
            models: by_name("--model", &self.models)?,
            usd: self.usd,
            min: by_name("--min", &self.min)?,
            max_cost_ratio: self.max_cost_ratio,
            max_diverged: self.max_diverged,
            on_miss: self.on_miss,
            baseline: self.baseline,
            open: self.open,
            ..EvaluationRequest::default()
        };
        Ok(Prepared { request, files })
    }

    /// Runs the evaluation, and prints its report. `unfinished` holds the evaluation's run id for as long as an
    /// interruption would have to cancel it.
    async fn evaluate(
        &self,
        (target, connection): (&Target, &Connection<'_>),
        prepared: &Prepared,
        unfinished: &Cell<Option<RunId>>,
    ) -> Result<u8, Failure> {
        let (client, mut request) = (&connection.client, prepared.request.clone());
        if let Some((path, local)) = self.cases.as_ref().zip(connection.local) {
            let runs = Box::pin(cases::load(path, local, client)).await?;
            if self.selection.is_empty() {
                request.runs = runs;
            }
        }
        let mut request = self.selection.add_to(request, client).await?;
        Box::pin(self.check_work_role(client)).await?;
        let token_file = self.work_token_file.as_deref();
        let start = |worker| ReplayWorker::start(worker, token_file, (target, connection));
        let mut worker = self.work.as_ref().map(start).transpose()?;
        request.worker_group = worker.as_ref().map(|worker| worker.group.clone());
        let started = client.evaluate(&request, None).await;
        let id = started.map_err(|error| prepared.refused(error))?.run_id;
        unfinished.set(Some(id));
        if self.cases.is_none() {
            output::note(&format!("evaluation {id}"));
        }
        let worker_ended = async {
            match &mut worker {
                Some(worker) => worker.ended().await,
                None => std::future::pending().await,
            }
        };
        let ended = tokio::select! {
            biased;
            run = Box::pin(watch::to_the_end(client, Run::empty(id), None)) => Ok(run?),
            failure = worker_ended => Err(failure),
            never = progress::show(client, id) => match never {},
            never = Box::pin(progress::explain_stall(client, id)), if self.open => match never {},
        };
        let run = match ended {
            Ok(run) => run,
            Err(failure) => return Box::pin(cancel(client, id)).await.and(Err(failure)),
        };
        unfinished.set(None);
        if let Some(worker) = worker {
            worker.stop().await;
        }
        if run.result.is_none() {
            let why = harmless(run.error.as_deref().unwrap_or("it was cancelled"));
            return Err(Failure::failed(format!(
                "the evaluation is incomplete: {why}"
            )));
        }
        match self.open {
            true => {
                self.show_verdicts(&Box::pin(Verdicts::read(client, id, self.is_json())).await?)
            }
            false => {
                self.show_findings(&Box::pin(Findings::read(client, id, self.is_json())).await?)
            }
        }
    }
}

/// Cancels an evaluation, and waits until it has cancelled its replays.
async fn cancel(client: &Client, id: RunId) -> Result<(), Failure> {
    if !client.summary(id).await?.status.is_ended() {
        client.cancel(id).await?;
        watch::to_the_end(client, Run::empty(id), None).await?;
        output::note(&format!("evaluation {id} is cancelled"));
    }
    Ok(())
}
