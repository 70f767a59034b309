//! A payload thread: makes the payloads of an append durable, then passes the append on to the journal.
//!
//! A full disk means what it means to the journal: a new run is refused, and an accepted one waits. Any other error
//! stops the store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::Arc;

use crane_core::payload::Payload;
use crane_core::{RunId, Seq, limits};

use super::file;
use super::intake::QueuedAppend;
use crate::embedded::layout::{At, is_no_space, remove_all, sync_dir};
use crate::embedded::queue::{Job, Task, Waiter};
use crate::embedded::{Shared, lock, read};
use crate::metrics::Trouble;
use crate::{Append, Error, Write};

/// Works until the store is gone.
pub(crate) fn run(shared: &Arc<Shared>) {
    let intake = &shared.payloads.intake;
    while let Some(QueuedAppend {
        mut append,
        waiter,
        is_late,
    }) = intake.take()
    {
        let run = append.run;
        let waiter = settling(Arc::clone(shared), run, waiter);
        let saved = match is_late {
            true => Err(shared.stopped()),
            false => save_when_there_is_space(shared, &append),
        };
        append.payloads = Vec::new();
        let task = Task::Write(Write::Append(append));
        match saved {
            Ok(()) => intake.pass_on(run, Some(Job { task, waiter }), &shared.queue),
            Err(error) => {
                waiter.tell(Err(error));
                intake.pass_on(run, None, &shared.queue);
            }
        }
    }
}

/// A waiter that ends the protection of the run's references before it reports the outcome.
fn settling(shared: Arc<Shared>, run: RunId, waiter: Waiter) -> Waiter {
    Waiter::new(Box::new(move |outcome| {
        match &outcome {
            Ok(()) => shared.payloads.intake.settle(run),
            // The batch may be on disk: the next start decides.
            Err(Error::Fatal(_)) => {}
            Err(_) => {
                shared.payloads.intake.settle(run);
                shared.work.add(|backlog| backlog.released.push(run));
            }
        }
        waiter.tell(outcome);
    }))
}

fn save_when_there_is_space(shared: &Shared, append: &Append) -> Result<(), Error> {
    // The journal refuses another epoch.
    if append.payloads.is_empty() || append.fence.epoch != shared.epoch {
        return Ok(());
    }
    let is_new = append.expected == Seq(0) && read(&shared.catalog).get(append.run).is_none();
    let named = append.payloads.iter();
    let named = Vec::from_iter(named.map(|payload| (append.run, payload.clone())));
    let mut waiting = None;
    let error = loop {
        shared.still_open()?;
        if is_new && let Some(error) = shared.disk.refusing() {
            return Err(error);
        }
        let Err(error) = save(shared, append.run, &named) else {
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

/// Makes payloads and the references of their runs durable. May be repeated after an error. `writer` is in the names of
/// unfinished files, and only one thread at a time may use it.
pub(super) fn save(
    shared: &Shared,
    writer: RunId,
    named: &[(RunId, Payload)],
) -> Result<(), Error> {
    let dir = &shared.payloads.dir;
    let payloads: BTreeMap<_, _> = named
        .iter()
        .map(|(_, payload)| (payload.hash, payload))
        .collect();
    let mut references = lock(&shared.payloads.references);
    for (run, payload) in named {
        references.add(*run, payload.hash, payload.value.size() as u64);
    }
    shared.metrics.storage_payloads.set(references.bytes as f64);
    drop(references);
    // A damaged file is replaced: this run must not rely on it, and the others get their payload back.
    let is_missing = |payload: &&Payload| !file::is_valid(&dir.content(payload.hash), payload.hash);
    let missing: Vec<&Payload> = payloads.values().copied().filter(is_missing).collect();
    for some in missing.chunks(limits::PAYLOAD_FILES) {
        let written = write_files(shared, writer, some);
        if written.as_ref().is_err_and(is_no_space) {
            for payload in some {
                // The journal needs this space more. What stays is removed by the next start.
                let _ = remove_all(&dir.unfinished(payload.hash, writer));
            }
        }
        written?;
    }
    for (run, payload) in named {
        let path = dir.reference(payload.hash, *run, payload.value.size() as u64);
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
        let folders: BTreeSet<_> = payloads.keys().map(|hash| dir.folder_of(*hash)).collect();
        for folder in folders {
            // Even for want of space: a second sync may succeed without writing anything.
            sync_dir(&folder).map_err(|error| Error::Fatal(error.to_string().into()))?;
        }
        shared
            .faults
            .pass("payload.directory_synced")
            .at("cannot sync", &dir.0)?;
    }
    shared.disk.look_again();
    Ok(())
}

/// Writes the payloads of an append and their references without a sync, for a replica. Returns the files and
/// directories that must be synced before the journal gets the append.
pub(crate) fn write_unsynced(shared: &Shared, append: &Append) -> Result<Vec<PathBuf>, Error> {
    let (dir, run) = (&shared.payloads.dir, append.run);
    let mut unsynced = Vec::new();
    for payload in &append.payloads {
        let (hash, bytes) = (payload.hash, payload.value.size() as u64);
        lock(&shared.payloads.references).add(run, hash, bytes);
        let content = dir.content(hash);
        if !file::is_valid(&content, hash) {
            let path = dir.unfinished(hash, run);
            file::write(&path, payload).at("cannot write", &path)?;
            fs::rename(&path, &content).at("cannot rename", &path)?;
        }
        let reference = dir.reference(hash, run, bytes);
        File::create(&reference).at("cannot create", &reference)?;
        // Also a file that was there: a process that was killed may have left it without a sync.
        unsynced.extend([content, dir.folder_of(hash)]);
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
fn write_files(shared: &Shared, writer: RunId, payloads: &[&Payload]) -> Result<(), Error> {
    let (dir, faults) = (&shared.payloads.dir, &shared.faults);
    let mut written = Vec::with_capacity(payloads.len());
    for payload in payloads {
        let path = dir.unfinished(payload.hash, writer);
        faults.pass("payload.write").at("cannot write", &path)?;
        let file = file::write(&path, payload).at("cannot write", &path)?;
        written.push((file, path, payload.hash));
    }
    if faults.hit("payload.sync").at("cannot sync", &dir.0)? {
        for (file, path, _) in &written {
            file.sync_data().at("cannot sync", path)?;
        }
        faults.pass("payload.synced").at("cannot sync", &dir.0)?;
    }
    for (_, path, hash) in written {
        fs::rename(&path, dir.content(hash)).at("cannot rename", &path)?;
    }
    Ok(())
}
