//! `crane runs`: lists, shows and changes the runs of a data directory or of a server.
//!
//! `local` works on a data directory and `remote` on a server. Both return the same things to print:
//! rows and JSON for lists, JSON for events, a run for the rest.

mod bulk;
mod control;
mod fork;
mod fork_key;
mod last;
mod list;
mod local;
mod messages;
mod reference;
mod remote;
mod retry;
mod send;
mod show;
mod waiting;

use clap::{Args, Subcommand};
use crane_core::{RunId, RunStatus, Timestamp};
use serde_json::Value;
use serde_json::value::RawValue;

use super::failure::{FAILED, Failure};
use super::format::{Format, Shape};
use super::remote::{Found, Place};
use crate::output;
use list::{List, Listing};
use retry::Retry;
use send::{Answer, Approve, Decide, SendSignal, Sending};

pub(super) use local::find;
pub(super) use reference::Reference;

/// List, show and change runs
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  crane runs list --status failed --label team=red\n  \
    crane runs list --waiting-for breaker,no_worker\n  \
    crane runs show last\n  \
    crane runs show 0199d3a0 --step draft\n  \
    crane runs events ID --follow --server http://127.0.0.1:8080\n  \
    crane runs fork last --input price=4 --preview\n  \
    crane runs bulk retry --status failed --expect 41\n  \
    crane runs approve last --comment 'checked the invoice'\n  \
    crane runs signal ID paid --data '{\"cents\": 4200}'\n  \
    CRANE_SERVER=http://127.0.0.1:8080 crane runs list -o ids\n\n\
    ID is the id of a run, its first characters, or `last` for the newest run.\n\
    For `approve`, `reject` and `answer`, `last` is the run that waits for it; if several do, use an id.\n\n\
    Without a server the commands work on --data. There `retry` executes the run in this process.\n\
    `pause`, `resume`, `try-now`, `approve`, `reject`, `answer` and `signal` only save what you ask for;\n\
    `crane run --resume ID` continues the run."
)]
pub(super) enum Command {
    /// List runs, newest first
    List(List),
    /// Show a run and its steps, or the output of a step
    Show(Show),
    /// Show the events of a run
    Events(Events),
    /// Follow a run with the live view of `crane run`, and print its result
    ///
    /// It never asks for an approval or an answer: use `crane runs approve`, `reject` or `answer` for that.
    Watch(Watch),
    /// Show the conversation of an agent or an llm step
    Messages(messages::Arguments),
    /// Cancel an unfinished run
    Cancel(control::Ending),
    /// Pause a run and its children: running calls end, nothing starts, and its time stands still
    Pause(One),
    /// Resume a paused run
    Resume(One),
    /// Start the next attempt of a step now, in place of waiting for its time
    TryNow(control::TryNow),
    /// Repeat the undos that have failed in a failed or cancelled run
    Undo(control::Ending),
    /// Continue a failed or cancelled run; completed steps do not run again
    ///
    /// A call that got no answer may have had its effect. It is repeated with the same idempotency key.
    /// An at_most_once step is not repeated on its own: name it with --assume or --repeat.
    Retry(Retry),
    /// Mark the unknown outcomes of an ended run as checked
    ///
    /// The run leaves the list of `--unknown-outcomes`. Its status and result stay the same.
    /// To correct a mark, repeat the command with another comment. `crane runs show` prints all marks.
    MarkChecked(control::MarkChecked),
    /// Start a new run that takes over what this one has done, with another input or plan
    ///
    /// A step that gets the same input as in the source takes its output without a call.
    /// A call whose outcome is unknown is not repeated on its own: name it with --repeat.
    /// The same command with --repeat starts no second fork, unless it has a new --key.
    Fork(fork::Arguments),
    /// Cancel, retry, pause or resume all runs that match a filter
    Bulk(bulk::Arguments),
    /// Print the result of a completed run
    Result(Outcome),
    /// Approve what a step of a run asks for
    Approve(Approve),
    /// Reject what a step of a run asks for: the step fails
    Reject(Decide),
    /// Answer the question of a step
    Answer(Answer),
    /// Send a signal to a run that waits for it, or will
    Signal(SendSignal),
}

#[derive(Debug, Args)]
pub(super) struct Show {
    #[command(flatten)]
    one: One,

