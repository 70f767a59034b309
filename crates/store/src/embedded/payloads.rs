//! Payloads: a file for each, and an empty file for each run that names it.
//!
//! ```text
//!   submit ──> intake ──> payload thread: count, write, sync, rename, reference, sync directory ──> journal
//!          └─> journal, with small payloads ──> checkpointer: the same steps, later (see `journaled`)
//!   retention, a refused append, a start ──> checkpointer: release the run's references
//!
//!   payloads/3/3fa9..             the payload; it has this name only when it is complete and synced
//!   payloads/3/3fa9...RUN.BYTES   a reference; a start counts them from the names alone
//!   payloads/3/3fa9...RUN.new     a payload that is being written
//! ```
//!
//! Architecture Invariant: a payload is in the frame of the batch that names it, or else it and its reference are
//! durable before the journal gets that batch. The references of a run go only while it is neither in the catalog nor
//! has an append in progress, and a payload goes with its last reference.
//!
//! A writer counts its reference before it looks at a file, and files are removed under the lock of the counts: so
//! the payload stays, or the writer finds it gone and writes it again. Removals are not synced; a start repeats them.
//! The reference of an append that never reached the journal stays as long as its run, if that exists.

pub(crate) mod file;
pub(crate) mod intake;
pub(crate) mod journaled;
mod references;
pub(crate) mod saver;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crane_core::RunId;
use crane_core::payload::PayloadHash;

use super::layout::{At, remove_all, sync_dir};
use super::queue::{Job, Task, Waiter};
use super::{Mutex, Shared, lock, read};
use crate::catalog::Catalog;
use crate::history::History;
use crate::{Append, Error, Write};
use intake::Intake;
use journaled::Unsaved;
use references::References;

/// Subdirectories, by the first digit of the hash: one directory of ext4 holds only some million names.
const FOLDERS: u8 = 16;

/// The names of the files.
#[derive(Debug)]
pub(crate) struct PayloadDir(pub(crate) PathBuf);

impl PayloadDir {
    fn folder(&self, digit: u8) -> PathBuf {
        self.0.join(format!("{digit:x}"))
    }

    fn folder_of(&self, hash: PayloadHash) -> PathBuf {
        self.folder(hash.0[0] / FOLDERS)
    }

    /// The file of a payload.
    pub(crate) fn content(&self, hash: PayloadHash) -> PathBuf {
        self.folder_of(hash).join(hash.to_string())
    }

    /// The file that keeps a payload of so many bytes for a run.
    pub(crate) fn reference(&self, hash: PayloadHash, run: RunId, bytes: u64) -> PathBuf {
        self.folder_of(hash).join(format!("{hash}.{run}.{bytes}"))
    }

    fn unfinished(&self, hash: PayloadHash, run: RunId) -> PathBuf {
        self.folder_of(hash).join(format!("{hash}.{run}.new"))
    }
}

/// The payloads of a store.
#[derive(Debug)]
pub(crate) struct PayloadFiles {
    pub(crate) dir: PayloadDir,
    pub(crate) intake: Intake,
    /// Held while files are removed, so never taken by a caller or by the journal's thread.
    pub(crate) references: Mutex<References>,
    /// No other lock is taken under this one.
    pub(crate) unsaved: Mutex<Unsaved>,
    /// Bytes of payloads that one append may bring into the journal.
    journaled_bytes: usize,
}

impl PayloadFiles {
    /// Counts the references in `dir`, and removes unfinished files and payloads without a reference.
    pub(crate) fn open(dir: PathBuf, unsaved: Unsaved, segment_bytes: u64) -> Result<Self, Error> {
        let dir = PayloadDir(dir);
        let mut references = References::default();
        for digit in 0..FOLDERS {
            let folder = dir.folder(digit);
            fs::create_dir_all(&folder).at("cannot create", &folder)?;
            let found = scan(&folder, &mut references)?;
            if !found.is_empty() {
                // A killed process may have left names without a sync, and the journal's copy may go from now on.
                sync_dir(&folder)?;
            }
            for hash in found {
                if !references.has(hash) {
                    remove_all(&dir.content(hash))?;
                }
            }
        }
        sync_dir(&dir.0)?;
        Ok(Self {
            dir,
            intake: Intake::default(),
            references: Mutex::new(references),
            unsaved: Mutex::new(unsaved),
            journaled_bytes: journaled::limit(segment_bytes),
        })
    }

