//! `crane runs list`: its arguments, and how a page of runs is printed.

use clap::Args;
use crane_api_types::RunSummary;
use crane_client::{Page, RunQuery};
use crane_core::event::WaitKind;
use crane_core::{RunId, RunStatus, Timestamp};

use super::reference::Reference;
use super::show;
use crate::cli::failure::Failure;
use crate::cli::format::{Format, print_lines};
use crate::cli::request::{self, status, time};
use crate::cli::session::{Access, LocalNode};
use crate::cli::target::Place;
use crate::output;

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only runs with this status; may be repeated, or separated by commas
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = status)]
    status: Vec<RunStatus>,

    /// Only runs with this label; if repeated, runs that have all of them
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// Only runs that use this tool
    #[arg(long, value_name = "NAME")]
    tool: Option<String>,

    /// Only runs with this string in their prompt, goal, plan name, error or labels, or in the origin of an
    /// unfinished http call; //HOST:PORT/ selects exactly one host
    #[arg(long, value_name = "STRING")]
    text: Option<String>,

    /// Only runs that are paused
    #[arg(long)]
    paused: bool,

    /// Only runs with a call whose outcome is unknown
    #[arg(long)]
    unknown_outcomes: bool,

    /// Only runs that wait for this, such as breaker, no_worker or approval; may be repeated, or separated by commas
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    waiting_for: Vec<WaitKind>,

    /// Only the child runs of this run, which are left out otherwise
    #[arg(long, value_name = "ID")]
    parent: Option<Reference>,

    /// Show at most this many runs, up to 100
    #[arg(long, value_name = "N", default_value_t = 20,
        value_parser = clap::value_parser!(u16).range(1..=100))]
    limit: u16,

    /// Skip this many runs at the top
    #[arg(long, value_name = "N", default_value_t = 0)]
    offset: usize,

    /// Only runs that follow this one in the list: the last one of the page before
    #[arg(long, value_name = "ID")]
    before: Option<RunId>,

    /// Only runs accepted at this time or later, such as 2026-01-31T08:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<Timestamp>,

    /// Only runs accepted before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<Timestamp>,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

pub(super) async fn run(arguments: List) -> Result<u8, Failure> {
    let target = arguments.place.find()?;
    let mut query = RunQuery {
        statuses: arguments.status,
        labels: arguments.labels,
        tool: arguments.tool,
        text: arguments.text,
        paused: arguments.paused,
        unknown_outcomes: arguments.unknown_outcomes,
        waiting_for: arguments.waiting_for,
        limit: usize::from(arguments.limit),
        offset: arguments.offset,
        before: arguments.before,
        since: arguments.since,
        until: arguments.until,
        ..RunQuery::default()
    };
    let read = target.open(Access::Read, async |connection| {
        let (client, unfinished) = (
            &connection.client,
            connection.local.map(LocalNode::unfinished),
        );
        if let Some(parent) = &arguments.parent {
            query.parent = Some(parent.find(client).await?);
        }
        if arguments.output != Format::Json {
            return Ok((client.summaries(&query).await?, Vec::new(), unfinished));
        }
        let Page {
            total,
            runs: json,
            next,
        } = client.runs_json(&query).await?;
        Ok((
            Page {
                total,
                runs: Vec::new(),
                next,
            },
            json,
            unfinished,
        ))
    });
    let (page, json, unfinished) = read.await?;
    if page.total == 0 && page.next.is_none() {
        target.note_no_node();
    }
    match arguments.output {
        Format::Table if page.runs.is_empty() => output::note(why_empty(page.total, page.next)),
        Format::Table => {
            output::print(&show::list(&page.runs))?;
            note_next_page(&page, &query);
            if let Some(count) = unfinished
                && page.runs.iter().any(|run| !run.status.is_ended())
            {
                output::note(&not_executed(count, &target.option()));
            }
        }
        Format::Json => output::print_json(&json)?,
        Format::Ids => print_lines(page.runs.iter().map(|run| run.run_id.to_string()))?,
    }
    if let Some(next) = page.next {
        output::note(&format!(
            "not all runs were searched; to continue: --before {next}"
        ));
    }
    Ok(0)
}

/// What is printed in place of a table without rows. `next` is where a search continues that has not read all runs.
fn why_empty(total: usize, next: Option<RunId>) -> &'static str {
    match (next, total) {
        (Some(_), _) => "the search has stopped at its limit before it found a run for this page",
        (None, 0) => "no runs found",
        (None, _) => "no more runs",
    }
}

fn note_next_page(page: &Page<RunSummary>, query: &RunQuery) {
    let (total, shown) = (page.total, page.runs.len());
    if shown == query.limit
        && page.next.is_none()
        && query.offset + shown < total
        && let Some(last) = page.runs.last().map(|run| run.run_id)
    {
        output::note(&format!(
            "{total} runs in total; next page: --before {last}"
        ));
    }
}

/// Why listed runs make no progress: no process works on the data directory.
fn not_executed(count: usize, option: &str) -> String {
    let (runs, them) = match count {
        1 => ("1 unfinished run is".to_owned(), "it"),
        count => (format!("{count} unfinished runs are"), "them"),
    };
    format!("{runs} not being executed; to continue {them}: crane run --resume{option}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopped_search_does_not_claim_that_there_are_no_runs() {
        assert_eq!(why_empty(0, None), "no runs found");
        assert_eq!(why_empty(3, None), "no more runs");
        for total in [0, 3] {
            assert!(
                why_empty(total, Some(RunId::from_bytes([7; 16]))).contains("stopped at its limit")
            );
        }
    }
}
