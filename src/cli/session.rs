//! Opens a node in this process for a command, and closes it in every case.
//!
//! ```text
//!   open ──> work ───────────────────────> close (running steps get 3 s) ────────> outcome
//!              ├─ the store fails ───────────────────────────────────────────────> Broken
//!              └─ Ctrl-C ────────────────> close (second Ctrl-C: steps are ──────> Interrupted,
//!                                            cut off; third: at once)               unless the work
//!                                                                                   has finished
//! ```

use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::time::Duration;

use crane_actors::Restore;
use crane_store::embedded;

use super::failure::Failure;
use super::interrupt::Interrupt;
use super::place::{Data, NO_NODE};
use super::supervised::{SupervisedWorkers, WorkOptions};
use crate::config::{Config, DEFAULT_DATA};
use crate::node::Node;
use crate::output;

/// How long running steps may continue after Ctrl-C. A step that is cut off then runs again on resume,
/// and an at-most-once step cannot.
const GRACE: Duration = Duration::from_secs(3);

/// Works with a node on `data`, which is created if it is missing.
pub(super) async fn with_node<T>(
    data: &Data,
    work: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    with_config(&data.find()?, work).await
}

/// Works with a node on `data`, which must exist, that starts no step: what is sent to a run is saved, and the
/// run continues when a process executes it.
pub(super) async fn to_save<T>(
    data: &Data,
    work: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut config = data.find()?;
    if config.store.postgres.is_none() {
        require(&config.node.data)?;
    }
    // A run needs one of these places for its steps, and none to save something.
    config.limits.active_runs = 0;
    config.mcp.clear();
    with_config(&config, work).await
}

/// As [`with_node`], with the workers of the configuration and of `options`. The work begins when they have
/// declared their tools.
pub(super) async fn with_workers<T>(
    data: &Data,
    options: &WorkOptions,
    work: impl AsyncFnOnce(&Node, &SupervisedWorkers) -> Result<T, Failure>,
) -> Result<T, Failure> {
    restoring(data, options, Restore::None, work).await
}

/// As [`with_workers`]; `restore` selects the unfinished runs that are resumed.
pub(super) async fn restoring<T>(
    data: &Data,
    options: &WorkOptions,
    restore: Restore,
    work: impl AsyncFnOnce(&Node, &SupervisedWorkers) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let config = data.find()?;
    let (node, interrupt) = open(&config, restore).await?;
    Box::pin(supervise(node, interrupt, &config, options, work)).await
}

/// As [`with_workers`], with a node that stores nothing.
pub(super) async fn with_workers_in_memory<T>(
    config: &Config,
    options: &WorkOptions,
    work: impl AsyncFnOnce(&Node, &SupervisedWorkers) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let node = Node::in_memory(config).await?;
    supervise(node, Interrupt::listen()?, config, options, work).await
}

async fn supervise<T>(
    node: Node,
    mut interrupt: Interrupt,
    config: &Config,
    options: &WorkOptions,
    work: impl AsyncFnOnce(&Node, &SupervisedWorkers) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let workers = match SupervisedWorkers::start(&node, config, options) {
        Ok(workers) => workers,
        Err(failure) => {
            node.close(GRACE).await?;
            return Err(failure);
        }
    };
    let work = async |node: &Node| {
        workers.declared().await?;
        Box::pin(work(node, &workers)).await
    };
    attend(&node, &workers, &mut interrupt, work).await
}

async fn with_config<T>(
    config: &Config,
    work: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (node, mut interrupt) = open(config, Restore::None).await?;
    attend(&node, &SupervisedWorkers::default(), &mut interrupt, work).await
}

async fn open(config: &Config, restore: Restore) -> Result<(Node, Interrupt), Failure> {
    if config.store.postgres.is_none() {
        refuse_parent(&config.node.data)?;
    }
    let mut interrupt = Interrupt::listen()?;
    let opening = Node::open(config, restore);
    let node = tokio::select! {
        node = opening => node?,
        () = interrupt.next() => {
            output::note("interrupted before anything started");
            return Err(Failure::Interrupted);
        }
    };
    Ok((node, interrupt))
}

/// Works with a node on `data`, which must exist: a command that only reads must not create it.
pub(super) async fn with_existing<T>(
    data: &Data,
    work: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    require_existing(data)?;
    let mut config = data.find()?;
    // These commands call no tools.
    config.mcp.clear();
    with_config(&config, work).await
}