    /// At a start: counts the payloads of the runs in history, and returns the runs that have references and do
    /// not exist.
    pub(crate) fn reconcile(&self, catalog: &Catalog, history: &mut History) -> Vec<RunId> {
        let mut references = lock(&self.references);
        let (mut unknown, mut ended) = (Vec::new(), Vec::new());
        for run in references.runs() {
            match catalog.get(run) {
                Some(entry) => ended.extend(entry.place.map(|place| (place, run))),
                None => unknown.push(run),
            }
        }
        ended.sort_unstable();
        for (place, run) in ended {
            history.add_payload_bytes(place, references.end(run));
        }
        unknown
    }
}

/// Counts the references of one folder, and returns its payloads. Files with other names stay as they are.
fn scan(folder: &Path, references: &mut References) -> Result<Vec<PayloadHash>, Error> {
    let mut payloads = Vec::new();
    for entry in fs::read_dir(folder).at("cannot list", folder)? {
        let name = entry.at("cannot list", folder)?.file_name();
        let mut fields = name.to_str().unwrap_or_default().splitn(3, '.');
        let Some(Ok(hash)) = fields.next().map(str::parse) else {
            continue;
        };
        match (fields.next().map(str::parse), fields.next()) {
            (None, _) => payloads.push(hash),
            (Some(Ok(_)), Some("new")) => remove_all(&folder.join(&name))?,
            (Some(Ok(run)), Some(bytes)) => {
                if let Ok(bytes) = bytes.parse() {
                    references.add(run, hash, bytes);
                }
            }
            (Some(_), _) => {}
        }
    }
    Ok(payloads)
}

/// Sends an append to the journal: directly, or through a payload thread.
pub(crate) fn submit(shared: &Arc<Shared>, append: Append, waiter: Waiter) {
    let intake = &shared.payloads.intake;
    if intake.has(append.run) {
        return intake.push(append, waiter);
    }
    match journaled::reserve(shared, &append, waiter) {
        Ok(waiter) => {
            let task = Task::Write(Write::Append(append));
            shared.queue.push(Job { task, waiter });
        }
        Err(waiter) => intake.push(append, waiter),
    }
}

/// Removes the references of a run unless it exists or is about to, and the payloads that only it has named.
pub(crate) fn release(shared: &Shared, run: RunId) -> Result<(), Error> {
    let payloads = &shared.payloads;
    // A replica adds the references of a run before the run, while it holds this lock.
    let _applying = shared.behind.as_ref().map(|behind| lock(&behind.pending));
    let mut references = lock(&payloads.references);
    // In this order: an append is in progress until its run is in the catalog.
    let is_in_progress = payloads.intake.is_in_progress(run);
    let catalog = read(&shared.catalog);
    if catalog.get(run).is_some() {
        return Ok(());
    }
    // Under this lock: a new run with the same id comes into the catalog together with its unsaved payloads.
    lock(&payloads.unsaved).forget(run);
    drop(catalog);
    if is_in_progress {
        return Ok(());
    }
    let named: Vec<_> = references.of(run).collect();
    for (hash, counted) in named {
        if counted.runs == 1 {
            remove_all(&payloads.dir.content(hash))?;
        }
        let path = payloads.dir.reference(hash, run, counted.bytes);
        shared
            .faults
            .pass("payload.retire")
            .at("cannot remove", &path)?;
        remove_all(&path)?;
        references.remove(run, hash);
    }
    Ok(())
}
