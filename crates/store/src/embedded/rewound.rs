//! Records a [rewind](crate::rewinds) in a data directory: the store may have lost acknowledged writes, for example
//! through a restore. That record, the *mark*, is a row in the store.
//!
//! Anything that loses data first leaves a *note*, the file `REWOUND`. Startup turns the note into the mark, and only
//! then removes the note. So a crash can mark a store twice, but never leaves it unmarked.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use crane_core::Timestamp;
use crane_core::run::{Extent, Rewinds};
use serde::{Deserialize, Serialize};

use super::layout::{At, Layout, is_store, lock_out_older, remove_all, replace_file, sync_dir};
use super::{EmbeddedStore, lock, read};
use crate::catalog::Catalog;
use crate::metrics::Trouble;
use crate::rows::RowData;
use crate::tables::REWINDS;
use crate::{Error, Filter, Page, RowWrite, Table, rewinds};

/// The file with the note.
pub(super) const FILE: &str = "REWOUND";

/// A rewind that is noted in the file `REWOUND`, but not yet marked in the store.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) extent: Extent,
    pub(crate) cause: String,
    /// When an operator left the note, if one did. An operator may leave it on several members.
    pub(crate) left_at: Option<Timestamp>,
}

impl Note {
    pub(crate) fn new(extent: Extent, cause: &str) -> Self {
        Self {
            extent,
            cause: cause.to_owned(),
            left_at: None,
        }
    }

    /// Reads the note in `dir`. A damaged note counts as a certain rewind.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, Error> {
        let path = dir.join(FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes.at("cannot read", &path)?,
        };
        let damaged = |_| Self::new(Extent::Certain, "the file REWOUND");
        Ok(Some(serde_json::from_slice(&bytes).unwrap_or_else(damaged)))
    }

    /// Writes the note into `dir`, unless a note of a graver rewind is there.
    pub(crate) fn leave(&self, dir: &Path) -> Result<(), Error> {
        if Self::read(dir)?.is_none_or(|other| other.extent <= self.extent) {
            replace_file(&dir.join(FILE), &serde_json::json!(self).to_string())?;
        }
        if self.extent == Extent::Certain && is_store(dir) {
            lock_out_older(dir)?;
        }
        Ok(())
    }

    /// Removes the note in `dir`, whose mark is durable.
    pub(crate) fn remove(dir: &Path) -> Result<(), Error> {
        remove_all(&dir.join(FILE))?;
        sync_dir(dir)
    }

    /// The write that adds this note's mark to the store that has this catalog and these rows.
    pub(super) fn to_write(
        &self,
        now: Timestamp,
        catalog: &Catalog,
        rows: &RowData,
    ) -> Result<RowWrite, Error> {
        let newest = catalog.list(&Filter::default(), Page::new(0, 1));
        let mut marks = marks_in(rows)?;
        marks.mark(rewinds::after(&newest, now), self.extent, &self.cause);
        let row = (rewinds::KEY.to_owned(), Some(rewinds::encode(&marks)));
        Ok(RowWrite::new(Table::shared(REWINDS), [row].into()))
    }
}

/// Marks the stopped store in `dir` as certainly rewound, from its next start on. It may be that of a member.
///
/// # Errors
/// [`Error::InUse`] while a node has it open, [`Error::Io`].
pub fn mark_rewound(dir: &Path, now: Timestamp, cause: &str) -> Result<(), Error> {
    let _lock = Layout::inspect(dir)?;
    let note = Note {
        left_at: Some(now),
        ..Note::new(Extent::Certain, cause)
    };
    note.leave(dir)
}

/// Notes that damaged records of the store in `dir` are about to be dropped.
pub(super) fn accept_loss(dir: &Path) -> Result<(), Error> {
    crate::metrics::error(Trouble::CorruptionAccepted);
    Note::new(Extent::Certain, "store.accept_corruption").leave(dir)
}

/// The marks among these rows.
pub(super) fn marks_in(rows: &RowData) -> Result<Rewinds, Error> {
    rewinds::parse(rows.row(&Table::shared(REWINDS), rewinds::KEY).as_ref())
}

/// The marks that a write sets, if it sets them.
pub(crate) fn marks_of(write: &RowWrite) -> Result<Option<Rewinds>, Error> {
    if *write.table.name != *REWINDS {
        return Ok(None);
    }
    let row = write.rows.get(rewinds::KEY);
    row.map(|row| rewinds::parse(row.as_ref())).transpose()
}

impl EmbeddedStore {
    /// The rewinds that are marked in this store.
    pub(crate) fn rewinds(&self) -> Result<Rewinds, Error> {
        marks_in(&lock(&self.shared.rows).data)
    }

    /// Marks the store of a cluster's only member directly, bypassing the replicated log. Members that join later copy
    /// the mark with the files.
    pub(crate) fn mark_only_member(&self, note: &Note, now: Timestamp) -> Result<(), Error> {
        let (catalog, rows) = (&self.shared.catalog, &self.shared.rows);
        let write = note.to_write(now, &read(catalog), &lock(rows).data)?;
        self.flush()?;
        let missing = || Error::Fatal("the member has applied no command".into());
        let last_command = self.mark().ok_or_else(missing)?;
        self.apply(|applier| applier.rows(&write).map(|()| last_command))?;
        self.flush()?;
        Note::remove(self.root())
    }
}
