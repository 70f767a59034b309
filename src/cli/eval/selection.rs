//! The options that select the runs of an evaluation or an export.

use clap::{Arg, Args};
use crane_api_types::EvaluationRequest;
use crane_client::Client;
use serde_json::json;

use crate::cli::failure::Failure;
use crate::cli::runs::{Filters, Reference};

#[derive(Debug, Args)]
#[command(next_help_heading = "Selection")]
#[command(mut_args(renamed))]
pub(super) struct Selection {
    /// Only so many of the newest runs that match; without --status, completed runs do
    #[arg(long, value_name = "N")]
    last: Option<usize>,

    /// This run, by its id, its first characters or `last`; may be repeated
    #[arg(long = "run", value_name = "ID", conflicts_with_all = ["last", Filters::GROUP])]
    runs: Vec<Reference>,

    #[command(flatten)]
    filters: Filters,
}

/// `--score` and `--plan` mean something else here than in `crane runs`.
fn renamed(argument: Arg) -> Arg {
    match argument.get_id().as_str() {
        "score" => argument.long("scored"),
        "plan" => argument.long("of-plan"),
        _ => argument,
    }
}

impl Selection {
    /// Whether none of its options was given.
    pub(super) fn is_empty(&self) -> bool {
        self.last.is_none() && self.runs.is_empty() && self.filters == Filters::default()
    }

    /// Fails if it is empty: all runs are rarely meant, and replaying them costs money.
    pub(super) fn require(&self) -> Result<(), Failure> {
        match self.is_empty() {
            true => Err(Failure::usage(
                "no runs are selected; add --last N, --run ID, or a filter such as --label NAME=VALUE",
            )),
            false => Ok(()),
        }
    }

    /// `request` with this selection.
    pub(super) async fn add_to(
        &self,
        mut request: EvaluationRequest,
        client: &Client,
    ) -> Result<EvaluationRequest, Failure> {
        let selection = self.filters.query(client).await?.selection;
        request.filter = (self.filters != Filters::default()).then(|| json!(selection));
        request.last = self.last;
        for run in &self.runs {
            request.runs.push(run.find(client).await?);
        }
        Ok(request)
    }
}
