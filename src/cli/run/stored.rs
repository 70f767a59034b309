//! `crane plans run`: `crane run` with the name of a stored plan in place of a file.

use std::path::PathBuf;

use clap::Args;
use crane_core::Limits;
use serde_json::Value;

use super::super::failure::Failure;
use super::super::format::Shape;
use super::super::remote::{Found, Place};
use super::super::supervised::WorkOptions;
use super::super::{request, session};
use super::{Order, detach_needs_a_server, here, remote};

#[derive(Debug, Args)]
pub(in crate::cli) struct RunStored {
    /// The stored plan
    #[arg(value_name = "NAME")]
    name: String,

    /// A value of the run's input; replaces the plan's own. JSON if it parses, else a string.
    /// To pass a number as a string, quote it twice: `--input order='"4711"'`
    #[arg(long = "input", value_name = "NAME=VALUE", value_parser = request::named_value)]
    inputs: Vec<(String, Value)>,

    /// File with the run's input, a YAML or JSON object
    #[arg(long, value_name = "FILE")]
    input_file: Option<PathBuf>,

    /// A label, to find the run later with `crane runs list --label`
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// Show each step inside of loops as well, and not only how far the loops are
    #[arg(short, long)]
    verbose: bool,

    /// Submit the run to a server, print its id and exit
    #[arg(long)]
    detach: bool,

    /// `json` prints the whole run instead of its result
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    work: WorkOptions,

    #[command(flatten)]
    place: Place,
}

impl RunStored {
    /// Executes the command.
    pub(in crate::cli) async fn run(self) -> Result<u8, Failure> {
        let (shape, is_verbose) = (self.output, self.verbose);
        match self.place.clone().find()? {
            Found::Data(_) if self.detach => Err(detach_needs_a_server()),
            Found::Data(data) => {
                session::require_existing(&data)?;
                let order = self.order(&data.find()?.limits)?;
                Box::pin(here(order, &data, &self.work, shape, is_verbose)).await
            }
            Found::Server(server) => {
                self.work.refuse_for(&server.client)?;
                let order = self.order(&request::server_limits())?;
                let started = remote::start(order, &server, self.detach, shape, is_verbose);
                Box::pin(started).await
            }
        }
    }

    fn order(&self, limits: &Limits) -> Result<Order, Failure> {
        Ok(Order {
            prompt: None,
            plan: None,
            plan_name: Some(self.name.clone()),
            input: request::input(self.input_file.as_deref(), &self.inputs, limits)?,
            labels: request::labels(&self.labels)?,
        })
    }
}
