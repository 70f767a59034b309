//! `crane store rewound`: marks a store as *rewound*, which means that it lost acknowledged writes, as after a restore.
//! The mark keeps runs from blindly repeating at-most-once calls. The command also lists the affected runs, and clears
//! the mark.

use std::time::Duration;

use clap::Args;
use crane_actors::clock::Clock;
use crane_client::{Client, RunOverview, RunSummary};
use crane_core::limits::{PAGE_RUNS, START_WAIT};
use crane_core::run::Extent;
use crane_store::leases::{Leases, NodeLease};
use crane_store::postgres::{self, PostgresStore};
use crane_store::{Retention, RunStore as _, embedded, rewinds};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::require_stopped;
use crate::cli::check::database_options;
use crate::cli::failure::Failure;
use crate::cli::format::{Format, print_lines};
use crate::cli::remote::attend;
use crate::cli::runs::{Reference, summaries, table_of_runs};
use crate::cli::session::{self, Access};
use crate::cli::target::{Place, Target};
use crate::config::{Config, PostgresConfig};
use crate::output;

const CAUSE: &str = "crane store rewound";
/// How often the leases are read until they have ended.
const POLL: Duration = Duration::from_millis(100);

/// The message that explains a mark of a certain rewind.
pub(super) const MARKED: &str = "\
The store is marked as rewound. Unfinished runs reconcile, or ask a person,
before each at-most-once call. Their deadlines and undos wait until the mark is
cleared. Once a node runs, use `crane store rewound` with --list and --clear.";

#[derive(Debug, Args)]
#[command(
    after_help = "Mark a store after you have put back a snapshot or a dump, recovered to a point \
    in time, or promoted a standby that lagged. Stop all nodes first. In a cluster without a database, \
    run the command on every member. Older versions of crane cannot start on the store afterwards.\n\n\
    Runs that were unfinished then reconcile, or ask a person, before each at-most-once call, also \
    after the mark is cleared. Their deadlines and undos wait until it is.\n\n\
    Examples:\n  crane store rewound --config /etc/crane/crane.toml\n  \
    crane store rewound --list --server http://127.0.0.1:8080\n  \
    crane store rewound --clear --server http://127.0.0.1:8080"
)]
pub(in crate::cli) struct Rewound {
    /// Show the mark and the runs that it concerns, and change nothing
    #[arg(long, conflicts_with = "clear")]
    list: bool,

    /// Let the deadlines and undos of this run, or of all runs, continue
    #[arg(long, value_name = "RUN")]
    #[allow(clippy::option_option, reason = "the value of the option is optional")]
    clear: Option<Option<Reference>>,

    /// Database to mark, such as postgres://crane:password@db.example/crane
    #[arg(
        long,
        value_name = "URL",
        conflicts_with_all = ["list", "clear", "server", "token_file", "ca_cert", "directory"]
    )]
    store: Option<String>,

    /// How to print the list
    #[arg(short, long, value_enum, value_name = "FORMAT", requires = "list")]
    output: Option<Format>,

    #[command(flatten)]
    place: Place,
}

/// Marks, lists or clears.
pub(super) async fn run(arguments: Rewound) -> Result<u8, Failure> {
    let place = arguments.place;
    if arguments.list {
        list(&place.find()?, arguments.output.unwrap_or_default()).await?;
    } else if let Some(run) = arguments.clear {
        clear(&place.find()?, run).await?;
    } else {
        mark(place, arguments.store).await?;
    }
    Ok(0)
}

async fn mark(place: Place, url: Option<String>) -> Result<(), Failure> {
    if url.is_none() && !place.named()?.is_local() {
        return Err(Failure::usage(
            "a store cannot be marked through a server; stop all nodes, and name it with --data, \
             --config or --store. To see whether it is marked, add --list",
        ));
    }
    let config = place.config()?;
    let named = url.map(|url| place.database(url)).transpose()?;
    let marked = match named.as_ref().or(config.store.postgres.as_ref()) {
        Some(database) => attend(mark_database(database)).await?,
        None => mark_directory(&config)?,
    };
    Ok(output::print(&format!("marked {marked}\n{MARKED}"))?)
}

/// Marks the data directory, and returns its name.
fn mark_directory(config: &Config) -> Result<String, Failure> {
    let directory = &config.node.data;
    session::require(directory)?;
    require_stopped(config)?;
    embedded::mark_rewound(directory, Clock::system().now(), CAUSE)?;
    if embedded::is_replicated(directory) {
        output::note(
            "note: this is one member of a cluster; stop all members, and run this command on each \
             of them before you start any",
        );
    }
    Ok(directory.display().to_string())
}

