//! Maintenance of a stopped member's data directory: inspecting and verifying its log, recovering from a lost majority,
//! backing up, and scrubbing erased data. All functions block.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crane_consensus::{Error as LogError, LogInfo, Replica, segment_file_name};
use crane_core::NodeName;
use crane_core::run::Extent;

use super::LOG_BYTES;
use super::directory::{self, NodeFile, name_and_address};
use super::machine::Machine;
use crate::embedded::layout::Layout;
use crate::embedded::rewound::Note;
use crate::embedded::{self, EmbeddedStore, Finding, Scrubbed, is_replicated};
use crate::engine::block_on;
use crate::{Backup, Error, RunStore as _};

/// How far the log of a member reaches. The best one to recover has the highest term, and then the highest index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPosition {
    /// The name of the member.
    pub node: NodeName,
    /// The term of its newest entry.
    pub last_term: u64,
    /// Its newest entry.
    pub last_index: u64,
    /// All members that its log has, by name.
    pub members: Vec<NodeName>,
}

/// Reads the position of a member's log, and changes nothing.
///
/// # Errors
/// [`Error::InUse`] while the node runs, [`Error::Unsuitable`] for a directory without a log or with a damaged one.
#[allow(clippy::needless_pass_by_value, reason = "as the other functions here")]
pub fn inspect(local: embedded::Options) -> Result<LogPosition, Error> {
    position(&local, &read_log(&local)?)
}

/// Checks the log of a stopped member, if it has one. Returns its damage, if there is any.
///
/// # Errors
/// [`Error::InUse`] while the node runs, [`Error::Unsuitable`] when the log cannot be read.
pub fn verify_log(root: &Path) -> Result<Option<Finding>, Error> {
    match try_read_log(root)? {
        Ok(_) | Err(LogError::Missing) => Ok(None),
        Err(LogError::Corrupt {
            segment,
            offset,
            detail,
        }) => Ok(Some(Finding {
            file: directory::log_dir(root)
                .join(segment_file_name(segment))
                .display()
                .to_string(),
            offset: Some(offset),
            run: None,
            detail: detail.to_owned(),
        })),
        Err(other) => Err(other.into()),
    }
}

/// Makes a member the only one of a new cluster, after a majority is lost for good. **Writes that it has not received
/// are lost**, even acknowledged ones, so the store is marked as [rewound](crate::rewinds). Returns its position
/// before that.
///
/// # Errors
/// As [`inspect`] and [`EmbeddedStore::open`]. After an error or a crash, call it again.
#[allow(clippy::needless_pass_by_value, reason = "as opening a store")]
pub fn recover(local: embedded::Options) -> Result<LogPosition, Error> {
    let log = read_log(&local)?;
    let before = position(&local, &log)?;
    if log.last_index == 0 {
        let problem = format!(
            "{} has not finished its first copy; recover another node",
            before.node
        );
        return Err(Error::Unsuitable(problem.into()));
    }
    let label = log
        .members
        .get(log.identity.member)
        .map(|member| member.address.clone());
    let machine = open_machine(&local)?;
    let (store, reset) = (Arc::clone(&machine.local), machine.reset());
    let (disk, options) = (
        directory::open_disk(&local.dir)?,
        directory::log_options(LOG_BYTES)?,
    );
    let label = label.unwrap_or_else(|| directory::label(before.node.as_str(), ""));
    NodeFile::update(&local.dir, |file| file.is_recovering = true)?;
    let note = Note::new(Extent::Certain, "crane store recover");
    note.leave(&local.dir)?;
    Replica::recover(
        disk,
        machine,
        options,
        directory::new_cluster()?,
        label,
        &reset,
    )?;
    store.mark_only_member(&note, (local.now)())?;
    block_on(store.close())?;
    NodeFile::update(&local.dir, |file| file.is_recovering = false)?;
    Ok(before)
}

/// Writes a backup of a stopped member into `to`. If the node was killed, the backup may lack its last writes.
///
/// # Errors
/// As [`inspect`] and [`RunStore::backup`](crate::RunStore::backup).
#[allow(clippy::needless_pass_by_value, reason = "as opening a store")]
pub fn backup(local: embedded::Options, to: PathBuf) -> Result<Backup, Error> {
    read_log(&local)?;
    let machine = open_machine(&local)?;
    let mut replica = Replica::open(
        directory::open_disk(&local.dir)?,
        machine,
        directory::log_options(LOG_BYTES)?,
    )?;
    replica.flush(|_, _| {})?;
    replica.machine().check()?;
    let store = &replica.machine().local;
    block_on(async {
        let written = store.backup(to).await;
        store.close().await.and(written)
    })
}

/// Rewrites the directory of a stopped member, its log included, as [`embedded::scrub`] does for a node alone. The
/// member can serve no old entries afterwards, so one that lags behind copies its files.
///
/// # Errors
/// As [`inspect`] and [`embedded::scrub`].
pub fn scrub(local: embedded::Options) -> Result<Scrubbed, Error> {
    let local = embedded::for_scrub(local);
    read_log(&local)?;
    let machine = open_machine(&local)?;
    let file = NodeFile::read(&local.dir)?;
    if file.is_recovering {
        let problem = "the recovery of this node was interrupted; run crane store recover again";
        return Err(Error::Unsuitable(problem.into()));
    }
    // After a copy from another member, the store may have applied other commands than this log has at the same
    // indexes.
    let committed = if file.is_caught_up {
        machine.index()
    } else {
        0
    };
    let (machine, undecided) = Replica::scrub(
        directory::open_disk(&local.dir)?,
        machine,
        directory::log_options(LOG_BYTES)?,
        committed,
    )?;
    machine.check()?;
    Ok(Scrubbed {
        undecided,
        ..machine.local.scrub()?
    })
}

fn open_machine(local: &embedded::Options) -> Result<Machine, Error> {
    Machine::new(
        Arc::new(EmbeddedStore::open_replica(local)?),
        Arc::default(),
        true,
    )
}

fn read_log(local: &embedded::Options) -> Result<LogInfo, Error> {
    if !is_replicated(&local.dir) {
        let problem = format!(
            "{} is not the data directory of a member of a cluster; name one with --data",
            local.dir.display()
        );
        return Err(Error::Unsuitable(problem.into()));
    }
    Ok(try_read_log(&local.dir)??)
}

/// The outer error concerns the directory, and the inner one the log.
fn try_read_log(root: &Path) -> Result<Result<LogInfo, LogError>, Error> {
    let _lock = Layout::inspect(root)?;
    let options = directory::log_options(LOG_BYTES)?;
    Ok(crane_consensus::inspect(
        directory::open_disk(root)?,
        &options,
    ))
}

fn position(local: &embedded::Options, log: &LogInfo) -> Result<LogPosition, Error> {
    let mut members: Vec<NodeName> = log
        .members
        .iter()
        .map(|(_, member)| NodeName::new(name_and_address(member).0))
        .collect();
    members.sort();
    Ok(LogPosition {
        node: NodeName::new(NodeFile::read(&local.dir)?.name),
        last_term: log.last_term,
        last_index: log.last_index,
        members,
    })
}
