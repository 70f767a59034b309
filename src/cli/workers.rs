//! `crane workers`: the workers that are connected to a node or its cluster.

use clap::Args;
use crane_client::WorkerSession;
use crane_core::limits::WORKER_NAME_BYTES;

use super::failure::Failure;
use super::format::Format;
use super::remote::attend;
use super::target::Place;
use crate::output::{self, Table, one_line, seconds};

/// List the workers that are connected
#[derive(Debug, Args)]
#[command(
    after_help = "NODE is the node that the worker is connected to now. FIRST SEEN is when the node that \
    responds to this command got the worker's first request; a worker that moves to another node keeps it."
)]
pub(super) struct Arguments {
    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

/// Executes the command.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let client = arguments.place.running_node()?;
    let workers = attend(async { Ok(client.workers().await?) }).await?;
    match arguments.output {
        Format::Table | Format::Ids if workers.is_empty() => output::note("no workers found"),
        Format::Table => output::print(&table(&workers))?,
        Format::Json => output::print_json(&workers)?,
        Format::Ids => {
            for session in workers
                .iter()
                .filter_map(|worker| worker.session.as_deref())
            {
                output::print(&one_line(session, WORKER_NAME_BYTES))?;
            }
        }
    }
    Ok(0)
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
        "TOOLS",
    ]);
    for worker in workers {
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
            worker.tools.join(", "),
        ]);
    }
    table.remove_if_empty("GROUP");
    table.render()
}
