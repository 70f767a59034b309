//! The *large table*, which holds the rows of threads and can outgrow memory. It is a small LSM tree: the latest
//! changes are in memory, and everything else is in sorted files that never change.
//!
//! ```text
//!   journal ──> changed ── freeze ──> frozen ── save ──> 9.rows   7.rows   4.rows      named by LIST
//!                                                        newest, small ... oldest, large
//!   a read takes the first of these that has its key        └── merge ──┘
//! ```
//!
//! Startup reads `LIST` and the end of each file. Blocks are read on demand, into a cache of a fixed size. Sled is not
//! used, because it keeps memory for each leaf and is exported as a whole.
//!
//! Architecture Invariant: the journal has every change that the files of `LIST` lack.

mod block;
mod cursor;
mod file;
mod layers;
mod list;
mod merger;
mod output;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::{Json, limits};

use super::layout::{self, At, LARGE};
use super::{Mutex, Options, lock};
use crate::faults::Faults;
use crate::rows::{check_expected, check_size};
use crate::{Error, Row, RowQuery, RowWrite};
use block::Value;
use cursor::Cursor;
use file::{Cache, Reading, SortedFile};
pub(crate) use file::{Reach, is_uncached};
use layers::{Change, Layer, Layers};
use list::List;
pub(crate) use merger::Merger;

/// What a changed row takes in memory beside its key and text.
const ROW_OVERHEAD: usize = 96;

/// Changed rows by key. `None` is a deletion, which hides an older row.
type Changes = BTreeMap<Arc<str>, Option<Arc<str>>>;

/// The large table of a store. Only one thread applies writes, and only the checkpointer changes files.
#[derive(Debug)]
pub(crate) struct LargeTable {
    root: PathBuf,
    state: Mutex<State>,
    cache: Cache,
    /// Whether the store has the format that older releases refuse.
    exists: AtomicBool,
    /// How many bytes of changes are collected before they are written to a file.
    full_bytes: usize,
    faults: Faults,
}

#[derive(Debug, Default)]
struct State {
    changed: Changes,
    changed_bytes: usize,
    /// Changes on their way into a file.
    frozen: Arc<Changes>,
    /// The sorted files, newest first.
    files: Arc<[Arc<SortedFile>]>,
    /// The records of the journal below this number are applied.
    applied: u64,
    /// The records of the journal below this number are saved in the files.
    saved: u64,
}

impl LargeTable {
    /// Opens the table of a store, which is empty if it was never written to. Changes no file.
    pub(crate) fn open(options: &Options) -> Result<Self, Error> {
        let root = options.dir.clone();
        let exists = layout::has_large_format(&root);
        let list = match exists || layout::has_large_table(&root) {
            true => List::read(&root)?,
            false => List::default(),
        };
        let open = |number: &u64| SortedFile::open(&root.join(LARGE), *number).map(Arc::new);
        let state = State {
            files: list.files.iter().map(open).collect::<Result<_, _>>()?,
            applied: list.lsn,
            saved: list.lsn,
            ..State::default()
        };
        let segment_bytes = usize::try_from(options.segment_bytes).unwrap_or(usize::MAX);
        Ok(Self {
            root,
            state: Mutex::new(state),
            cache: Cache::default(),
            exists: AtomicBool::new(exists),
            full_bytes: limits::LARGE_CHANGED_BYTES.min(segment_bytes),
            faults: options.faults.clone(),
        })
    }

    /// Finishes startup, after which the journal continues at `lsn`. If the journal was truncated, the files may
    /// already cover later numbers.
    pub(crate) fn resume_at(&self, lsn: u64) -> Result<(), Error> {
        let mut state = lock(&self.state);
        if !layout::has_large_table(&self.root) {
            return Ok(());
        }
        let list = List::of(state.saved.min(lsn), &state.files);
        if list.lsn < state.saved {
            list.write(&self.root)?;
            (state.saved, state.applied) = (lsn, lsn);
        }
        list.remove_others(&self.root, &[])
    }

    /// Whether a write was ever accepted.
    pub(crate) fn exists(&self) -> bool {
        self.exists.load(Ordering::Relaxed)
    }

