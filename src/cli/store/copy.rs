//! `crane store copy`: moves the data directory of a stopped node into PostgreSQL.

mod scripts;

use std::cell::{Cell, RefCell};
use std::path::PathBuf;

use clap::Args;
use crane_actors::clock::Clock;
use crane_core::{RunId, limits};
use crane_store::postgres::{self, Imported};
use tokio::time::Instant;

use self::scripts::UnfinishedScripts;
use super::require_stopped;
use crate::cli::failure::Failure;
use crate::cli::folder::Folder;
use crate::cli::place::Data;
use crate::cli::session;
use crate::node::store_options;
use crate::output::{self, counted};

#[derive(Debug, Args)]
#[command(
    after_help = "Run it before you set store.url. It copies all runs, threads, files, plans and keys, and reads \
    them back to verify them. The data directory is then marked as moved: it keeps its data, but no node starts on it. \
    Nodes can use the database only after that. If the command is interrupted, nothing is lost; run it again.\n\n\
    Example:\n  crane store copy --data /var/lib/crane/crane-data --to postgres://crane@db.example/crane"
)]
pub(in crate::cli) struct Arguments {
    /// Database to move to, such as postgres://crane:password@db.example/crane
    #[arg(long, value_name = "URL")]
    to: String,

    /// Schema for the store, which must be missing or empty [default: store.schema, or crane]
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,

    /// Certificates to trust for the database, instead of the system's (store.ca)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,

    /// Accept a server whose storage is durable with fsync off, such as Neon (store.durable_without_fsync)
    #[arg(long)]
    durable_without_fsync: bool,

    /// Accept a server that may lose committed data (store.allow_unsafe)
    #[arg(long)]
    allow_unsafe: bool,

    #[command(flatten)]
    data: Data,
}

/// Moves the store, and prints how to go on.
pub(super) fn run(arguments: Arguments) -> Result<u8, Failure> {
    let place =
        postgres::place(&arguments.to).map_err(|error| Failure::usage(format!("--to: {error}")))?;
    let config = arguments.data.find()?;
    let directory = &config.node.data;
    session::require(directory)?;
    require_stopped(&config)?;
    let from = store_options(&config, &Clock::system());
    let mut to = postgres::Options::new(arguments.to, "copy", from.now.clone());
    if let Some(configured) = config.store.postgres.clone() {
        to.durable_without_fsync = configured.is_durable_without_fsync();
        (to.schema, to.ca, to.allow_unsafe) =
            (configured.schema, configured.ca, configured.allow_unsafe);
    }
    let mut settings = String::new();
    if let Some(schema) = arguments.schema {
        settings = format!(" and store.schema to {schema:?}");
        to.schema = schema;
    }
    to.ca = arguments.ca.or(to.ca);
    to.durable_without_fsync |= arguments.durable_without_fsync;
    to.allow_unsafe |= arguments.allow_unsafe;
    let shown = Cell::new(None);
    let progress = |done: Imported| show_progress(done, &place, &shown);
    let scripts = RefCell::new(UnfinishedScripts::killed(
        Folder::of(directory).noted_groups(),
    ));
    let on_open_run = |run: RunId, group: &str| scripts.borrow_mut().add(run, group);
    let imported = postgres::import_and_list(from, to, &progress, &on_open_run);
    let outcome = match imported.map_err(|error| failure(&error))? {
        Some(done) => format!("copied and verified {}", amounts(done)),
        None => "an earlier attempt has copied and verified everything".to_owned(),
    };
    output::print(&format!(
        "moved {} to {place}: {outcome}\n\
         The directory keeps its data, but no node starts on it any more.\n\
         to continue: set store.url to that database{settings}, remove node.data or --data, and start the node",
        directory.display()
    ))?;
    for warning in scripts.into_inner().warnings() {
        output::note(&warning);
    }
    Ok(0)
}

/// Says what is being copied, and then at intervals how far that is. `shown` is the time of the last such line.
fn show_progress(done: Imported, place: &str, shown: &Cell<Option<Instant>>) {
    match shown.get() {
        None => output::note(&format!(
            "copying {} to {place}",
            counted(done.all_runs, "run")
        )),
        Some(at) if at.elapsed() < limits::COPY_PROGRESS => return,
        Some(_) => output::note(&format!("copied {} of {}", done.runs, amounts(done))),
    }
    shown.set(Some(Instant::now()));
}

fn amounts(done: Imported) -> String {
    let (runs, files) = (counted(done.all_runs, "run"), counted(done.files, "file"));
    format!("{runs}, {files} and {}", counted(done.rows, "row"))
}

/// The store's errors suggest settings that need `store.url`. Name this command's equivalent options instead.
fn failure(error: &crane_store::Error) -> Failure {
    let message = error
        .to_string()
        .replace("store.durable_without_fsync", "--durable-without-fsync")
        .replace("store.allow_unsafe", "--allow-unsafe");
    Failure::failed(message.replace("store.ca", "--ca"))
}
