//! `crane store recover`: makes one stopped node the only member of a new cluster, after a majority was lost for good.
//! Its output gives an operator all the instructions for that emergency.

use std::path::Path;

use clap::Args;
use crane_actors::clock::Clock;
use crane_store::embedded;
use crane_store::replicated::{self, LogPosition};

use super::rewound::MARKED;
use super::{config_of_files, require_stopped};
use crate::cli::failure::{Failure, USAGE};
use crate::cli::place::{Data, quoted};
use crate::cli::session;
use crate::config::Config;
use crate::node::store_options;
use crate::output;

#[derive(Debug, Args)]
#[command(
    after_help = "Use this only if a majority of the voters is lost for good, disks included. \
    If they can start again with their data directories, start them: nothing is lost then.\n\n\
    Stop all surviving nodes, and run the command on each of them with the --config or --data option \
    of its `crane serve`. Without --accept-loss it changes nothing: it prints how much of the log the \
    node has and what to do next, and exits with 2.\n\n\
    Examples:\n  crane store recover --config /etc/crane/crane.toml\n  \
    crane store recover --config /etc/crane/crane.toml --accept-loss"
)]
pub(in crate::cli) struct Recover {
    /// Make this node the only member; all that it has not received is lost, even acknowledged runs
    #[arg(long)]
    accept_loss: bool,

    #[command(flatten)]
    data: Data,
}

const LOSS: &str = "\
All that this node had not received is lost, even runs that were acknowledged.
Repeatable steps whose results are lost run again, so their effects may repeat.";

/// Prints the position of the node, and recovers if the loss is accepted.
pub(super) fn run(Recover { accept_loss, data }: &Recover) -> Result<u8, Failure> {
    let config = config_of_files(data)?;
    let directory = &config.node.data;
    session::require(directory)?;
    if !embedded::is_replicated(directory) {
        return Err(Failure::failed(format!(
            "{} does not belong to a cluster, so it needs no recovery; to name another directory, \
             use --config FILE or --data DIR",
            directory.display()
        )));
    }
    require_stopped(&config)?;
    let options = store_options(&config, &Clock::system());
    if !accept_loss {
        output::print(&preview(&replicated::inspect(options)?, &data.option()))?;
        return Ok(USAGE);
    }
    let before = replicated::recover(options)?;
    output::print(&next_steps(&before, &config, &data.option()))?;
    Ok(0)
}

fn preview(position: &LogPosition, option: &str) -> String {
    let LogPosition {
        node,
        last_term,
        last_index,
        members,
    } = position;
    let members: Vec<&str> = members.iter().map(|member| member.as_str()).collect();
    let members = members.join(", ");
    format!(
        "\
node {node}: term {last_term}, index {last_index}
members: {members}

Nothing was changed. If a majority of the members can start again with their
data directories, start them instead: nothing is lost then. Otherwise:

  1. Stop all surviving nodes, and run this command on each of them.
  2. Choose the survivor with the highest term, and among those the highest
     index. If several are equal, choose any one.
  3. On that node, and on no other, run:
       crane store recover{option} --accept-loss

That node becomes the only member of a new cluster, which the others join empty.
{LOSS}"
    )
}

fn next_steps(before: &LogPosition, config: &Config, option: &str) -> String {
    let LogPosition {
        node,
        last_term,
        last_index,
        ..
    } = before;
    let start = match config.cluster.listen {
        Some(_) => format!("Start this node as usual:\n       crane serve{option}"),
        // The command was given only the directory, and the node needs its settings.
        None => "Start this node as usual, with the configuration that it had before.".to_owned(),
    };
    // Without a slash at its end.
    let directory = config.node.data.components().as_path();
    let aside = format!("{}.old", directory.display());
    let (directory, aside) = (quoted(directory), quoted(Path::new(&aside)));
    format!(
        "\
node {node} is now the only member of a new cluster, from term {last_term}, index {last_index}

  1. {start}
  2. On every other node that still has its data directory, move that away (or
     its contents, if it is a mount point). If it has the same path there:
       mv {directory} {aside}
  3. Check that cluster.seeds of the other nodes, or of their replacements,
     includes node {node}. Start them as usual; they join and copy the store.
  4. Watch until all are followers or the leader, with the URL of this node:
       crane cluster status --server URL

Never start a node with its old data directory again. If a majority of the old
members came back, they would execute the same runs as a second cluster.
{LOSS}
{MARKED}"
    )
}