    /// Creates the table, after which older releases refuse the store. This must precede the table's first write to the
    /// journal.
    pub(crate) fn create(&self) -> Result<(), Error> {
        if !self.exists() {
            create_empty(&self.root)?;
            self.pass("large.create")?;
            layout::mark_large(&self.root)?;
            self.exists.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// As [`RowData::check`](crate::rows::RowData::check). The outer error is that of reading.
    pub(crate) fn check(
        &self,
        write: &RowWrite,
        reach: Reach,
    ) -> Result<Result<bool, Error>, Error> {
        if let Err(refusal) = check_size(write) {
            return Ok(Err(refusal));
        }
        check_expected(write, |key, value| {
            Ok(self.row(key, reach)?.as_ref().map(Json::as_str) == value.map(Json::as_str))
        })
    }

    /// Applies changes whose journal record is below `lsn`. Returns whether there are now enough to write a file.
    pub(crate) fn apply<'a>(
        &self,
        rows: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
        lsn: u64,
    ) -> bool {
        // Copy the texts, since the node counts a value against its memory for as long as a clone exists.
        let copy = |(key, text): (&str, Option<&str>)| (key.into(), text.map(Arc::from));
        let rows: Vec<Change> = rows.into_iter().map(copy).collect();
        let mut state = lock(&self.state);
        for (key, text) in rows {
            let key_bytes = key.len() + ROW_OVERHEAD;
            let size = |text: &Option<Arc<str>>| key_bytes + text.as_deref().map_or(0, str::len);
            // Most deleted rows never reached a file. They need no tombstone, which range reads would have to skip.
            let leaves_nothing = text.is_none()
                && !state.frozen.contains_key(&key)
                && (self.size_in(&state.files, key.as_bytes(), Reach::Cache))
                    .is_ok_and(|size| size.is_none());
            let old = match leaves_nothing {
                true => state.changed.remove(&key),
                false => {
                    state.changed_bytes += size(&text);
                    state.changed.insert(key, text)
                }
            };
            state.changed_bytes -= old.as_ref().map_or(0, size);
        }
        state.applied = lsn;
        state.changed_bytes >= self.full_bytes
    }

    /// Applies the record with this number during a start, unless the files have it.
    pub(crate) fn replay(&self, rows: Vec<(&str, Option<&str>)>, lsn: u64) {
        if lsn >= lock(&self.state).saved {
            self.apply(rows, lsn + 1);
        }
    }

    /// One row.
    pub(crate) fn row(&self, key: &str, reach: Reach) -> Result<Option<Json>, Error> {
        let files = {
            let state = lock(&self.state);
            if let Some(text) = state.changed.get(key).or_else(|| state.frozen.get(key)) {
                return Ok(text.clone().map(Json::from_trusted));
            }
            Arc::clone(&state.files)
        };
        let reading = self.reading(reach);
        let found = Cursor::find(&files, key.as_bytes(), reading)?;
        found.map_or(Ok(None), |cursor| cursor.json(reading))
    }

    /// A page of rows, as they were at one moment.
    pub(crate) fn rows(&self, query: &RowQuery, reach: Reach) -> Result<Vec<Row>, Error> {
        let (prefix, reading) = (query.prefix.as_str(), self.reading(reach));
        let from = match &query.after {
            Some((Some(_), _)) => return Ok(Vec::new()),
            // The smallest key after `last`.
            Some((None, last)) if **last >= *prefix => format!("{last}\0"),
            Some(_) | None => prefix.to_owned(),
        };
        let (changed, frozen, files) = {
            let state = lock(&self.state);
            let changed = range(&state.changed, &from, prefix, query.limit);
            (changed, Arc::clone(&state.frozen), Arc::clone(&state.files))
        };
        // Read extra frozen rows, since each newer change may hide one.
        let limit = query.limit.saturating_add(changed.len());
        let newer = [changed, range(&frozen, &from, prefix, limit)];
        let mut layers = Layers::new(newer, &files, from.as_bytes(), reading)?;
        let mut rows = Vec::new();
        while rows.len() < query.limit
            && let Some((layer, key)) = layers.first()
            && key.starts_with(prefix.as_bytes())
        {
            rows.extend(layer.json(reading)?.map(|value| Row {
                shard: None,
                key: String::from_utf8_lossy(key).into_owned(),
                value,
            }));
            layers.advance(reading)?;
        }
        Ok(rows)
    }

    /// Sets the changes aside for [`Merger::save`], if there are enough for a file or `all` must be saved. Returns the
    /// number of the first journal record that they do not include.
    pub(crate) fn freeze(&self, all: bool) -> Option<u64> {
        let state = &mut *lock(&self.state);
        let is_due = state.changed_bytes >= self.full_bytes || (all && !state.changed.is_empty());
        // Frozen changes are left over when the disk was full.
        if !is_due && state.frozen.is_empty() {
            return None;
        }
        Arc::make_mut(&mut state.frozen).append(&mut state.changed);
        state.changed_bytes = 0;
        Some(state.applied)
    }

    /// Writes the list of a copy of the store into `to`, and returns the files that it names, which never change.
    pub(crate) fn list_for_copy(&self, to: &Path) -> Result<Vec<PathBuf>, Error> {
        let files = self.files();
        let saved = lock(&self.state).saved;
        if layout::has_large_table(&self.root) {
            layout::create_private(&to.join(LARGE))?;
            List::of(saved, &files).write(to)?;
        }
        Ok(files.iter().map(|file| file.path.clone()).collect())
    }

    /// Bytes on disk.
    pub(crate) fn bytes(&self) -> u64 {
        self.files().iter().map(|file| file.bytes).sum()
    }

    /// Reads all files, and returns the first error of each.
    pub(crate) fn verify(&self) -> Vec<Error> {
        let reading = self.reading(Reach::Once);
        let check = |file: &Arc<SortedFile>| -> Result<(), Error> {
            let mut cursor = Cursor::at(file, &[], reading)?;
            while cursor.entry().is_some() {
                cursor.json(reading)?;
                cursor.advance(reading)?;
            }
            Ok(())
        };
        let files = self.files();
        files.iter().filter_map(|file| check(file).err()).collect()
    }

    /// The size of the value that these files have for a key, if they have one.
    fn size_in(
        &self,
        files: &[Arc<SortedFile>],
        key: &[u8],
        reach: Reach,
    ) -> Result<Option<u64>, Error> {
        let found = Cursor::find(files, key, self.reading(reach))?;
        let entry = found.as_ref().and_then(Cursor::entry);
        Ok(entry.and_then(|(_, value)| Value::size(value)))
    }

    fn files(&self) -> Arc<[Arc<SortedFile>]> {
        Arc::clone(&lock(&self.state).files)
    }

    fn reading(&self, reach: Reach) -> Reading<'_> {
        Reading {
            cache: &self.cache,
            reach,
        }
    }

