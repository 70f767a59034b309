//! `crane store`: back up, restore and scrub a data directory, and recover a cluster that has lost its majority.

mod backup;
mod copy;
mod recover;
mod rewound;
mod scrub;

use clap::Subcommand;
use crane_store::embedded;

use super::blocking::block_on;
use super::failure::Failure;
use super::place::Data;
use crate::config::Config;

/// Back up, restore, recover and scrub the store
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Copy all runs, plans and tool data into a new directory, also while the node runs
    Backup(backup::Backup),
    /// Fill an empty data directory from a backup
    Restore(backup::Restore),
    /// Continue a cluster from one stopped node after a majority is lost for good
    Recover(recover::Recover),
    /// Mark a store that has lost its latest writes, list the runs concerned, or clear the mark
    Rewound(rewound::Rewound),
    /// Remove the bytes of erased runs from the data directory of a stopped node
    Scrub(scrub::Scrub),
    /// Move the data directory of a stopped node into an empty PostgreSQL schema
    Copy(copy::Arguments),
}

/// Executes one of the commands.
pub(super) fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Backup(arguments) => block_on(backup::backup(arguments)),
        Command::Restore(arguments) => backup::restore(&arguments),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Rewound(arguments) => block_on(rewound::run(arguments)),
        Command::Scrub(arguments) => scrub::run(&arguments),
        Command::Copy(arguments) => copy::run(arguments),
    }
}

/// The configuration for `data`, whose runs must be in files.
fn config_of_files(data: &Data) -> Result<Config, Failure> {
    let config = data.find()?;
    match config.store.postgres {
        Some(_) => Err(Failure::usage(
            "the runs are in PostgreSQL (store.url); use its tools, such as pg_dump and pg_restore",
        )),
        None => Ok(config),
    }
}

/// Refuses a data directory that a node has open.
fn require_stopped(config: &Config) -> Result<(), Failure> {
    match embedded::holder(&config.node.data) {
        Some(process) => Err(Failure::failed(format!(
            "{} is in use by process {process}; stop that node, wait until it has exited, and try again",
            config.node.data.display()
        ))),
        None => Ok(()),
    }
}
