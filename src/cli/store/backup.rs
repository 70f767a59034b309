//! `crane store backup` and `crane store restore`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use crane_actors::clock::Clock;
use crane_core::run::Extent;
use crane_store::{embedded, replicated};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::rewound::MARKED;
use super::{config_of_files, require_stopped};
use crate::backup::check_target;
use crate::cli::blocking::block_on;
use crate::cli::failure::Failure;
use crate::cli::place::{Data, quoted};
use crate::cli::remote::{Remote, attend};
use crate::cli::screen::terminal::Terminal;
use crate::cli::session::{self, Access, LocalNode};
use crate::cli::target::{Place, Target};
use crate::node::store_options;
use crate::output::{self, counted};

/// How often a node is asked whether its backup has ended.
const POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(
    after_help = "The backup is consistent, and has all that was acknowledged before it began. \
    In a cluster, a backup of any one node has the runs of all nodes; if that node is stopped or \
    without a majority, the latest ones may be missing. A running node writes \
    the backup itself: DIR is on its machine, and its user must be able to write there.\n\n\
    Examples:\n  crane store backup /var/backups/crane/monday --data /var/lib/crane/crane-data\n  \
    crane store backup /var/backups/crane/monday --server http://127.0.0.1:8080\n  \
    crane check --data /var/backups/crane/monday"
)]
pub(in crate::cli) struct Backup {
    /// Directory for the backup: missing or empty, and outside the data directory
    #[arg(value_name = "DIR")]
    target: PathBuf,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
#[command(
    after_help = "The backup is verified and copied, and stays as it is. The data directory \
    must not hold a store; move an old one away first. Runs that were unfinished at the time of the \
    backup continue from there when the node starts.\n\n\
    Without --rewound or --nothing-lost, the command asks on a terminal. In a script it marks a \
    possible rewind: calls with `reconcile` are in doubt, and other effects may repeat.\n\n\
    To restore a cluster: stop all nodes, restore on one, empty the data directories of the others, \
    and start all.\n\n\
    Example:\n  crane store restore /var/backups/crane/monday --data /var/lib/crane/crane-data --rewound"
)]
pub(in crate::cli) struct Restore {
    /// Directory that `crane store backup` has written
    #[arg(value_name = "DIR")]
    backup: PathBuf,

    /// Work has continued after the backup: unfinished runs reconcile or ask before at-most-once calls
    #[arg(long, conflicts_with = "nothing_lost")]
    rewound: bool,

    /// No node has run since the backup began, as in a move to another machine
    #[arg(long)]
    nothing_lost: bool,

    #[command(flatten)]
    data: Data,
}

/// Writes a backup, through the node if one is running.
pub(super) async fn backup(Backup { target, place }: Backup) -> Result<u8, Failure> {
    let unusable = |error| Failure::usage(format!("{}: {error}", target.display()));
    let target = std::path::absolute(&target).map_err(unusable)?;
    let summary = match place.find()? {
        Target::Server(server) => attend(of_node(&server, &target)).await?,
        Target::Data(data, _) => of_directory(&data, &target).await?,
    };
    output::print(&format!(
        "{summary}\nto restore it: crane store restore {} --data NEW_DIR",
        quoted(&target)
    ))?;
    Ok(0)
}

async fn of_directory(data: &Data, target: &Path) -> Result<String, Failure> {
    let config = config_of_files(data)?;
    let directory = &config.node.data;
    session::require(directory)?;
    check_target(directory, target).map_err(Failure::usage)?;
    let to = target.to_owned();
    let written = if embedded::is_replicated(directory) {
        output::note(
            "note: this node of a cluster is not serving, so the backup may lack the latest runs; \
             a backup of a serving node has all",
        );
        let options = store_options(&config, &Clock::system());
        let written = spawn_blocking(move || replicated::backup(options, to)).await;
        written.map_err(|error| Failure::failed(error.to_string()))??
    } else {
        let write = async |local: &LocalNode| Ok(local.node.store().backup(to).await?);
        session::with_node(data, Access::Read, &Default::default(), write).await?
    };
    let size = size(written.files, written.bytes);
    Ok(format!("backup written to {}: {size}", target.display()))
}

