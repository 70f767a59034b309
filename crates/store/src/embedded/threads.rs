//! The threads of an embedded store, and how the store stops when one of them ends or panics.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use super::checkpointer::{Checkpointer, Parts};
use super::journal::Journal;
use super::payloads::saver;
use super::shared::Shared;
use super::writer::Writer;
use super::{lock, readers};

/// The journal's thread: writes until the store is closed, then refuses what still comes.
pub(super) fn writer(shared: &Arc<Shared>, journal: Journal, spare_segments: usize) {
    let mut writer = Writer::new(Arc::clone(shared), journal, spare_segments);
    match catch_unwind(AssertUnwindSafe(|| writer.run())) {
        Ok(Ok(())) => shared.work.add(|backlog| backlog.close = true),
        Ok(Err(error)) => shared.fail(&format!("the journal failed: {error}")),
        Err(_) => shared.fail("the journal's thread panicked"),
    }
    // Reports an unknown outcome to the callers of unfinished writes.
    drop(writer);
    let mut jobs = Vec::new();
    while shared.queue.take_late(&mut jobs) {
        for job in jobs.drain(..) {
            job.waiter.tell(Err(shared.stopped()));
        }
    }
}

/// The checkpointer's thread, the last one that holds files: with it the store is closed.
pub(super) fn checkpointer(shared: &Arc<Shared>, parts: Parts) {
    let mut checkpointer = Checkpointer::new(Arc::clone(shared), parts);
    match catch_unwind(AssertUnwindSafe(|| checkpointer.run())) {
        Ok(Ok(())) => {
            checkpointer.finish();
            *lock(&shared.dirs.layout) = None;
            shared.lifecycle.close();
        }
        Ok(Err(error)) => {
            shared.fail(&format!("a checkpoint failed: {error}"));
            checkpointer.die_with_process();
        }
        Err(_) => shared.fail("the checkpointer's thread panicked"),
    }
    shared.work.end();
}

/// A thread that reads runs which are not in memory.
pub(super) fn reader(shared: &Shared) {
    if catch_unwind(AssertUnwindSafe(|| readers::run(shared))).is_err() {
        shared.fail("a reader thread panicked");
    }
}

/// A thread that writes payloads.
pub(super) fn payload_writer(shared: &Arc<Shared>, lane: usize) {
    if catch_unwind(AssertUnwindSafe(|| saver::run(shared, lane))).is_err() {
        shared.fail("a payload thread panicked");
    }
}
