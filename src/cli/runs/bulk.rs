//! `crane runs bulk`: counts the runs that match, and with `--expect` changes them.

mod examples;

use clap::Args;
use crane_api_types::{BulkPreview, BulkRequest};
use crane_client::Client;
use crane_core::bulk::BulkAction;
use crane_core::{Json, Run};
use serde_json::{Value, json};

use super::filters::Filters;
use super::read::print_result;
use crate::cli::failure::{FAILED, Failure};
use crate::cli::format::{Shape, print_lines};
use crate::cli::session::Access;
use crate::cli::supervised::WorkOptions;
use crate::cli::target::{Place, Target};
use crate::cli::{request, watch};
use crate::live::harmless;
use crate::output::{self, counted};

#[derive(Debug, Args)]
#[command(mut_group(Filters::GROUP, |group| group.required(true)))]
pub(crate) struct Arguments {
    /// cancel, retry, pause, resume or try-now; for held runs also keep or repeat
    #[arg(value_parser = action)]
    action: BulkAction,

    #[command(flatten)]
    filters: Filters,

    /// How many runs must match, or nothing is done
    #[arg(long, value_name = "N")]
    expect: Option<usize>,

    /// Count the runs that match, show the newest, and change none
    #[arg(long, conflicts_with = "expect")]
    preview: bool,

    /// `json` prints the result for each run
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    work: WorkOptions,

    #[command(flatten)]
    place: Place,
}

fn action(text: &str) -> Result<BulkAction, String> {
    request::one_of(&BulkAction::ALL, BulkAction::as_str, text)
}

/// How many of the selected runs wait for what, if any waits or was not read.
fn wait_counts(preview: &BulkPreview) -> Option<String> {
    let counts = preview.waiting_for.iter();
    let counts = counts.map(|(kind, count)| format!("{count} for {kind}"));
    let unread = preview
        .unread
        .map(|count| format!("unknown for {}", counted(count, "run")));
    let parts: Vec<String> = counts.chain(unread).collect();
    (!parts.is_empty()).then(|| format!("waiting: {}", parts.join(", ")))
}

pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let target = arguments.place.find_for(&arguments.work, false)?;
    if arguments.expect.is_none() {
        return arguments.count(&target).await;
    }
    let code = arguments.print_results(&apply(&arguments, &target).await?)?;
    if target.is_local()
        && matches!(
            arguments.action,
            BulkAction::Cancel | BulkAction::Resume | BulkAction::Keep | BulkAction::Repeat
        )
    {
        output::note(&format!(
            "to execute steps and undos that are due: crane run --resume{}",
            target.option()
        ));
    }
    Ok(code)
}

/// Applies the action, and returns the run that has done that when it has ended.
async fn apply(arguments: &Arguments, target: &Target) -> Result<Run, Failure> {
    let is_retry = arguments.action == BulkAction::Retry;
    let access = if is_retry {
        Access::Execute
    } else {
        Access::Save
    };
    let applied = target.open(access, async |connection| {
        let request = arguments.request(&connection.client).await?;
        let id = connection.client.bulk(&request, None).await?.run_id;
        if connection.local.is_none() {
            let option = &connection.option;
            output::note(&format!(
                "run {id} applies the action; to stop it: crane runs cancel {id}{option}"
            ));
        }
        let run = watch::to_the_end(&connection.client, Run::empty(id), None).await?;
        // This process executes the retried runs, until they end or wait.
        if let Some(local) = connection.local.filter(|_| is_retry) {
            let report = run.result.as_ref().map(Json::to_value).unwrap_or_default();
            let retried = results(&report).filter(|result| result["ok"] == true);
            for id in retried.filter_map(|result| result["run_id"].as_str()?.parse().ok()) {
                local.until_idle(id).await;
            }
        }
        Ok(run)
    });
    applied.await
}

/// The entry of each run in the report of a bulk action.
fn results(report: &Value) -> impl Iterator<Item = &Value> {
    report["results"].as_array().into_iter().flatten()
}

impl Arguments {
    async fn request(&self, client: &Client) -> Result<BulkRequest, Failure> {
        Ok(BulkRequest {
            action: self.action,
            filter: json!(self.filters.query(client).await?.selection),
            expect: self.expect,
        })
    }

    /// Counts the runs that match. Without `--preview` that is an error, since nothing was done.
    async fn count(&self, target: &Target) -> Result<u8, Failure> {
        let counted_runs = target.open(Access::Save, async |connection| {
            let client = &connection.client;
            let preview = client.preview_bulk(&self.request(client).await?).await?;
            let examples = match self.output {
                Shape::Text if self.preview => examples::table(&preview, client).await,
                Shape::Text | Shape::Json => None,
            };
            Ok((preview, examples))
        });
        let (preview, examples) = counted_runs.await?;
        let (action, count) = (self.action.as_str(), preview.count);
        let matches = format!("the filter matches {}", counted(count, "run"));
        match self.output {
            _ if !self.preview => {
                let purpose = match self.action {
                    BulkAction::Keep | BulkAction::Repeat => format!("answer them with {action}"),
                    _ => format!("{action} them"),
                };
                return Err(Failure::usage(format!(
                    "{matches}, and nothing was done; to {purpose}, add --expect {count}"
                )));
            }
            Shape::Json => output::print_json(&preview)?,
            Shape::Text => print_lines(
                [Some(matches), wait_counts(&preview), examples]
                    .into_iter()
                    .flatten(),
            )?,
        }
        Ok(0)
    }

    fn print_results(&self, run: &Run) -> Result<u8, Failure> {
        let Some(report) = run.result.as_ref().map(Json::to_value) else {
            return print_result(run.id, run.status(), None, run.error.as_deref());
        };
        let failure = |result: &Value| {
            Some(format!(
                "{}: {}",
                result["run_id"].as_str()?,
                watch::with_flags(&harmless(result["error"].as_str()?))
            ))
        };
        let failures = results(&report).filter_map(failure);
        let skipped = report["skipped"].as_u64();
        let skipped = skipped.map(|count| format!(", {count} skipped as part of another turn"));
        let counts = format!(
            "{}: {} succeeded, {} failed{}",
            self.action.as_str(),
            report["succeeded"],
            report["failed"],
            skipped.unwrap_or_default()
        );
        match self.output {
            Shape::Json => output::print_json(&report)?,
            Shape::Text => print_lines(failures.chain([counts]))?,
        }
        Ok(if report["failed"] == 0 { 0 } else { FAILED })
    }
}
