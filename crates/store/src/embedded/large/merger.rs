//! Flushing and compaction of the large table: the checkpointer saves changed rows to sorted files, and merges those
//! files.
//!
//! A file is merged with all newer ones once their size (*weight*) reaches a fixed share of its own. So the number of
//! files, and the number of times that a row is rewritten, grow with the logarithm of the table's size, and outdated
//! rows take a fixed share at most. A long merge is done in steps, between which newer files are saved and merged.

use std::path::Path;
use std::sync::Arc;

use crane_core::limits;

use super::block::Value;
use super::file::{Reach, SortedFile};
use super::layers::{Layer, Layers};
use super::list::List;
use super::output::Output;
use super::{LargeTable, create_empty, range};
use crate::Error;
use crate::embedded::layout::{LARGE, has_large_table};
use crate::embedded::lock;

/// If the newest file is smaller than `full_bytes` divided by this, it is rewritten together with the next changes.
const SMALL_PART: usize = 4;

/// The merges in progress.
#[derive(Default)]
pub(crate) struct Merger {
    /// A stack of merges. Each has only files that are newer than those of the merge before it.
    merges: Vec<Merge>,
    /// The highest number that a file was given.
    last: u64,
    /// A merge found damage in a file with this number or a lower one. Those files are no longer merged.
    damaged: u64,
    /// How many merge steps should be done before more changes are saved.
    owed: usize,
}

/// Layers on their way into one file.
struct Merge {
    layers: Layers,
    /// The numbers of the files among them.
    inputs: Vec<u64>,
    output: Output,
}

impl Merger {
    /// Whether merging should go on before more changes are saved. Otherwise a flood of writes would pile up files.
    pub(crate) fn is_behind(&self) -> bool {
        self.owed > 0
    }

    /// Makes the frozen changes durable, which include the records below `lsn`.
    pub(crate) fn save(&mut self, table: &LargeTable, lsn: u64) -> Result<(), Error> {
        let frozen = Arc::clone(&lock(&table.state).frozen);
        let size = |(key, text): (&Arc<str>, &Option<Arc<str>>)| {
            key.len() + text.as_deref().map_or(0, str::len)
        };
        let bytes: usize = frozen.iter().map(size).sum();
        // A row is rewritten about as often as there are files.
        self.owed = bytes.div_ceil(table.full_bytes) * (table.files().len() + 1);
        // This runs at most twice. If the small file is damaged, the second pass leaves it out.
        loop {
            let mut small = self.free_files(table);
            small.truncate(1);
            small.retain(|file| file.footer.weight < (table.full_bytes / SMALL_PART) as u64);
            let changes = range(&frozen, "", "", usize::MAX);
            let written = self
                .begin(table, Some(changes), &small)
                .and_then(|mut merge| {
                    merge.work(table, u64::MAX)?;
                    Ok(merge)
                });
            match written {
                Ok(merge) => return self.finish(table, merge, Some(lsn)),
                Err(error) if small.is_empty() => return Err(error),
                Err(error) => self.survive(error)?,
            }
        }
    }

    /// Does a step of the merges that are due. Returns whether there may be more to do.
    pub(crate) fn step(&mut self, table: &LargeTable) -> Result<bool, Error> {
        let mut files = self.free_files(table);
        files.truncate(due(files.iter().map(|file| file.footer.weight)));
        let merge = match files.is_empty() {
            true => self.merges.pop().map(Ok),
            false => Some(self.begin(table, None, &files)),
        };
        self.owed = self.owed.saturating_sub(1);
        let Some(merge) = merge else {
            self.owed = 0;
            return Ok(false);
        };
        let worked = merge.and_then(|mut merge| {
            if merge.work(table, table.full_bytes as u64)? {
                return self.finish(table, merge, None);
            }
            // A long sync at the end would hold up the journal on the same disk.
            merge.output.sync()?;
            self.merges.push(merge);
            Ok(())
        });
        worked.or_else(|error| self.survive(error)).map(|()| true)
    }

    /// Writes the rows of the files, without anything that was deleted or replaced, as the table of the store in `to`.
    pub(crate) fn rewrite(table: &LargeTable, to: &Path) -> Result<(), Error> {
        if !has_large_table(&table.root) {
            return Ok(());
        }
        create_empty(to)?;
        let mut merge = Merge::new(
            table,
            None,
            &table.files(),
            Output::create(&to.join(LARGE), 1)?,
        )?;
        merge.work(table, u64::MAX)?;
        let files = Vec::from_iter(merge.output.finish(&table.faults)?.map(Arc::new));
        let saved = lock(&table.state).saved;
        List::of(saved, &files).write(to)
    }