    fn pass(&self, point: &'static str) -> Result<(), Error> {
        self.faults
            .pass(point)
            .at("cannot write", &self.root.join(LARGE))
    }
}

/// Prepares a copy to replace the store in `root`, so that either both have a large table or neither has.
pub(crate) fn prepare_copy(copy: &Path, root: &Path) -> Result<(), Error> {
    if layout::has_large_table(copy) || layout::has_large_table(root) {
        create_empty(copy)?;
        create_empty(root)?;
        layout::mark_large(root)?;
    }
    Ok(())
}

/// Gives a directory a table without rows, unless it has a table.
fn create_empty(root: &Path) -> Result<(), Error> {
    if !layout::has_large_table(root) {
        layout::create_private(&root.join(LARGE))?;
        List::default().write(root)?;
    }
    layout::sync_dir(&root.join(LARGE))?;
    layout::sync_dir(root)
}

/// The changes with a prefix from a key on, until `limit` of them have a value.
fn range(changes: &Changes, from: &str, prefix: &str, limit: usize) -> Layer {
    let mut left = limit;
    let found = changes.range::<str, _>((Bound::Included(from), Bound::Unbounded));
    let found = found.take_while(|(key, text)| {
        let is_wanted = left > 0 && key.starts_with(prefix);
        left = left.saturating_sub(text.is_some().into());
        is_wanted
    });
    Layer::Memory(
        found
            .map(|(key, text)| (Arc::clone(key), text.clone()))
            .collect(),
    )
}