/// Marks the database, and returns its name.
async fn mark_database(database: &PostgresConfig) -> Result<String, Failure> {
    let (place, mut options) = database_options(database, "rewound")?;
    // Check first that a store exists, since opening would create one.
    postgres::rewinds(&options).await.map_err(|error| {
        if matches!(error, crane_store::Error::Unsuitable(_)) {
            // This error already contains advice.
            return Failure::failed(format!("nothing was marked: {error}"));
        }
        Failure::failed(format!(
            "nothing was marked: {error}; check that the schema {} has the store (store.schema)",
            database.schema
        ))
    })?;
    // The nodes may have other settings than this command.
    options.sql_views = database.sql_views;
    options.retention = Retention {
        age: Duration::from_secs(u32::MAX.into()),
        bytes: u64::MAX,
    };
    let store = PostgresStore::open(options).await?;
    let marking = async {
        until_leases_end(&store, &place).await?;
        rewinds::mark(&store, Clock::system().now(), Extent::Certain, CAUSE).await?;
        Ok::<_, Failure>(())
    };
    let marked = marking.await;
    store.close().await?;
    marked.map(|()| place)
}

/// Waits for the end of the leases that killed nodes have left. Fails if a node renews its lease.
async fn until_leases_end(store: &dyn Leases, place: &str) -> Result<(), Failure> {
    let mut before = store.table().await?.leases;
    // Leases from a dump may have been timed by another clock, so the wait is limited. The mark ends them in any case.
    let deadline = Instant::now() + START_WAIT;
    while Instant::now() < deadline && before.iter().any(|lease| !lease.remaining.is_zero()) {
        sleep(POLL).await;
        let leases = store.table().await?.leases;
        let is_renewed = |lease: &&NodeLease| {
            let was = before.iter().find(|was| was.owner == lease.owner);
            was.is_none_or(|was| lease.remaining > was.remaining)
        };
        if let Some(lease) = leases.iter().find(is_renewed) {
            return Err(Failure::failed(format!(
                "{place} is in use by node {}; stop all nodes, and try again",
                lease.owner.node
            )));
        }
        before = leases;
    }
    Ok(())
}

/// The table of these runs. One that cannot be read again is shown without its workflow's counts.
async fn table(client: &Client, runs: &[RunSummary]) -> String {
    let mut listed = Vec::new();
    for run in runs {
        let json = client.summary_json(run.run_id).await.ok();
        let read = json.and_then(|json| summaries::read(&json).ok());
        listed.push(read.unwrap_or_else(|| (run.clone(), RunOverview::default())));
    }
    table_of_runs(client, &listed).await
}

async fn list(target: &Target, format: Format) -> Result<(), Failure> {
    let read = target.open(Access::Read, async |connection| {
        let client = &connection.client;
        let shown = client.rewind().await?.shown;
        let (mut runs, mut next) = client.rewound_runs(PAGE_RUNS, None).await?;
        while let Some(before) = next {
            let (more, after) = client.rewound_runs(PAGE_RUNS, Some(&before)).await?;
            runs.extend(more);
            next = after;
        }
        let table = match format {
            Format::Table if runs.is_empty() => "no unfinished run is concerned".to_owned(),
            Format::Table => Box::pin(table(client, &runs)).await,
            Format::Json | Format::Ids => String::new(),
        };
        Ok((shown, runs, table))
    });
    let (shown, runs, table) = read.await?;
    match (format, shown) {
        (Format::Json, shown) => output::print_json(&json!({ "shown": shown, "runs": runs }))?,
        (Format::Ids, _) => print_lines(runs.iter().map(|run| run.run_id.to_string()))?,
        (Format::Table, None) => output::print("the store shows no rewind")?,
        (Format::Table, Some(mark)) => output::print(&format!(
            "a {} rewind was marked at {} ({})\n{table}",
            mark.extent, mark.at, mark.cause
        ))?,
    }
    Ok(())
}

async fn clear(target: &Target, run: Option<Reference>) -> Result<(), Failure> {
    let cleared = target.open(Access::Save, async |connection| {
        let client = &connection.client;
        if let Some(run) = &run {
            let id = run.find(client).await?;
            client.clear_run_rewind(id).await?;
            return Ok(format!("cleared the rewind of run {id}"));
        }
        if client.rewind().await?.shown.is_none() {
            return Ok("the store shows no rewind".to_owned());
        }
        client.clear_rewind().await?;
        Ok("cleared the rewind; deadlines and undos continue".to_owned())
    });
    Ok(output::print(&cleared.await?)?)
}
