//! `crane plans`: stores plans under a name, runs, lists, shows and deletes them.

mod show;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use crane_actors::submit::UsedPlans;
use crane_api_types::ErrorType;
use crane_client::{Client, Error};
use crane_core::plan::{self, PlanResolver};
use serde_json::{Map, Value};

use super::failure::Failure;
use super::format::{Format, Shape, print_lines};
use super::request;
use super::run::RunStored;
use super::session::Access;
use super::target::{Place, Target};
use crate::output;

/// Store plans under a name, run, list, show and delete them
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  crane plans put order examples/order.yaml --server http://127.0.0.1:8080\n  \
    crane plans run order --input price=3 --server http://127.0.0.1:8080"
)]
pub(super) enum Command {
    /// Check a plan and store it under a name, in place of the one that has it
    Put(Put),
    /// Execute a stored plan, with a live view, and print its result
    Run(RunStored),
    /// List the stored plans
    List(List),
    /// Show a stored plan
    Show(One),
    /// Delete a stored plan; runs that started with it continue
    Delete(One),
}

#[derive(Debug, Args)]
pub(super) struct Put {
    /// The name: a letter or _, then letters, digits, _ and -, up to 64 characters
    #[arg(value_name = "NAME", value_parser = valid_name)]
    name: String,

    /// Plan file, YAML or JSON (`-` for standard input)
    #[arg(value_name = "PLAN")]
    plan: PathBuf,

    /// How to print what was stored
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct List {
    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct One {
    /// The stored plan
    #[arg(value_name = "NAME")]
    name: String,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// A name that a plan may have.
fn valid_name(text: &str) -> Result<String, String> {
    plan::check_id("name", text).map(|()| text.to_owned())
}

/// Executes one of the commands.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Put(arguments) => put(arguments).await,
        Command::Run(arguments) => Box::pin(arguments.run()).await,
        Command::List(arguments) => list(arguments).await,
        Command::Show(arguments) => show(arguments).await,
        Command::Delete(arguments) => delete(arguments).await,
    }
}

/// The stored plans that a plan uses; none where nothing is stored.
pub(super) async fn used(plan: &Value, target: &Target) -> Result<UsedPlans, Failure> {
    if target.is_empty()? {
        return Ok(Ok(Map::new()));
    }
    let resolved = target.call(Access::Read, async |client| {
        let mut resolver = PlanResolver::new(plan);
        while let Some(name) = resolver.wanted() {
            let stored = match client.plan(name).await {
                Err(error) if error.is(ErrorType::NotFound) => None,
                stored => Some(stored?.plan),
            };
            resolver.add(stored.as_ref());
        }
        Ok(resolver.finish())
    });
    resolved.await
}

async fn put(arguments: Put) -> Result<u8, Failure> {
    let (name, target) = (&arguments.name, arguments.place.find()?);
    let with_hint = |failure| request::with_tool_hint(failure, !target.is_local());
    let document = target.read_plan(&arguments.plan).map_err(with_hint)?;
    let stored = target.open(Access::Create, async |connection| {
        let put = connection.client.put_plan(name, &document.value).await;
        put.map_err(|error| with_hint(request::refused(error, Some(&document))))
    });
    let stored = stored.await?;
    if let Some(schedule) = &stored.schedule {
        super::schedules::warn(schedule);
    }
    match arguments.output {
        Shape::Json => output::print_json(&stored)?,
        Shape::Text => {
            let steps = output::counted(stored.steps, "step");
            output::print(&format!("stored plan {name}, {steps}"))?;
            if let Some(schedule) = &stored.schedule {
                output::print(&super::schedules::describe(schedule, None))?;
            }
        }
    }
    Ok(0)
}

async fn list(arguments: List) -> Result<u8, Failure> {
    let plans = arguments
        .place
        .find()?
        .call(Access::Read, Client::plans)
        .await?;
    match arguments.output {
        Format::Table | Format::Ids if plans.is_empty() => output::note("no plans found"),
        Format::Table => output::print(&show::list(&plans))?,
        Format::Json => output::print_json(&plans)?,
        Format::Ids => print_lines(plans.into_iter().map(|plan| plan.name))?,
    }
    Ok(0)
}

impl One {
    /// Sends a request about the stored plan. If the plan is unknown, the failure keeps the node's message, which
    /// suggests the closest name.
    async fn call<T>(
        &self,
        request: impl AsyncFnOnce(&Client, &str) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let target = self.place.find()?;
        let response = target.open(Access::Read, async |connection| {
            request(&connection.client, &self.name)
                .await
                .map_err(|error| match error {
                    Error::Refused(refusal) if refusal.error_type == ErrorType::NotFound => {
                        Failure::failed(refusal.detail)
                    }
                    error => error.into(),
                })
        });
        response.await
    }
}

async fn show(arguments: One) -> Result<u8, Failure> {
    let stored = arguments.call(Client::plan).await?;
    match arguments.output {
        Shape::Json => output::print_json(&stored)?,
        Shape::Text => output::print(&show::describe(&stored))?,
    }
    Ok(0)
}

async fn delete(arguments: One) -> Result<u8, Failure> {
    let name = &arguments.name;
    let deleted = arguments.call(Client::delete_plan).await?;
    match arguments.output {
        Shape::Json => output::print_json(&deleted)?,
        Shape::Text => output::print(&format!("deleted plan {name}"))?,
    }
    Ok(0)
}
