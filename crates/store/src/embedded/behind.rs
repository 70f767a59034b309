//! The write-behind journal of a replica. The replicated log has already made each command durable, so the journal is
//! written later, and an acknowledgement waits for only one sync on each node.
//!
//! ```text
//!   applier ──> pending records ── seal, with the mark ──> frames ── flush ──> files synced, journal
//! ```
//!
//! A *frame* is one batch of journal records. Every frame ends with the *mark*, a row that names the last command in
//! it, and startup continues with the next command of the log. The *horizon* is retention's cutoff time.
//!
//! Architecture Invariant: sled, history and the large table are never ahead of the journal. The checkpointer flushes
//! between reading a state and storing it, so no command is ever applied to a state that includes a later one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};

use crane_core::Json;

use super::frame::Builder;
use super::horizon::{Horizon, Wanted};
use super::journal::Journal;
use super::layout::remove_all;
use super::{Mutex, Shared, horizon, lock, record};
use crate::tables::REPLICA;
use crate::{Error, RowWrite, Table};

/// The key of the mark.
pub(crate) const MARK: &str = "applied";

/// The state of a replica's journal. Its locks must be taken in the order of the fields.
#[derive(Debug)]
pub(crate) struct Behind {
    /// Held by the checkpointer during one pass of its loop (a *turn*), and by the applier while it removes expired
    /// runs that are not in the files of ended runs yet.
    pub(crate) turn: Mutex<()>,
    written: Mutex<Written>,
    /// Held by the applier for a whole command.
    pub(crate) pending: Mutex<Pending>,
    /// The horizon that this node's retention asks for.
    wanted: Mutex<Arc<Wanted>>,
}

/// The journal, and the sealed frames that are waiting to be written to it.
#[derive(Debug)]
pub(crate) struct Written {
    journal: Journal,
    frames: VecDeque<Unwritten>,
    horizon: Horizon,
}

/// A frame, and the files that it relies on.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    frame: Builder,
    /// Files and directories to sync before the frame is written.
    pub(crate) unsynced: BTreeSet<PathBuf>,
    /// Files to remove afterwards.
    pub(crate) spent: Vec<PathBuf>,
}

/// The records of commands that are visible and not in the journal.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) open: Unwritten,
    sealed: Vec<Unwritten>,
    /// The number of the next record.
    pub(crate) lsn: u64,
    /// The mark of the last command, unless a sealed frame has it.
    pub(crate) mark: Option<Json>,
    pub(crate) horizon: Horizon,
}

impl Behind {
    /// Continues where `journal` ends.
    pub(crate) fn new(journal: Journal, horizon: Horizon) -> Self {
        let pending = Pending {
            open: Unwritten::default(),
            sealed: Vec::new(),
            lsn: journal.lsn(),
            mark: None,
            horizon: horizon.clone(),
        };
        Self {
            turn: Mutex::new(()),
            written: Mutex::new(Written {
                journal,
                frames: VecDeque::new(),
                horizon,
            }),
            pending: Mutex::new(pending),
            wanted: Mutex::new(Arc::default()),
        }
    }

    /// Whether sealed frames or unsynced files are waiting, so that the checkpointer should flush.
    pub(crate) fn is_due(&self) -> bool {
        let pending = lock(&self.pending);
        !pending.sealed.is_empty() || !pending.open.unsynced.is_empty()
    }

    /// Writes all complete commands to the journal, which stays unchanged while the returned guard lives. It may be
    /// called again after the disk was full.
    pub(crate) fn flush(&self, shared: &Shared) -> Result<MutexGuard<'_, Written>, Error> {
        let mut guard = lock(&self.written);
        let written = &mut *guard;
        let horizon = {
            let mut pending = lock(&self.pending);
            // Check under this lock, since the applier stops the store before it leaves a command half done.
            shared.still_open()?;
            pending.seal(shared);
            written.frames.extend(pending.sealed.drain(..));
            pending.horizon.clone()
        };
        while let Some(next) = written.frames.front_mut() {
            if let Err(error) = next.write(shared, &mut written.journal) {
                if !super::layout::is_no_space(&error) {
                    shared.fail(&format!("the journal failed: {error}"));
                }
                return Err(error);
            }
            for path in written
                .frames
                .pop_front()
                .into_iter()
                .flat_map(|done| done.spent)
            {
                remove_all(&path)?;
            }
        }
        if horizon != written.horizon {
            horizon::write(&shared.dirs.root, &horizon)?;
            written.horizon = horizon;
        }
        Ok(guard)
    }

    /// The horizon on disk.
    pub(crate) fn horizon(&self) -> Horizon {
        lock(&self.written).horizon.clone()
    }

    /// Notes the horizon that retention asks for.
    pub(crate) fn ask_for(&self, wanted: Wanted) {
        *lock(&self.wanted) = Arc::new(wanted);
    }

    /// The horizon that retention has last asked for.
    pub(crate) fn wanted(&self) -> Arc<Wanted> {
        Arc::clone(&lock(&self.wanted))
    }
}

impl Unwritten {
    fn write(&mut self, shared: &Shared, journal: &mut Journal) -> Result<(), Error> {
        while let Some(path) = self.unsynced.pop_first() {
            match File::open(&path).and_then(|file| file.sync_all()) {
                // A failed sync is fatal even if the disk was only full: a second sync may succeed without writing
                // anything.
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(Error::Fatal(
                        format!("cannot sync {}: {error}", path.display()).into(),
                    ));
                }
                Ok(()) | Err(_) => {}
            }
        }
        journal.commit(&mut self.frame)?;
        shared
            .metrics
            .journal_bytes
            .increment(self.frame.len() as u64);
        Ok(())
    }
}

impl Pending {
    /// Adds one record, which `write` appends to the frame.
    pub(crate) fn record(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        self.open.frame.record(write);
        self.lsn += 1;
    }

    /// Records a write of rows and makes it visible.
    pub(crate) fn put_rows(&mut self, shared: &Shared, write: &RowWrite) {
        self.record(|out| record::put_rows(out, write));
        if write.table.is_large() {
            return shared.apply_large(write.texts(), self.lsn);
        }
        let mut rows = lock(&shared.rows);
        rows.data.apply(write);
        rows.lsn = self.lsn;
    }

    /// Writes a row of the table that holds the state of replication.
    pub(crate) fn put_state(&mut self, shared: &Shared, key: &str, value: Json) {
        let rows = BTreeMap::from([(key.to_owned(), Some(value))]);
        self.put_rows(shared, &RowWrite::new(Table::shared(REPLICA), rows));
    }

    /// Whether the open frame should be sealed after this command.
    pub(crate) fn is_full(&self) -> bool {
        self.open.frame.is_full()
    }

    /// Ends the open frame, if it has a command.
    pub(crate) fn seal(&mut self, shared: &Shared) {
        if let Some(mark) = self.mark.take() {
            self.put_state(shared, MARK, mark);
            self.sealed.push(std::mem::take(&mut self.open));
        }
    }
}
