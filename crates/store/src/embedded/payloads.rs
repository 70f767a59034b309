//! Stores *payloads*, the large values that are kept apart from their events, as reference-counted files. A payload is
//! either one whole file, or a *recipe* that lists *chunks* which it shares with similar payloads. Each run that uses
//! (*names*) a payload has an empty file as its *reference*.
//!
//! ```text
//!   submit ──> intake ──> payload thread: count, cut ──> write, sync, rename, reference, sync directory ──> journal
//!                                                    └─> journal, if little is new ──> checkpointer: the same, later
//!   retention, a refused append, a start ──> checkpointer: release the run's references
//!
//!   payloads/3/3fa9..             a payload or a chunk; it has this name only when it is complete and synced
//!   payloads/3/3fa9...recipe      a payload in parts; a start counts the chunks from these files
//!   payloads/3/3fa9...RUN.BYTES   a reference; a start counts them from the names alone
//!   payloads/3/3fa9...RUN.new     a payload that is being written
//! ```
//!
//! Architecture Invariant: each file and reference that an append needs is either in the append's journal frame, or
//! durable before that frame is written. A run's references are removed only while the run is not in the catalog and
//! has no append in progress. A payload is removed with its last reference, and a chunk with its last payload.
//!
//! A writer counts its references before it looks at a file, and files are removed under the lock of those counts. So
//! either the payload stays, or the writer finds it gone and writes it again. Removals are not synced, and startup
//! repeats them. The reference of an append that never reached the journal stays as long as its run, if that exists.

mod cutter;
pub(crate) mod file;
pub(crate) mod intake;
pub(crate) mod journaled;
pub(crate) mod recipe;
mod references;
pub(crate) mod saver;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crane_core::RunId;
use crane_core::payload::PayloadHash;

use super::layout::{At, remove_all, sync_dir};
use super::queue::{Job, Task, Waiter};
use super::{Mutex, Shared, lock, read};
use crate::catalog::Catalog;
use crate::history::History;
use crate::{Append, Error, Write};
use cutter::Cutter;
use intake::Intake;
use journaled::Unsaved;
use recipe::Contents;
use references::References;

/// The number of subdirectories, one for each first digit of the hash. A single directory of ext4 holds only a few
/// million names.
const FOLDERS: u8 = 16;

/// Identifies a file with content. Chunks sort before the recipes that name them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Key {
    /// All bytes of a payload or a chunk. A payload that has both files is read from this one.
    Whole(PayloadHash),
    /// The recipe of a payload.
    Recipe(PayloadHash),
}

impl Key {
    /// The name of the payload or chunk.
    pub(crate) fn hash(self) -> PayloadHash {
        let (Self::Whole(hash) | Self::Recipe(hash)) = self;
        hash
    }
}

/// Files and references that become durable together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Batch<'a> {
    /// The references, each with the size of its payload.
    pub(crate) references: BTreeMap<(RunId, PayloadHash), u64>,
    pub(crate) files: BTreeMap<Key, Cow<'a, [u8]>>,
}

impl Batch<'_> {
    fn into_owned(self) -> Batch<'static> {
        let files = self.files.into_iter();
        Batch {
            references: self.references,
            files: files
                .map(|(key, bytes)| (key, Cow::Owned(bytes.into_owned())))
                .collect(),
        }
    }
}

/// The payload directory, which knows the paths of its files.
#[derive(Debug)]
pub(crate) struct PayloadDir(pub(crate) PathBuf);

impl PayloadDir {
    fn folder(&self, digit: u8) -> PathBuf {
        self.0.join(format!("{digit:x}"))
    }

    fn folder_of(&self, hash: PayloadHash) -> PathBuf {
        self.folder(hash.0[0] / FOLDERS)
    }

    /// The file with this content.
    pub(crate) fn path(&self, key: Key) -> PathBuf {
        match key {
            Key::Whole(hash) => self.content(hash),
            Key::Recipe(hash) => self.content(hash).with_extension("recipe"),
        }
    }

    /// The file of a whole payload or of a chunk.
    pub(crate) fn content(&self, hash: PayloadHash) -> PathBuf {
        self.folder_of(hash).join(hash.to_string())
    }

    /// The path of the empty file that is a run's reference to a payload of `bytes` bytes.
    pub(crate) fn reference(&self, hash: PayloadHash, run: RunId, bytes: u64) -> PathBuf {
        self.folder_of(hash).join(format!("{hash}.{run}.{bytes}"))
    }