    /// The files that a new merge may take, the newest first.
    fn free_files(&self, table: &LargeTable) -> Vec<Arc<SortedFile>> {
        let busy = self.merges.last().map_or(0, |merge| merge.output.number);
        let mut files = table.files().to_vec();
        files.retain(|file| file.number > busy.max(self.damaged));
        files
    }

    fn begin(
        &mut self,
        table: &LargeTable,
        changes: Option<Layer>,
        files: &[Arc<SortedFile>],
    ) -> Result<Merge, Error> {
        let newest = table.files().first().map_or(0, |file| file.number);
        self.last = self.last.max(newest) + 1;
        table.pass("large.write")?;
        let output = Output::create(&table.root.join(LARGE), self.last)?;
        Merge::new(table, changes, files, output)
    }

    /// Replaces the inputs of a complete merge with its output file. If `lsn` is given, the output also replaces the
    /// frozen changes.
    fn finish(&self, table: &LargeTable, merge: Merge, lsn: Option<u64>) -> Result<(), Error> {
        let mut files = table.files().to_vec();
        files.retain(|file| !merge.inputs.contains(&file.number));
        files.extend(merge.output.finish(&table.faults)?.map(Arc::new));
        files.sort_unstable_by_key(|file| std::cmp::Reverse(file.number));
        let saved = lsn.unwrap_or_else(|| lock(&table.state).saved);
        let list = List::of(saved, &files);
        table.pass("large.list")?;
        list.write(&table.root)?;
        let mut state = lock(&table.state);
        (state.files, state.saved) = (files.into(), saved);
        // Free the frozen changes outside the lock, since that takes a while.
        let frozen = lsn.map(|_| std::mem::take(&mut state.frozen));
        drop(state);
        drop(frozen);
        table.pass("large.listed")?;
        let unfinished = Vec::from_iter(self.merges.iter().map(|merge| merge.output.number));
        list.remove_others(&table.root, &unfinished)
    }

    /// After damage, excludes the current files from merging, so that only reads of the damaged rows fail. Other errors
    /// are returned.
    fn survive(&mut self, error: Error) -> Result<(), Error> {
        if !matches!(error, Error::Corrupt { .. }) {
            return Err(error);
        }
        tracing::error!(%error, "some rows of threads cannot be read; restore a backup");
        self.damaged = self.last;
        Ok(())
    }
}

impl Merge {
    fn new(
        table: &LargeTable,
        changes: Option<Layer>,
        files: &[Arc<SortedFile>],
        output: Output,
    ) -> Result<Self, Error> {
        Ok(Self {
            layers: Layers::new(changes, files, &[], table.reading(Reach::Once))?,
            inputs: files.iter().map(|file| file.number).collect(),
            output,
        })
    }

    /// Merges about `bytes` bytes of entries. Returns whether the merge is complete.
    fn work(&mut self, table: &LargeTable, bytes: u64) -> Result<bool, Error> {
        let mut older = table.files().to_vec();
        older.retain(|file| self.inputs.iter().all(|input| file.number < *input));
        let mut passed = 0;
        while let Some((layer, _)) = self.layers.first()
            && let Some((key, value)) = layer.entry()
        {
            if passed >= bytes {
                return Ok(false);
            }
            passed += key.len() as u64 + value.size().unwrap_or_default();
            match (value, layer) {
                (Value::Text(text), _) => self.output.text(key, text)?,
                (Value::At(extent), Layer::File(cursor)) => {
                    self.output.copy(key, &cursor.file, extent)?;
                }
                // Keep a tombstone only if it hides a row of an older file, or might hide one in an unreadable block.
                (Value::Deleted | Value::At(_), _) => {
                    if let Some(hidden) = table.size_in(&older, key, Reach::Disk).unwrap_or(Some(0))
                    {
                        self.output.delete(key, hidden)?;
                    }
                }
            }
            self.layers.advance(table.reading(Reach::Once))?;
        }
        Ok(true)
    }
}

/// How many of the newest files, which have these weights, are due to be merged.
pub(super) fn due(weights: impl Iterator<Item = u64>) -> usize {
    let (mut count, mut newer) = (0, 0);
    for (index, weight) in weights.enumerate() {
        if index > 0 && weight <= newer * limits::LARGE_MERGE_RATIO {
            count = index + 1;
        }
        newer += weight;
    }
    count
}