    /// Print the output of this step instead
    #[arg(long, value_name = "ID")]
    step: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct One {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Events {
    #[command(flatten)]
    one: One,

    /// Print new events until the run ends (requires a server)
    #[arg(long)]
    follow: bool,
}

#[derive(Debug, Args)]
pub(super) struct Outcome {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// Has no effect: the result is always JSON
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Watch {
    /// The run
    #[arg(value_name = "ID")]
    id: Reference,

    /// `json` prints the whole run instead of its result
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

fn time(text: &str) -> Result<Timestamp, String> {
    let example = "write the time as 2026-01-31T08:00:00Z";
    text.parse().map_err(|_| example.to_owned())
}

fn status(text: &str) -> Result<RunStatus, String> {
    let known = RunStatus::ALL.into_iter();
    known
        .clone()
        .find(|status| status.as_str() == text)
        .ok_or_else(|| {
            let names: Vec<&str> = known.map(RunStatus::as_str).collect();
            format!("use one of {}", names.join(", "))
        })
}

/// Executes one of the commands.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::List(arguments) => list::run(arguments).await,
        Command::Show(arguments) => match arguments.one.place.clone().find()? {
            Found::Data(data) => local::show(&arguments, &data).await,
            Found::Server(server) => remote::show(&arguments, &server).await,
        },
        Command::Events(arguments) => match arguments.one.place.clone().find()? {
            Found::Data(data) => local::events(&arguments, &data).await,
            Found::Server(server) => remote::events(&arguments, &server.client).await,
        },
        Command::Watch(Watch { id, output, place }) => match place.find()? {
            Found::Data(data) => local::watch(&id, output, &data).await,
            Found::Server(server) => remote::watch(&id, output, &server).await,
        },
        Command::Fork(arguments) => Box::pin(fork::run(arguments)).await,
        Command::Bulk(arguments) => Box::pin(bulk::run(arguments)).await,
        Command::Messages(arguments) => messages::print(arguments).await,
        Command::Cancel(arguments) => Box::pin(arguments.cancel()).await,
        Command::Pause(one) => Box::pin(control::set_paused(one, true)).await,
        Command::Resume(one) => Box::pin(control::set_paused(one, false)).await,
        Command::TryNow(arguments) => Box::pin(arguments.send()).await,
        Command::MarkChecked(arguments) => Box::pin(arguments.send()).await,
        Command::Undo(arguments) => Box::pin(arguments.undo()).await,
        Command::Retry(arguments) => match arguments.place.clone().find()? {
            Found::Data(data) => local::retry(&arguments, &data).await,
            Found::Server(server) => {
                arguments.work.refuse_for(&server.client)?;
                remote::retry(&arguments, &server).await
            }
        },
        Command::Result(Outcome { id, place, .. }) => match place.find()? {
            Found::Data(data) => local::result(&id, &data).await,
            Found::Server(server) => remote::result(&id, &server.client).await,
        },
        Command::Approve(Approve { input, decide }) => {
            send(&decide.sending(true, input), decide.place.find()?).await
        }
        Command::Reject(arguments) => {
            send(&arguments.sending(false, None), arguments.place.find()?).await
        }
        Command::Answer(arguments) => send(&arguments.sending(), arguments.place.find()?).await,
        Command::Signal(arguments) => send(&arguments.sending(), arguments.place.find()?).await,
    }
}

async fn send(sending: &Sending, place: Found) -> Result<u8, Failure> {
    match place {
        Found::Data(data) => local::send(sending, &data).await,
        Found::Server(server) => remote::send(sending, &server.client).await,
    }
}

fn print_lines(lines: impl Iterator<Item = String>) -> Result<(), Failure> {
    let lines: Vec<String> = lines.collect();
    if !lines.is_empty() {
        output::print(&lines.join("\n"))?;
    }
    Ok(())
}

fn print_events(events: &[Box<RawValue>], format: Format) -> Result<(), Failure> {
    match format {
        Format::Table => output::print(&show::events(events)?)?,
        Format::Json => output::print_json(events)?,
        Format::Ids => {
            let ids: Result<Vec<String>, Failure> =
                events.iter().map(|event| show::seq(event.get())).collect();
            print_lines(ids?.into_iter())?;
        }
    }
    Ok(())
}

fn print_result(
    id: RunId,
    status: RunStatus,
    result: Option<Value>,
    error: Option<&str>,
) -> Result<u8, Failure> {
    if let Some(result) = result {
        output::print_json(&result)?;
        return Ok(0);
    }
    let status = status.as_str();
    let why = error.map(|error| format!(": {error}")).unwrap_or_default();
    output::note(&format!(
        "error: run {id} has no result, its status is {status}{why}"
    ));
    Ok(FAILED)
}

fn require_cancellable(id: RunId, status: RunStatus) -> Result<(), Failure> {
    if status.is_ended() {
        let status = status.as_str();
        return Err(Failure::failed(format!(
            "run {id} is {status}; there is nothing to cancel"
        )));
    }
    Ok(())
}

/// Refuses to retry a run that has not failed. `resume` has the options that lead back to the data
/// directory, where an unfinished run stands still; on a server it is `None`, the run continues there.
/// `fork` is the command that repeats the calls with an unknown outcome, if the run has any.
fn require_retryable(
    id: RunId,
    status: RunStatus,
    resume: Option<&str>,
    fork: Option<&str>,
) -> Result<(), Failure> {
    let name = status.as_str();
    match (status, resume) {
        (RunStatus::Failed | RunStatus::Cancelled, _) => Ok(()),
        (RunStatus::Completed, _) => {
            let advice = fork.map(|fork| {
                format!("\nIf its calls with an unknown outcome had no effect, make them again in a fork: {fork}")
            });
            let advice = advice.unwrap_or_default();
            Err(Failure::failed(format!(
                "run {id} is completed; there is nothing to retry{advice}"
            )))
        }
        (RunStatus::Pending | RunStatus::Running | RunStatus::Waiting, Some(option)) => {
            Err(Failure::failed(format!(
                "run {id} is {name}; to resume it: crane run --resume {id}{option}"
            )))
        }
        (RunStatus::Pending | RunStatus::Running | RunStatus::Waiting, None) => Err(
            Failure::failed(format!("run {id} is {name}; it continues automatically")),
        ),
    }
}