    fn unfinished(&self, key: Key, run: RunId) -> PathBuf {
        let mut path = self.path(key).into_os_string();
        path.push(format!(".{run}.new"));
        path.into()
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
    cutter: Cutter,
}

impl PayloadFiles {
    /// Counts the references in `dir` and in the journal, and removes unfinished files and those that nothing names.
    pub(crate) fn open(
        dir: PathBuf,
        mut unsaved: Unsaved,
        segment_bytes: u64,
    ) -> Result<Self, Error> {
        let dir = PayloadDir(dir);
        unsaved.choose_recipes(&dir);
        let (mut references, mut files) = (References::default(), unsaved.keys());
        for ((run, hash), bytes) in &unsaved.references {
            references.add(*run, *hash, *bytes);
        }
        for digit in 0..FOLDERS {
            let folder = dir.folder(digit);
            fs::create_dir_all(&folder).at("cannot create", &folder)?;
            let found = scan(&folder, &mut references)?;
            if !found.is_empty() {
                // A killed process may have left directory entries unsynced, and their copies in the journal may be
                // dropped from now on.
                sync_dir(&folder)?;
            }
            files.extend(found);
        }
        sync_dir(&dir.0)?;
        let journaled_bytes = journaled::limit(segment_bytes);
        let payloads = Self {
            dir,
            intake: Intake::new(journaled_bytes),
            references: Mutex::new(references),
            unsaved: Mutex::new(unsaved),
            journaled_bytes,
            cutter: Cutter::default(),
        };
        payloads.count(&files)?;
        Ok(payloads)
    }

    /// Counts the files that a start has found, and removes those that nothing names.
    fn count(&self, files: &[Key]) -> Result<(), Error> {
        let mut references = lock(&self.references);
        for key in files {
            match *key {
                Key::Whole(hash) => references.store_whole(hash),
                Key::Recipe(hash) => match self.contents().recipe(hash) {
                    Ok(Some(recipe)) => {
                        references.store(hash, recipe.literals.end as u64, &recipe.parts)
                    }
                    // Whoever reads this payload gets the error, and no other payload depends on it.
                    Ok(None) | Err(Error::Corrupt { .. }) => {}
                    Err(error) => return Err(error),
                },
            }
        }
        let mut unnamed = files.iter().filter(|key| !references.has(key.hash()));
        unnamed.try_for_each(|key| self.remove(*key))
    }

    fn remove(&self, key: Key) -> Result<(), Error> {
        lock(&self.unsaved).remove(key);
        remove_all(&self.dir.path(key))
    }

    /// Where payloads are read.
    pub(crate) fn contents(&self) -> Contents<'_> {
        Contents(&self.dir, &self.unsaved)
    }

    /// At startup: counts the payloads of the runs in history for retention, and returns the runs that have references
    /// but do not exist.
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

/// Counts the references of one folder, and returns its contents. Files with other names stay as they are.
fn scan(folder: &Path, references: &mut References) -> Result<Vec<Key>, Error> {
    let mut payloads = Vec::new();
    for entry in fs::read_dir(folder).at("cannot list", folder)? {
        let name = entry.at("cannot list", folder)?.file_name();
        let mut fields = name.to_str().unwrap_or_default().splitn(3, '.');
        let Some(Ok(hash)) = fields.next().map(str::parse) else {
            continue;
        };
        match (fields.next(), fields.next()) {
            (None, _) => payloads.push(Key::Whole(hash)),
            (Some("recipe"), None) => payloads.push(Key::Recipe(hash)),
            (_, Some(rest)) if rest.ends_with("new") => remove_all(&folder.join(&name))?,
            (Some(run), Some(bytes)) => {
                if let (Ok(run), Ok(bytes)) = (run.parse(), bytes.parse()) {
                    references.add(run, hash, bytes);
                }
            }
            (Some(_), _) => {}
        }
    }
    Ok(payloads)
}

/// Sends an append to the journal: directly, or through a payload thread.
pub(crate) fn submit(shared: &Shared, append: Append, waiter: Waiter) {
    let intake = &shared.payloads.intake;
    if !append.payloads.is_empty() || intake.has(append.run) {
        return intake.push(append, waiter);
    }
    let task = Task::Write(Write::Append(append));
    shared.queue.push(Job { task, waiter });
}

/// Removes a run's references, and the payloads that no other run uses, unless the run exists or is about to.
pub(crate) fn release(shared: &Shared, run: RunId) -> Result<(), Error> {
    let payloads = &shared.payloads;
    // A replica adds the references of a run before the run, while it holds this lock.
    let _applying = shared.behind.as_ref().map(|behind| lock(&behind.pending));
    let mut references = lock(&payloads.references);
    // Check in this order, since an append stays in progress until its run is in the catalog.
    if payloads.intake.is_in_progress(run) || read(&shared.catalog).get(run).is_some() {
        return Ok(());
    }
    lock(&payloads.unsaved).forget(run);
    for (hash, size) in references.of(run) {
        for key in references.freed_by(hash) {
            payloads.remove(key)?;
            references.unsynced.remove(&key);
        }
        let path = payloads.dir.reference(hash, run, size);
        shared
            .faults
            .pass("payload.retire")
            .at("cannot remove", &path)?;
        remove_all(&path)?;
        references.remove(run, hash);
    }
    Ok(())
}
