//! A cursor that finds a key in one of the large table's sorted files, and iterates from there.

use std::sync::Arc;

use crane_core::Json;

use super::block::{Block, Value};
use super::file::{Reading, SortedFile};
use crate::Error;

/// Points at an entry of a file, or at its end.
pub(super) struct Cursor {
    pub(super) file: Arc<SortedFile>,
    /// The blocks from the root down to the entry, each with the index of the current entry in it. Empty at the end.
    path: Vec<(Arc<Block>, usize)>,
}

impl Cursor {
    /// The first entry that is not before `key`.
    pub(super) fn at(
        file: &Arc<SortedFile>,
        key: &[u8],
        reading: Reading<'_>,
    ) -> Result<Self, Error> {
        let mut cursor = Self {
            file: Arc::clone(file),
            path: Vec::with_capacity(file.footer.height.into()),
        };
        let root = file.block(file.footer.root, reading)?;
        let position = root.position(key);
        if root.entry(position).is_some() {
            cursor.path.push((root, position));
            cursor.descend(key, reading)?;
        }
        Ok(cursor)
    }

    /// The entry for `key` in the first of the files that has one.
    pub(super) fn find(
        files: &[Arc<SortedFile>],
        key: &[u8],
        reading: Reading<'_>,
    ) -> Result<Option<Self>, Error> {
        for file in files {
            let cursor = Self::at(file, key, reading)?;
            if cursor.entry().is_some_and(|(found, _)| found == key) {
                return Ok(Some(cursor));
            }
        }
        Ok(None)
    }

    /// The entry; `None` at the end.
    pub(super) fn entry(&self) -> Option<(&[u8], Value<'_>)> {
        let (block, position) = self.path.last()?;
        block.entry(*position)
    }

    /// The value of the entry, unless it is deleted.
    pub(super) fn json(&self, reading: Reading<'_>) -> Result<Option<Json>, Error> {
        self.entry()
            .map_or(Ok(None), |(_, value)| self.file.json(value, reading))
    }

    /// Moves to the next entry.
    pub(super) fn advance(&mut self, reading: Reading<'_>) -> Result<(), Error> {
        while let Some((block, position)) = self.path.last_mut() {
            *position += 1;
            if block.entry(*position).is_some() {
                return self.descend(&[], reading);
            }
            self.path.pop();
        }
        Ok(())
    }

    /// Follows the index from the last block of the path down to a row.
    fn descend(&mut self, key: &[u8], reading: Reading<'_>) -> Result<(), Error> {
        while self.path.len() < self.file.footer.height.into() {
            let Some((_, Value::At(extent))) = self.entry() else {
                return Err(self.file.malformed(0));
            };
            let block = self.file.block(extent, reading)?;
            let position = block.position(key);
            self.path.push((block, position));
        }
        Ok(())
    }
}
