//! The options by which `crane runs list` and `crane stats` select runs.

use clap::Args;
use crane_client::{Client, RunQuery};
use crane_core::event::WaitKind;
use crane_core::score::Condition;
use crane_core::{RunStatus, Timestamp};

use super::reference::Reference;
use crate::cli::failure::Failure;
use crate::cli::request::{self, status, time};

#[derive(Debug, Args)]
pub(crate) struct Filters {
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

    /// Only runs with this string in the preview of their input or result
    #[arg(long, value_name = "STRING")]
    content: Option<String>,

    /// Only runs of the plan or workflow with this name
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,

    /// Only runs with a score that meets this, such as 'helpful<0.5', with <, <=, >, >= or =; may be repeated
    #[arg(long, value_name = "CONDITION")]
    score: Vec<Condition>,

    /// Only runs that are paused
    #[arg(long)]
    paused: bool,

    /// Only runs with a call whose outcome is unknown
    #[arg(long)]
    unknown_outcomes: bool,

    /// Only runs with warnings
    #[arg(long)]
    warnings: bool,

    /// Only runs that wait for this, such as breaker, no_worker or approval; may be repeated, or separated by commas
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    waiting_for: Vec<WaitKind>,

    /// Only the child runs of this run, which are left out otherwise
    #[arg(long, value_name = "ID")]
    parent: Option<Reference>,

    /// Only runs accepted at this time or later, such as 2026-01-31T08:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<Timestamp>,

    /// Only runs accepted before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<Timestamp>,
}

impl Filters {
    /// The query with these filters, and without a page.
    pub(crate) async fn query(&self, client: &Client) -> Result<RunQuery, Failure> {
        Ok(RunQuery {
            statuses: self.status.clone(),
            labels: self.labels.clone(),
            tool: self.tool.clone(),
            text: self.text.clone(),
            content: self.content.clone(),
            plan: self.plan.clone(),
            scores: self.score.clone(),
            paused: self.paused,
            unknown_outcomes: self.unknown_outcomes,
            warnings: self.warnings,
            waiting_for: self.waiting_for.clone(),
            parent: match &self.parent {
                Some(parent) => Some(parent.find(client).await?),
                None => None,
            },
            since: self.since,
            until: self.until,
            ..RunQuery::default()
        })
    }
}
