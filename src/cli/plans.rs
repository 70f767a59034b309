//! `crane plans`: stores plans under a name, runs, lists, shows and deletes them.
//!
//! A data directory and a server return the same description of a plan; `show` turns it into text.

mod local;
mod remote;
mod show;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use crane_actors::submit::UsedPlans;
use crane_core::plan;
use serde_json::Value;

use super::failure::Failure;
use super::format::{Format, Shape};
use super::remote::{Found, Place};
use super::run::RunStored;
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

/// The stored plans of a place that a plan uses.
pub(super) async fn used(plan: &Value, place: Place) -> Result<UsedPlans, Failure> {
    match place.find()? {
        Found::Data(data) => local::used(plan, &data).await,
        Found::Server(server) => remote::used(plan, &server.client).await,
    }
}

async fn put(arguments: Put) -> Result<u8, Failure> {
    let (name, file) = (&arguments.name, &arguments.plan);
    let found = arguments.place.find()?;
    let has_server = matches!(found, Found::Server(_));
    let stored = match found {
        Found::Data(data) => local::put(name, file, &data).await,
        Found::Server(server) => remote::put(name, file, &server.client).await,
    };
    let stored = stored.map_err(|failure| super::request::with_tool_hint(failure, has_server))?;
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
    let plans = match arguments.place.find()? {
        Found::Data(data) => local::list(&data).await?,
        Found::Server(server) => remote::list(&server.client).await?,
    };
    match arguments.output {
        Format::Table | Format::Ids if plans.is_empty() => output::note("no plans found"),
        Format::Table => output::print(&show::list(&plans))?,
        Format::Json => output::print_json(&plans)?,
        Format::Ids => {
            let names: Vec<&str> = plans.iter().map(|plan| plan.name.as_str()).collect();
            output::print(&names.join("\n"))?;
        }
    }
    Ok(0)
}

async fn show(arguments: One) -> Result<u8, Failure> {
    let name = &arguments.name;
    let stored = match arguments.place.find()? {
        Found::Data(data) => local::show(name, &data).await?,
        Found::Server(server) => remote::show(name, &server.client).await?,
    };
    match arguments.output {
        Shape::Json => output::print_json(&stored)?,
        Shape::Text => output::print(&show::describe(&stored))?,
    }
    Ok(0)
}

async fn delete(arguments: One) -> Result<u8, Failure> {
    let name = &arguments.name;
    let deleted = match arguments.place.find()? {
        Found::Data(data) => local::delete(name, &data).await?,
        Found::Server(server) => remote::delete(name, &server.client).await?,
    };
    match arguments.output {
        Shape::Json => output::print_json(&deleted)?,
        Shape::Text => output::print(&format!("deleted plan {name}"))?,
    }
    Ok(0)
}
