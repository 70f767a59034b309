//! `crane hooks`: sends a sample to a hook, and lists the webhooks that were refused.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use crane_api_types::{HookResponse, HookSample, RefusedHook};

use super::failure::Failure;
use super::format::Shape;
use super::remote::attend;
use super::target::Place;
use crate::live::harmless;
use crate::output::{self, Table};

/// Try the hook of a stored plan or a workflow, and list refused webhooks
#[derive(Debug, Subcommand)]
#[command(
    after_help = "A stored plan or a workflow with `hook` receives webhooks at POST /hooks/NAME while `crane serve` \
    runs.\n\nExamples:\n  crane hooks try paid --body event.json\n  \
    crane hooks try push --body push.json --header 'X-GitHub-Event: push'\n  crane hooks refused paid"
)]
pub(super) enum Command {
    /// Send a sample, which the node signs with the hook's secret. It starts a real run, whose id is printed
    Try(Sample),
    /// List the webhooks that were refused, with their reasons, newest first
    Refused(Refused),
}

#[derive(Debug, Args)]
pub(super) struct Sample {
    /// The stored plan or the workflow
    #[arg(value_name = "PLAN")]
    name: String,

    /// The file with the body; - for standard input
    #[arg(long, value_name = "FILE")]
    body: PathBuf,

    /// A header, such as 'X-GitHub-Event: push'; may be repeated [default content-type: application/json]
    #[arg(short = 'H', long, value_name = "NAME: VALUE", value_parser = header)]
    header: Vec<(String, String)>,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Refused {
    /// Only those for this stored plan or workflow
    #[arg(value_name = "PLAN")]
    name: Option<String>,

    /// How many at most, up to 100
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u8).range(1..=100))]
    limit: u8,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// Executes one of the commands.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Try(sample) => attend(send(sample)).await,
        Command::Refused(arguments) => attend(list(arguments)).await,
    }
}

async fn send(arguments: Sample) -> Result<u8, Failure> {
    let sample = HookSample {
        body: Some(read(&arguments.body)?),
        headers: Some(arguments.header.into_iter().collect()),
    };
    let client = arguments.place.running_node()?;
    let response = client.try_hook(&arguments.name, &sample).await?;
    match (arguments.output, response.run_id) {
        (Shape::Json, _) => output::print_json(&response)?,
        (Shape::Text, run) => {
            output::note(outcome(&response));
            if let Some(run) = run {
                output::print(&run.to_string())?;
            }
        }
    }
    Ok(0)
}

fn outcome(response: &HookResponse) -> &'static str {
    if response.duplicate == Some(true) {
        "duplicate: an earlier webhook with the same key has started this run"
    } else if response.ignored == Some(true) {
        "ignored: the hook's `when` is false or the sample is a ping, so no run was started"
    } else if response.challenge.is_some() {
        "challenge: it was answered, and no run was started"
    } else {
        "accepted: a run was started"
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    let mut text = String::new();
    let read = match path == Path::new("-") {
        true => io::stdin().read_to_string(&mut text).map(|_| text),
        false => std::fs::read_to_string(path),
    };
    read.map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))
}

fn header(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once(':');
    let (name, value) = parts.ok_or("use NAME: VALUE, such as 'X-GitHub-Event: push'")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

async fn list(arguments: Refused) -> Result<u8, Failure> {
    let client = arguments.place.running_node()?;
    let refused = client.refused_hooks(arguments.name.as_deref(), arguments.limit.into());
    let refused = refused.await?;
    match arguments.output {
        Shape::Json => output::print_json(&refused)?,
        Shape::Text if refused.is_empty() => output::note("no refused webhooks found"),
        Shape::Text => output::print(&table(&refused))?,
    }
    Ok(0)
}

fn table(refused: &[RefusedHook]) -> String {
    let mut table = Table::new(["TIME", "HOOK", "REASON", "DETAIL"]);
    for one in refused {
        table.row([
            format!("{:.19}Z", one.at.to_string()),
            harmless(&one.hook),
            harmless(&one.reason),
            harmless(&one.detail),
        ]);
    }
    table.render()
}
