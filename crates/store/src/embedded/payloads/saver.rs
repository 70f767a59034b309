//! The loop of a payload thread, which handles appends that have large values (*payloads*). Small new data goes to the
//! journal together with the append. Larger data is first written to files and synced. A run's *references* keep its
//! payloads from being deleted, and a `Waiter` passes the outcome of a write to its caller.
//!
//! A full disk is handled as in the journal: a new run is refused, and an accepted one waits. Any other error stops the
//! store.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::Arc;

use crane_core::{RunId, Seq, limits};

use super::intake::QueuedAppend;
use super::{Batch, Key, cutter, file, journaled};
use crate::embedded::layout::{At, is_no_space, remove_all, sync_dir};
use crate::embedded::queue::{Job, Task, Waiter};
use crate::embedded::{Shared, lock, read};
use crate::metrics::Trouble;
use crate::{Append, Error, Write};

/// Processes the appends of one *lane* of the intake queue until the store is dropped. There is one lane for small
/// payloads and one for large ones.
pub(crate) fn run(shared: &Arc<Shared>, lane: usize) {
    let intake = &shared.payloads.intake;
    while let Some(QueuedAppend {
        append,
        waiter,
        is_late,
    }) = intake.take(lane)
    {
        let run = append.run;
        let waiter = settling(Arc::clone(shared), run, waiter);
        let (task, waiter) = match is_late {
            true => (Err(shared.stopped()), waiter),
            false => prepare(shared, append, waiter),
        };
        match task {
            Ok(task) => intake.pass_on(run, Some(Job { task, waiter }), &shared.queue),
            Err(error) => {
                waiter.tell(Err(error));
                intake.pass_on(run, None, &shared.queue);
            }
        }
    }
}

/// Prepares an append's payloads. Returns the task for the journal, and the waiter for its outcome.
fn prepare(
    shared: &Arc<Shared>,
    mut append: Append,
    waiter: Waiter,
) -> (Result<Task, Error>, Waiter) {
    // Write no payloads for another epoch, since the journal will refuse that append.
    if append.payloads.is_empty() || append.fence.epoch != shared.epoch {
        return (Ok(Task::Write(Write::Append(append))), waiter);
    }
    if let Err(error) = shared.still_open() {
        return (Err(error), waiter);
    }
    let mut batch = cutter::cut(shared, &append);
    cutter::drop_stored(shared, &mut batch);
    match journaled::reserve(shared, &batch, waiter) {
        Ok(waiter) => {
            let batch = Box::new(batch.into_owned());
            (Ok(Task::WithPayloads(append, batch)), waiter)
        }
        Err(waiter) => {
            let saved = save_when_there_is_space(shared, &append, &batch);
            drop(batch);
            append.payloads = Vec::new();
            (saved.map(|()| Task::Write(Write::Append(append))), waiter)
        }
    }
}

/// Wraps a waiter so that it first marks the append as no longer in progress. Until then, the run's references cannot
/// be removed.
fn settling(shared: Arc<Shared>, run: RunId, waiter: Waiter) -> Waiter {
    Waiter::new(Box::new(move |outcome| {
        match &outcome {
            Ok(()) => shared.payloads.intake.settle(run),
            // The batch may have reached the disk, so keep the references and let the next startup decide.
            Err(Error::Fatal(_)) => {}
            Err(_) => {
                shared.payloads.intake.settle(run);
                shared.work.add(|backlog| backlog.released.push(run));
            }
        }
        waiter.tell(outcome);
    }))
}

fn save_when_there_is_space(
    shared: &Shared,
    append: &Append,
    batch: &Batch<'_>,
) -> Result<(), Error> {
    let is_new = append.expected == Seq(0) && read(&shared.catalog).get(append.run).is_none();
    let mut waiting = None;
    let error = loop {
        shared.still_open()?;
        if is_new && let Some(error) = shared.disk.refusing() {
            return Err(error);
        }
        let Err(error) = save(shared, append.run, batch) else {
            count_saved(shared, append);
            return Ok(());
        };
        if !is_no_space(&error) {
            break error;
        }
        crate::metrics::error(Trouble::JournalSpace);
        waiting.get_or_insert_with(|| shared.disk.wait_for_space());
        if !is_new && shared.payloads.intake.pause() {
            break error;
        }
    };
    shared.fail(&format!("a payload was not written: {error}"));
    Err(shared.stopped())
}

