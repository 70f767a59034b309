//! `crane eval`: replays recorded runs with a change, and exports them as cases.

mod cases;
mod progress;
mod run;
mod selection;
mod show;
mod verdicts;
mod worker;

use clap::Subcommand;

use super::failure::Failure;

pub(super) use run::rehearse::Rehearse;

/// Replay recorded runs with a new plan, model or code, and see what gets better
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Replay runs with a change, and compare results, scores and cost; only models are called
    Run(Box<run::Arguments>),
    /// Print runs as cases for `crane eval run --cases`, one JSON line each
    Export(Box<cases::Export>),
}

/// Executes one of the commands.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Run(arguments) => Box::pin(arguments.run()).await,
        Command::Export(arguments) => Box::pin(arguments.run()).await,
    }
}