async fn of_node(server: &Remote, target: &Path) -> Result<String, Failure> {
    let not_unicode = || Failure::usage(format!("{} is not UTF-8", target.display()));
    let path = target.to_str().ok_or_else(not_unicode)?;
    let replication = server.client.cluster().await?.replication;
    if replication.is_some_and(|replication| replication.leader.is_none()) {
        output::note("note: the cluster has no leader, so the backup may lack the latest runs");
    }
    let started = server.client.start_backup(path).await?;
    let node = &started.node;
    output::note(&format!(
        "node {node} is writing the backup; Ctrl-C does not stop it"
    ));
    loop {
        let mut backups = server.client.backups().await?.into_iter();
        let found = backups.find(|one| (&one.node, one.started_at) == (node, started.started_at));
        let Some(backup) = found else {
            return Err(Failure::failed(format!(
                "the outcome of the backup is unknown: node {node} has restarted, or {} leads to \
                 several nodes; make a new backup with the address of one node",
                server.client.server()
            )));
        };
        if let Some(error) = backup.error {
            return Err(Failure::failed(format!(
                "the backup on node {node} failed: {error}"
            )));
        }
        if let (Some(files), Some(bytes)) = (backup.files, backup.bytes) {
            let size = size(files, bytes);
            return Ok(format!("backup written to {path} on node {node}: {size}"));
        }
        sleep(POLL).await;
    }
}

impl Restore {
    /// Decides whether the restored store is marked as rewound, and whether as certain or possible.
    fn rewind(&self) -> Result<Option<Extent>, Failure> {
        if self.rewound || self.nothing_lost {
            return Ok(self.rewound.then_some(Extent::Certain));
        }
        let Some(terminal) = Terminal::of_this_process() else {
            return Ok(Some(Extent::Possible));
        };
        let question = "If work has continued after this backup, its runs could repeat payments and \
            other effects, so the store must be marked as rewound. If in doubt, answer n.\n\
            Have all nodes been stopped since before the backup was made?";
        let is_whole = block_on(async { Ok(terminal.confirms(question).await) })?;
        Ok((!is_whole).then_some(Extent::Certain))
    }
}

/// Copies a backup into a data directory.
pub(super) fn restore(arguments: &Restore) -> Result<u8, Failure> {
    let Restore { backup, data, .. } = arguments;
    let config = config_of_files(data)?;
    require_stopped(&config)?;
    let directory = &config.node.data;
    if !embedded::is_store(backup) {
        return Err(Failure::usage(format!(
            "{} is not a backup; name a directory that `crane store backup` has written",
            backup.display()
        )));
    }
    if embedded::is_store(directory) {
        return Err(Failure::failed(format!(
            "{} already holds a store; move it away, or name another directory with --data",
            directory.display()
        )));
    }
    let rewind = arguments.rewind()?;
    let restored = embedded::restore_as(backup, directory, rewind)?;
    let consequence = match rewind {
        None => "Unfinished runs continue where they were.".to_owned(),
        Some(Extent::Certain) => MARKED.to_owned(),
        Some(_) => format!(
            "Unfinished runs continue from the time of the backup, so later effects may repeat.\n\
             A possible rewind is marked, which protects only calls with `reconcile`. If work has\n\
             continued after the backup, run this before the start: crane store rewound{}",
            data.option()
        ),
    };
    output::print(&format!(
        "backup restored to {}: {}\n\
         {consequence}\n\
         In a cluster, first stop all other nodes and empty their data directories.\n\
         to start the node: crane serve{}",
        directory.display(),
        size(restored.files, restored.bytes),
        data.option()
    ))?;
    Ok(0)
}

fn size(files: u64, bytes: u64) -> String {
    format!("{}, {}", counted(files, "file"), counted(bytes, "byte"))
}
