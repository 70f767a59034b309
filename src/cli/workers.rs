//! `crane workers`: the workers that are connected to a node or its cluster, and their code versions.

use clap::Args;
use crane_client::{CodeVersion, WorkerSession};
use crane_core::limits::WORKER_NAME_BYTES;
use serde_json::{Value, json};

use super::failure::Failure;
use super::format::Format;
use super::remote::attend;
use super::session::Access;
use super::target::Place;
use crate::output::{self, Table, one_line, seconds};

/// List the workers that are connected, and the open runs of each code version
#[derive(Debug, Args)]
#[command(
    after_help = "NODE is the node that the worker is connected to now. FIRST SEEN is when the node that \
    responds to this command got the worker's first request; a worker that moves to another node keeps it."
)]
pub(super) struct Arguments {
    /// List only the code versions that workers or open runs have
    #[arg(long)]
    versions: bool,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

/// Executes the command.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    // The code versions of open runs are stored, so they can be listed without a running node.
    let target = arguments.place.find()?;
    if arguments.versions && target.is_local() && !target.is_empty()? {
        let read = target.call(Access::Read, async |client| client.code_versions().await);
        return print_versions(&read.await?, arguments.output);
    }
    let client = arguments.place.running_node()?;
    if arguments.versions {
        let versions = attend(async { Ok(client.code_versions().await?) }).await?;
        return print_versions(&versions, arguments.output);
    }
    let read = async { Ok((client.workers().await?, client.code_versions().await)) };
    let (workers, versions) = attend(read).await?;
    // Listing workers needs no store, and also works on older nodes without code versions, so this error is not fatal.
    let versions = versions.unwrap_or_else(|error| {
        if workers.iter().any(|worker| worker.code_version.is_some()) {
            output::note(&format!("warning: cannot count the open runs: {error}"));
        }
        Vec::new()
    });
    match arguments.output {
        Format::Table | Format::Ids if workers.is_empty() => output::note("no workers found"),
        Format::Table => output::print(&table(&workers))?,
        Format::Json => {
            let workers = workers.iter().map(|worker| with_runs(worker, &versions));
            output::print_json(&Value::from_iter(workers))?;
        }
        Format::Ids => {
            for session in workers
                .iter()
                .filter_map(|worker| worker.session.as_deref())
            {
                output::print(&one_line(session, WORKER_NAME_BYTES))?;
            }
        }
    }
    if arguments.output == Format::Table && !versions.is_empty() {
        let gap = if workers.is_empty() { "" } else { "\n" };
        output::print(&format!("{gap}{}", version_table(&versions)))?;
    }
    Ok(0)
}

fn print_versions(versions: &[CodeVersion], format: Format) -> Result<u8, Failure> {
    match format {
        Format::Table | Format::Ids if versions.is_empty() => output::note("no versions found"),
        Format::Table => output::print(&version_table(versions))?,
        Format::Json => output::print_json(&versions)?,
        Format::Ids => {
            for version in versions {
                output::print(&one_line(&version.code_version, usize::MAX))?;
            }
        }
    }
    Ok(0)
}

/// The JSON of a worker, with the open runs of its version.
fn with_runs(worker: &WorkerSession, versions: &[CodeVersion]) -> Value {
    let mut shown = json!(worker);
    let is_own =
        |version: &&CodeVersion| Some(&version.code_version) == worker.code_version.as_ref();
    if let Some(version) = versions.iter().find(is_own) {
        shown["new_runs"] = json!(worker.new_runs.unwrap_or(true));
        shown["open_runs"] = json!(version.open_runs);
    }
    shown
}

fn yes_or_no(is_so: bool) -> String {
    if is_so { "yes" } else { "no" }.to_owned()
}

fn version_table(versions: &[CodeVersion]) -> String {
    let mut table = Table::new(["VERSION", "OPEN RUNS", "WORKERS", "NEW RUNS"]);
    for version in versions {
        table.row([
            one_line(&version.code_version, usize::MAX),
            version.open_runs.to_string(),
            version.workers.to_string(),
            yes_or_no(version.new_runs),
        ]);
    }
    table.render()
}

fn table(workers: &[WorkerSession]) -> String {
    let mut table = Table::new([
        "WORKER",
        "STATE",
        "TASKS",
        "FREE",
        "NODE",
        "FIRST SEEN",
        "GROUP",
        "VERSION",
        "NEW RUNS",
        "SERVES",
    ]);
    for worker in workers {
        let version = worker.code_version.as_deref();
        let new_runs = worker.new_runs.or(version.map(|_| true));
        table.row([
            one_line(worker.worker.as_deref().unwrap_or("-"), WORKER_NAME_BYTES),
            worker.state.clone(),
            worker.holding.to_string(),
            worker.slots.to_string(),
            worker.node.clone(),
            seconds(worker.since),
            one_line(
                worker.group.as_deref().unwrap_or_default(),
                WORKER_NAME_BYTES,
            ),
            one_line(version.unwrap_or_default(), usize::MAX),
            new_runs.map(yes_or_no).unwrap_or_default(),
            worker.tools.join(", "),
        ]);
    }
    for column in ["GROUP", "VERSION", "NEW RUNS"] {
        table.remove_if_empty(column);
    }
    table.render()
}
