//! The options that select the runs of an evaluation or an export.

use clap::{Arg, Args};
use crane_api_types::EvaluationRequest;
use crane_client::Client;
use serde_json::{Value, json};

use crate::cli::failure::Failure;
use crate::cli::runs::{Conditions, Reference};

#[derive(Debug, Args)]
#[command(next_help_heading = "Selection")]
#[command(mut_args(renamed), mut_group("Conditions", |group| group.required(false)))]
pub(super) struct Selection {
    /// Only so many of the newest runs that match; without --status, completed runs do
    #[arg(long, value_name = "N")]
    last: Option<usize>,

    /// This run, by its id, its first characters or `last`; may be repeated
    #[arg(long = "run", value_name = "ID", conflicts_with_all = ["last", "Conditions"])]
    runs: Vec<Reference>,

    #[command(flatten)]
    conditions: Conditions,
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
        self.last.is_none() && self.runs.is_empty() && self.filter().is_none()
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

    fn filter(&self) -> Option<Value> {
        let mut filter = json!(self.conditions);
        let conditions = filter.as_object_mut()?;
        conditions.retain(|_, value| !value.is_null());
        (!conditions.is_empty()).then_some(filter)
    }

    /// `request` with this selection.
    pub(super) async fn add_to(
        &self,
        mut request: EvaluationRequest,
        client: &Client,
    ) -> Result<EvaluationRequest, Failure> {
        (request.filter, request.last) = (self.filter(), self.last);
        for run in &self.runs {
            request.runs.push(run.find(client).await?);
        }
        Ok(request)
    }
}