/// As [`require`], unless the runs are in a database.
pub(super) fn require_existing(data: &Data) -> Result<(), Failure> {
    let config = data.find()?;
    match config.store.postgres {
        Some(_) => Ok(()),
        None => require(&config.node.data),
    }
}

/// Works with a node that is configured as for `data` and stores nothing.
pub(super) async fn without_data<T>(
    data: &Data,
    work: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let config = data.find()?;
    let node = Node::in_memory(&config).await?;
    let mut interrupt = Interrupt::listen()?;
    attend(&node, &SupervisedWorkers::default(), &mut interrupt, work).await
}

/// Refuses a data directory that does not exist or is another directory, and names the option for the
/// right one.
pub(super) fn require(data: &Path) -> Result<(), Failure> {
    let path = data.display();
    if !data.exists() {
        return Err(Failure::failed(format!(
            "no runs yet: {path} does not exist; to use another data directory, add --data DIR\n\
             note: {NO_NODE}"
        )));
    }
    refuse_parent(data)?;
    match is_unused(data) {
        true => Err(Failure::failed(format!(
            "{path} is not a data directory of Crane; use --data DIR to name it"
        ))),
        false => Ok(()),
    }
}

/// Whether `data` is missing, or a directory without runs. One that cannot be read may have some.
pub(super) fn is_unused(data: &Path) -> bool {
    let is_other = || !embedded::is_store(data) && inner_store(data).is_none();
    !data.exists() || (is_other() && data.read_dir().is_ok())
}

/// Refuses the parent of a data directory: it would become another data directory, an empty one.
fn refuse_parent(data: &Path) -> Result<(), Failure> {
    match inner_store(data) {
        Some(inner) if !embedded::is_store(data) => Err(Failure::failed(format!(
            "{} is not a data directory; did you mean {}?",
            data.display(),
            inner.display()
        ))),
        _ => Ok(()),
    }
}

/// The data directory with the default name inside `data`.
fn inner_store(data: &Path) -> Option<PathBuf> {
    let inner = data.join(DEFAULT_DATA.trim_start_matches("./"));
    embedded::is_store(&inner).then_some(inner)
}

async fn attend<T>(
    node: &Node,
    workers: &SupervisedWorkers,
    interrupt: &mut Interrupt,
    work: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut work = pin!(work(node));
    let outcome = tokio::select! {
        biased;
        reason = node.runtime().failed() => return Err(Failure::Broken(reason.to_string())),
        () = interrupt.next() => None,
        outcome = &mut work => Some(outcome),
    };
    // Workers first: the node has to record their last results.
    tokio::select! {
        biased;
        () = workers.stop(GRACE) => {}
        () = interrupt.next() => node.runtime().hurry(),
    }
    let Some(outcome) = outcome else {
        return stop(node, interrupt, work).await;
    };
    tokio::select! {
        closed = node.close(GRACE) => closed?,
        // Everything acknowledged is durable, also without an orderly close.
        () = interrupt.next() => return Err(Failure::Interrupted),
    }
    outcome
}

/// Closes the node while the work continues: it may still finish.
async fn stop<T>(
    node: &Node,
    interrupt: &mut Interrupt,
    mut work: Pin<&mut impl Future<Output = Result<T, Failure>>>,
) -> Result<T, Failure> {
    let mut closing = pin!(node.close(GRACE));
    // The node starts no more steps once its closing has been polled.
    let mut closed = tokio::select! {
        biased;
        closed = &mut closing => Some(closed),
        () = std::future::ready(()) => None,
    };
    let wait = output::duration(GRACE);
    output::note(&format!(
        "interrupted, waiting up to {wait} for running steps; press Ctrl-C again to stop now"
    ));
    let mut outcome = None;
    let mut hurried = false;
    while closed.is_none() {
        tokio::select! {
            biased;
            // An error means that its run was stopped, which is what the user asked for.
            done = &mut work, if outcome.is_none() => outcome = Some(done.ok()),
            () = interrupt.next() => {
                // The node still closes in order, since steps that are cut off without it count as
                // lost in a crash. A third signal ends the process without waiting for that.
                if std::mem::replace(&mut hurried, true) {
                    break;
                }
                node.runtime().hurry();
            }
            done = &mut closing => closed = Some(done),
        }
    }
    closed.transpose()?;
    outcome.flatten().ok_or(Failure::Interrupted)
}
