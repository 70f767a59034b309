//! `crane runs bulk`: counts the runs that match, and with `--expect` changes them.

mod examples;

use clap::Args;
use crane_api_types::{BulkPreview, BulkRequest};
use crane_core::bulk::BulkAction;
use crane_core::event::WaitKind;
use crane_core::{RunId, RunStatus, Seq, Timestamp};
use crane_router::{BulkOrder, ErrorKind, RouteError};
use serde_json::{Value, json};

use crate::api::{bulk_order, bulk_preview};
use crate::cli::door::user;
use crate::cli::failure::{FAILED, Failure};
use crate::cli::format::Shape;
use crate::cli::remote::{Found, Place, Remote, attend};
use crate::cli::supervised::WorkOptions;
use crate::cli::{session, watch};
use crate::live::harmless;
use crate::node::Node;
use crate::output::{self, counted};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// cancel, retry, pause or resume
    #[arg(value_parser = action)]
    action: BulkAction,

    #[command(flatten)]
    filter: Conditions,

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

#[derive(Debug, Args, serde::Serialize)]
#[group(required = true, multiple = true)]
struct Conditions {
    /// Only runs with this status; may be repeated, or separated by commas
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = super::status)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    status: Vec<RunStatus>,

    /// Only runs with this label; if repeated, runs that have all of them
    #[arg(long, value_name = "NAME=VALUE")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    label: Vec<String>,

    /// Only runs accepted at this time or later, such as 2026-01-31T08:00:00Z
    #[arg(long, value_name = "TIME", value_parser = super::time)]
    since: Option<Timestamp>,

    /// Only runs accepted before this time
    #[arg(long, value_name = "TIME", value_parser = super::time)]
    until: Option<Timestamp>,

    /// Only runs with this string in their prompt, goal, plan name, error or labels, or in the origin of an
    /// unfinished http call; //HOST:PORT/ selects exactly one host
    #[arg(long, value_name = "STRING")]
    text: Option<String>,

    /// Only the child runs of this run
    #[arg(long, value_name = "ID")]
    parent: Option<RunId>,

    /// Only runs that use this tool
    #[arg(long, value_name = "NAME")]
    tool: Option<String>,

    /// Only runs that are paused
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    paused: bool,

    /// Only runs with a call whose outcome is unknown
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unknown_outcomes: bool,

    /// Only runs that wait for this, such as breaker, no_worker or approval; may be repeated, or separated by commas
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    waiting_for: Vec<WaitKind>,
}

fn action(text: &str) -> Result<BulkAction, String> {
    serde_json::from_value(json!(text)).map_err(|_| {
        format!(
            "use one of {}",
            BulkAction::ALL.map(BulkAction::as_str).join(", ")
        )
    })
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
    let request = BulkRequest {
        action: arguments.action,
        filter: json!(arguments.filter),
        expect: arguments.expect,
    };
    match arguments.place.clone().find()? {
        Found::Server(server) => {
            arguments.work.refuse_for(&server.client)?;
            attend(Box::pin(arguments.on_server(&request, &server))).await
        }
        Found::Data(data) => {
            session::require_existing(&data)?;
            let work = async |node: &Node| Box::pin(arguments.here(&request, node)).await;
            match request.action {
                BulkAction::Retry if request.expect.is_some() => {
                    session::with_workers(&data, &arguments.work, async |node, _| work(node).await)
                        .await
                }
                BulkAction::Cancel | BulkAction::Resume if request.expect.is_some() => {
                    let code = session::to_save(&data, work).await?;
                    output::note(&format!(
                        "to execute steps and undos that are due: crane run --resume{}",
                        data.option()
                    ));
                    Ok(code)
                }
                _ => session::to_save(&data, work).await,
            }
        }
    }
}

impl Arguments {
    async fn here(&self, request: &BulkRequest, node: &Node) -> Result<u8, Failure> {
        let order = BulkOrder {
            by: user(),
            ..bulk_order(request).map_err(|error| Failure::usage(error.detail.clone()))?
        };
        let refused = |error: RouteError| match error.kind {
            ErrorKind::Invalid => Failure::usage(error.message),
            _ => Failure::failed(error.message),
        };
        let selected = node.router().select(&order).await.map_err(refused)?;
        let Some(expect) = self.expect else {
            let preview = bulk_preview(node.router(), &order, &selected).await;
            let rows = examples::here(self.shown(&preview), node).await;
            return self.print_count(&preview, rows);
        };
        let id = node
            .router()
            .bulk(order, expect, None)
            .await
            .map_err(refused)?
            .id;
        let run = node
            .runtime()
            .ended(id)
            .await?
            .ok_or_else(|| watch::not_found(id))?;
        // This process executes the retried runs, until they end or wait.
        for (id, seen) in selected
            .into_iter()
            .filter(|_| self.action == BulkAction::Retry)
        {
            while node
                .runtime()
                .summary(id)
                .await?
                .is_some_and(|run| run.seq > seen && run.status == RunStatus::Running)
            {
                tokio::time::sleep(crane_core::limits::LAZY_DELAY).await;
            }
        }
        self.print_results(&watch::with_values(node, run).await?)
    }

    async fn on_server(&self, request: &BulkRequest, server: &Remote) -> Result<u8, Failure> {
        if self.expect.is_none() {
            let preview = server.client.preview_bulk(request).await?;
            let rows = examples::on_server(self.shown(&preview), &server.client).await;
            return self.print_count(&preview, rows);
        }
        let id = server.client.bulk(request, None).await?.run_id;
        output::note(&format!(
            "run {id} applies the action; to stop it: crane runs cancel {id}{}",
            server.option
        ));
        self.print_results(&watch::remote_to_the_end(&server.client, id, Seq(0), None).await?)
    }

    /// The runs whose details are printed.
    fn shown<'a>(&self, preview: &'a BulkPreview) -> &'a [RunId] {
        match self.output {
            Shape::Text if self.preview => &preview.examples,
            Shape::Text | Shape::Json => &[],
        }
    }

    fn print_count(&self, preview: &BulkPreview, rows: Vec<examples::Row>) -> Result<u8, Failure> {
        let (action, count) = (self.action.as_str(), preview.count);
        let matches = format!("the filter matches {}", counted(count, "run"));
        match self.output {
            _ if !self.preview => {
                return Err(Failure::usage(format!(
                    "{matches}, and nothing was done; to {action} them, add --expect {count}"
                )));
            }
            Shape::Json => output::print_json(preview)?,
            Shape::Text => {
                let lines = [
                    Some(matches),
                    wait_counts(preview),
                    examples::table(rows, count),
                ];
                super::print_lines(lines.into_iter().flatten())?;
            }
        }
        Ok(0)
    }

    fn print_results(&self, run: &crane_core::Run) -> Result<u8, Failure> {
        let Some(report) = run.result.as_ref().map(crane_core::Json::to_value) else {
            return super::print_result(run.id, run.status(), None, run.error.as_deref());
        };
        let failure = |result: &Value| {
            Some(format!(
                "{}: {}",
                result["run_id"].as_str()?,
                watch::with_flags(&harmless(result["error"].as_str()?))
            ))
        };
        let failures = report["results"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(failure);
        let counts = format!(
            "{}: {} succeeded, {} failed",
            self.action.as_str(),
            report["succeeded"],
            report["failed"]
        );
        match self.output {
            Shape::Json => output::print_json(&report)?,
            Shape::Text => super::print_lines(failures.chain([counts]))?,
        }
        Ok(if report["failed"] == 0 { 0 } else { FAILED })
    }
}
