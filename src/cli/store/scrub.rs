//! `crane store scrub`: removes the bytes of erased runs from the data directory of a stopped node.

use clap::Args;
use crane_actors::clock::Clock;
use crane_store::{embedded, replicated};

use super::require_stopped;
use crate::cli::failure::Failure;
use crate::cli::place::Data;
use crate::cli::session;
use crate::node::store_options;
use crate::output::{self, counted};

#[derive(Debug, Args)]
#[command(
    after_help = "Run it after `crane runs erase` or `crane tenants erase`. It rewrites the journal, the snapshots, \
    the replicated log and the parts of history that have removed runs. It also deletes the damaged files that a \
    repair has set aside. If it is interrupted, nothing is lost; run it again.\n\n\
    In a cluster, scrub one node at a time, and let each catch up before you stop the next.\n\n\
    Example:\n  crane store scrub --data /var/lib/crane/crane-data"
)]
pub(in crate::cli) struct Scrub {
    #[command(flatten)]
    data: Data,
}

/// Scrubs the directory, and prints what it has done.
pub(super) fn run(Scrub { data }: &Scrub) -> Result<u8, Failure> {
    let config = data.find()?;
    if config.store.postgres.is_some() {
        return Err(Failure::usage(
            "the runs are in PostgreSQL (store.url), where erasing deletes their rows; to rewrite its files, use \
             VACUUM FULL",
        ));
    }
    let directory = &config.node.data;
    session::require(directory)?;
    require_stopped(&config)?;
    let options = store_options(&config, &Clock::system());
    let scrubbed = match embedded::is_replicated(directory) {
        true => replicated::scrub(options)?,
        false => embedded::scrub(options)?,
    };
    output::print(&format!(
        "scrubbed {}: {} kept, {} removed from history",
        directory.display(),
        counted(scrubbed.runs, "run"),
        counted(scrubbed.records, "record")
    ))?;
    if embedded::is_replicated(directory) {
        output::note(
            "note: this removes only what the node has erased itself; if it was down or cut off during an erasure, \
             let it catch up and scrub it again",
        );
    }
    if scrubbed.undecided > 0 {
        let entries = counted(scrubbed.undecided, "command");
        output::note(&format!(
            "note: its log keeps {entries} that it has not applied yet"
        ));
    }
    Ok(0)
}