/// Makes a batch durable, whose references must already be counted. It may be called again after an error. `writer`
/// goes into the names of unfinished files, so only one thread at a time may use each value.
pub(super) fn save(shared: &Shared, writer: RunId, batch: &Batch<'_>) -> Result<(), Error> {
    let (dir, references) = (&shared.payloads.dir, &shared.payloads.references);
    // A damaged file is replaced: this run must not rely on it, and the others get their payload back.
    let files = batch.files.iter().map(|(key, bytes)| (*key, &bytes[..]));
    let missing =
        Vec::from_iter(files.filter(|(key, bytes)| !file::has(&dir.path(*key), key.hash(), bytes)));
    lock(references)
        .unsynced
        .extend(missing.iter().map(|(key, _)| *key));
    for some in missing.chunks(limits::PAYLOAD_FILES) {
        let written = write_files(shared, writer, some);
        if written.as_ref().is_err_and(is_no_space) {
            for (key, _) in some {
                // Free this space, which the journal needs more. The next startup removes any leftovers.
                let _ = remove_all(&dir.unfinished(*key, writer));
            }
        }
        written?;
    }
    for ((run, hash), bytes) in &batch.references {
        let path = dir.reference(*hash, *run, *bytes);
        shared
            .faults
            .pass("payload.reference")
            .at("cannot create", &path)?;
        File::create(&path).at("cannot create", &path)?;
    }
    if shared
        .faults
        .hit("payload.directory_sync")
        .at("cannot sync", &dir.0)?
    {
        let named = batch.references.keys().map(|(_, hash)| *hash);
        let all = named.chain(batch.files.keys().copied().map(Key::hash));
        let folders: BTreeSet<_> = all.map(|hash| dir.folder_of(hash)).collect();
        for folder in folders {
            // A failed sync is fatal even if the disk was only full: a second sync may succeed without writing
            // anything.
            sync_dir(&folder).map_err(|error| Error::Fatal(error.to_string().into()))?;
        }
        shared
            .faults
            .pass("payload.directory_synced")
            .at("cannot sync", &dir.0)?;
    }
    lock(references)
        .unsynced
        .retain(|key| !batch.files.contains_key(key));
    shared.disk.look_again();
    Ok(())
}

/// Writes the payloads of an append and their references without a sync, for a replica. Returns the files and
/// directories that must be synced before the journal gets the append.
pub(crate) fn write_unsynced(shared: &Shared, append: &Append) -> Result<Vec<PathBuf>, Error> {
    let (dir, run) = (&shared.payloads.dir, append.run);
    let (batch, mut unsynced) = (cutter::cut(shared, append), Vec::new());
    for (key, bytes) in batch.files {
        let (content, hash) = (dir.path(key), key.hash());
        if !file::has(&content, hash, &bytes) {
            let path = dir.unfinished(key, run);
            file::write_bytes(&path, &hash, &bytes).at("cannot write", &path)?;
            fs::rename(&path, &content).at("cannot rename", &path)?;
        }
        // Sync even a file that already existed, since a killed process may have left it unsynced.
        unsynced.extend([content, dir.folder_of(hash)]);
    }
    for ((_, hash), bytes) in batch.references {
        let reference = dir.reference(hash, run, bytes);
        File::create(&reference).at("cannot create", &reference)?;
    }
    count_saved(shared, append);
    shared.disk.look_again();
    Ok(unsynced)
}

/// Counts the payloads of an append that are durable, and wakes the checkpointer after enough of them.
pub(super) fn count_saved(shared: &Shared, append: &Append) {
    let bytes = append.payload_bytes();
    shared.metrics.payload_bytes.increment(bytes as u64);
    shared.work.add(|backlog| backlog.payload_bytes += bytes);
}

/// Writes all files before it syncs the first, so that they share commits of the file system.
fn write_files(shared: &Shared, writer: RunId, files: &[(Key, &[u8])]) -> Result<(), Error> {
    let (dir, faults) = (&shared.payloads.dir, &shared.faults);
    let mut written = Vec::with_capacity(files.len());
    for (key, bytes) in files {
        let path = dir.unfinished(*key, writer);
        faults.pass("payload.write").at("cannot write", &path)?;
        let file = file::write_bytes(&path, &key.hash(), bytes).at("cannot write", &path)?;
        written.push((file, path, *key));
    }
    if faults.hit("payload.sync").at("cannot sync", &dir.0)? {
        for (file, path, _) in &written {
            file.sync_data().at("cannot sync", path)?;
        }
        faults.pass("payload.synced").at("cannot sync", &dir.0)?;
    }
    for (_, path, key) in written {
        fs::rename(&path, dir.path(key)).at("cannot rename", &path)?;
    }
    Ok(())
}
