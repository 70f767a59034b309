//! `crane runs list`: its arguments, and how a page of runs is printed.

use clap::Args;
use crane_core::event::WaitKind;
use crane_core::{RunId, RunStatus, Timestamp};
use serde_json::value::RawValue;

use super::show::{self, Row};
use super::{Reference, local, print_lines, remote, status, time};
use crate::cli::failure::Failure;
use crate::cli::format::Format;
use crate::cli::remote::{Found, Place};
use crate::cli::request;
use crate::output;

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only runs with this status; may be repeated, or separated by commas
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = status)]
    pub(super) status: Vec<RunStatus>,

    /// Only runs with this label; if repeated, runs that have all of them
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    pub(super) labels: Vec<(String, String)>,

    /// Only runs that use this tool
    #[arg(long, value_name = "NAME")]
    pub(super) tool: Option<String>,

    /// Only runs with this string in their prompt, goal, plan name, error or labels, or in the origin of an
    /// unfinished http call; //HOST:PORT/ selects exactly one host
    #[arg(long, value_name = "STRING")]
    pub(super) text: Option<String>,

    /// Only runs that are paused
    #[arg(long)]
    pub(super) paused: bool,

    /// Only runs with a call whose outcome is unknown
    #[arg(long)]
    pub(super) unknown_outcomes: bool,

    /// Only runs that wait for this, such as breaker, no_worker or approval; may be repeated, or separated by commas
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    pub(super) waiting_for: Vec<WaitKind>,

    /// Only the child runs of this run, which are left out otherwise
    #[arg(long, value_name = "ID")]
    pub(super) parent: Option<Reference>,

    /// Show at most this many runs, up to 100
    #[arg(long, value_name = "N", default_value_t = 20,
        value_parser = clap::value_parser!(u16).range(1..=100))]
    pub(super) limit: u16,

    /// Skip this many runs at the top
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) offset: usize,

    /// Only runs that follow this one in the list: the last one of the page before
    #[arg(long, value_name = "ID")]
    pub(super) before: Option<RunId>,

    /// Only runs accepted at this time or later, such as 2026-01-31T08:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(super) since: Option<Timestamp>,

    /// Only runs accepted before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(super) until: Option<Timestamp>,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    pub(super) output: Format,

    #[command(flatten)]
    pub(super) place: Place,
}

/// A page of runs, for people and for programs.
#[derive(Debug)]
pub(super) struct Listing {
    /// Number of runs on all pages.
    pub(super) total: usize,
    /// The page as a table; a server sends it only where it is printed.
    pub(super) rows: Vec<Row>,
    /// The page as JSON; as the table.
    pub(super) json: Vec<Box<RawValue>>,
    /// Where a search continues that has not read all runs.
    pub(super) next: Option<RunId>,
    /// A line for people below the table.
    pub(super) note: Option<String>,
}

impl Listing {
    /// What is printed in place of a table without rows.
    fn why_empty(&self) -> &'static str {
        match (self.next, self.total) {
            (Some(_), _) => {
                "the search has stopped at its limit before it found a run for this page"
            }
            (None, 0) => "no runs found",
            (None, _) => "no more runs",
        }
    }
}

pub(super) async fn run(arguments: List) -> Result<u8, Failure> {
    let listed = match arguments.place.clone().find()? {
        Found::Data(data) => {
            let listed = local::list(&arguments, &data).await?;
            if listed.total == 0 && listed.next.is_none() {
                data.note_no_node();
            }
            listed
        }
        Found::Server(server) => remote::list(&arguments, &server.client).await?,
    };
    match arguments.output {
        Format::Table if listed.rows.is_empty() => output::note(listed.why_empty()),
        Format::Table => {
            output::print(&show::list(&listed.rows))?;
            let (total, shown) = (listed.total, listed.rows.len());
            if shown == usize::from(arguments.limit)
                && listed.next.is_none()
                && arguments.offset + shown < total
                && let Some(last) = listed.rows.last()
            {
                let last = last.id;
                output::note(&format!(
                    "{total} runs in total; next page: --before {last}"
                ));
            }
            if let Some(note) = &listed.note {
                output::note(note);
            }
        }
        Format::Json => output::print_json(&listed.json)?,
        Format::Ids => print_lines(listed.rows.iter().map(|row| row.id.to_string()))?,
    }
    if let Some(next) = listed.next {
        output::note(&format!(
            "not all runs were searched; to continue: --before {next}"
        ));
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopped_search_does_not_claim_that_there_are_no_runs() {
        let why = |total, next| {
            let (rows, json, note) = (Vec::new(), Vec::new(), None);
            Listing {
                total,
                rows,
                json,
                next,
                note,
            }
            .why_empty()
        };
        assert_eq!(why(0, None), "no runs found");
        assert_eq!(why(3, None), "no more runs");
        for total in [0, 3] {
            assert!(why(total, Some(RunId::from_bytes([7; 16]))).contains("stopped at its limit"));
        }
    }
}
