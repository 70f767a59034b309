//! Manages `replica/`, the directory in which a member of a replicated store keeps its Raft log, and chooses the
//! settings of that log.
//!
//! ```text
//!   replica/node     the name of the node, and how often it has started
//!   replica/*.log    the segments of the log
//! ```

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crane_consensus::{ClusterId, FileDisk, Member, MemberId};
use serde::{Deserialize, Serialize};

use super::driver::{ELECTION_TICKS, HEARTBEAT_TICKS};
use crate::Error;
use crate::embedded::layout::{At, create_private, replace_file, sync_dir};

const SEGMENT_BYTES: u64 = 16 << 20;

/// The file `replica/node`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct NodeFile {
    pub(super) name: String,
    pub(super) starts: u32,
    /// A recovery has begun to change the store, and the log may still be that of the old cluster.
    #[serde(default)]
    pub(super) is_recovering: bool,
    /// Whether the log has caught up with the store. After the store is copied from another member, it is ahead of the
    /// log for a while.
    #[serde(default)]
    pub(super) is_caught_up: bool,
}

impl NodeFile {
    /// Reads the file of the data directory `root`; the default if it is missing.
    pub(super) fn read(root: &Path) -> Result<Self, Error> {
        let path = log_dir(root).join("node");
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            read => serde_json::from_slice(&read.at("cannot read", &path)?)
                .map_err(|_| Self::lost(root)),
        }
    }

    /// The error for a member that lost this file. Without its count of starts, its commands would be mistaken for
    /// those of an earlier start.
    pub(super) fn lost(root: &Path) -> Error {
        let problem = format!(
            "{} is missing or damaged; move the data directory aside, and the node copies the runs from the others",
            log_dir(root).join("node").display()
        );
        Error::Unsuitable(problem.into())
    }

    /// Changes the file of the data directory `root`.
    pub(super) fn update(root: &Path, change: impl FnOnce(&mut Self)) -> Result<(), Error> {
        let mut file = Self::read(root)?;
        change(&mut file);
        file.write(root)
    }

    pub(super) fn write(&self, root: &Path) -> Result<(), Error> {
        let text = serde_json::json!(self).to_string();
        replace_file(&log_dir(root).join("node"), &text)
    }
}

pub(super) fn log_dir(root: &Path) -> PathBuf {
    root.join("replica")
}

/// Opens and locks the directory of the log, which is created if it is missing.
pub(super) fn open_disk(root: &Path) -> Result<FileDisk, Error> {
    let dir = log_dir(root);
    create_private(&dir)?;
    sync_dir(root)?;
    crate::embedded::layout::when_unlocked(|| FileDisk::open(&dir).at("cannot open", &dir))
}

/// The settings of a log that keeps `log_bytes`, for ticks of [`TICK`](super::driver::TICK).
pub(super) fn log_options(log_bytes: u64) -> Result<crane_consensus::Options, Error> {
    let defaults = crane_consensus::Options::new(random()?);
    Ok(crane_consensus::Options {
        election_ticks: ELECTION_TICKS as usize,
        heartbeat_ticks: HEARTBEAT_TICKS as usize,
        snapshot_retry_ticks: 10,
        segment_bytes: SEGMENT_BYTES.min(log_bytes / 4).max(64 << 10),
        snapshot_after_bytes: defaults.snapshot_after_bytes.min(log_bytes / 4).max(1),
        keep_bytes: log_bytes,
        ..defaults
    })
}

pub(super) fn random() -> Result<u64, Error> {
    getrandom::u64()
        .map_err(|error| Error::Fatal(format!("the system has no random numbers: {error}").into()))
}

pub(super) fn new_member() -> Result<MemberId, Error> {
    MemberId::new(random()?).map_or_else(new_member, Ok)
}

pub(super) fn new_cluster() -> Result<ClusterId, Error> {
    Ok(ClusterId(
        u128::from(random()?) << 64 | u128::from(random()?),
    ))
}

/// What the log stores as the address of a member: the name of its node, and where that was when it joined.
pub(super) fn label(node: &str, address: &str) -> String {
    format!("{node} {address}")
}

/// The name and the address in a [`label`].
pub(super) fn name_and_address(member: &Member) -> (&str, &str) {
    member
        .address
        .split_once(' ')
        .unwrap_or(("", &member.address))
}

impl From<crane_consensus::Error> for Error {
    fn from(error: crane_consensus::Error) -> Self {
        Self::Unsuitable(error.to_string().into())
    }
}
