//! The format of a *recipe*, which stores a payload as a list of literal bytes and of [chunks](crate::chunks) that it
//! shares with other payloads. This file also reads payloads, with or without a recipe.
//!
//! ```text
//!   recipe:  table block | the bytes of all literal parts
//!   table:   (bytes u32 | 0, or 1 and the name of a chunk 32)*
//! ```

use std::ops::Range;

use crane_core::payload::PayloadHash;

use super::journaled::Unsaved;
use super::{Key, PayloadDir, file};
use crate::Error;
use crate::blocks::{self, BLOCK_BYTES};
use crate::chunks::Part;
use crate::embedded::frame::{Fields, put_block};
use crate::embedded::{Mutex, lock};

/// The recipe of a value with these parts.
pub(crate) fn encode(parts: &[Part], value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_block(&mut out, |out| {
        for Part { range, chunk } in parts {
            out.extend((range.len() as u32).to_le_bytes());
            out.push(chunk.is_some().into());
            out.extend(chunk.iter().flat_map(|name| name.0));
        }
    });
    for part in parts.iter().filter(|part| part.chunk.is_none()) {
        out.extend_from_slice(&value[part.range.clone()]);
    }
    out
}

/// The table of a recipe, which always lies in its first block.
pub(super) struct Recipe {
    pub(super) parts: Vec<Part>,
    /// The range of the literal bytes within the recipe.
    pub(super) literals: Range<usize>,
}

impl Recipe {
    fn decode(head: &[u8]) -> Option<Self> {
        let mut fields = Fields(head);
        let mut table = Fields(fields.block()?);
        let first = head.len() - fields.0.len();
        let (mut parts, mut literals, mut end) = (Vec::new(), first..first, 0);
        while !table.0.is_empty() {
            let range = end..end + table.u32()? as usize;
            let chunk = match table.u8()? {
                0 => None,
                _ => Some(PayloadHash(table.array()?)),
            };
            literals.end += if chunk.is_none() { range.len() } else { 0 };
            end = range.end;
            parts.push(Part { range, chunk });
        }
        Some(Self { parts, literals })
    }

    /// The recipe in the file of a payload, unless that is missing or damaged.
    pub(super) fn in_file(dir: &PayloadDir, hash: PayloadHash) -> Option<Self> {
        let head = file::read(&dir.path(Key::Recipe(hash)), hash, &(0..BLOCK_BYTES));
        Self::decode(&head.ok()??)
    }

    /// The offset in the recipe of the first literal byte at or after the offset `place` of the value.
    fn literal_at(&self, place: usize) -> usize {
        let literals = self.parts.iter().filter(|part| part.chunk.is_none());
        let before = literals.map(|part| blocks::clamp(&part.range, place).len());
        self.literals.start + before.sum::<usize>()
    }
}

/// Reads payloads, both from their files and from those that are still only in the journal.
#[derive(Debug)]
pub(crate) struct Contents<'a>(pub(crate) &'a PayloadDir, pub(crate) &'a Mutex<Unsaved>);

impl Contents<'_> {
    /// A range of a payload, checked; `None` without such a payload.
    pub(crate) fn read(
        &self,
        hash: PayloadHash,
        range: &Range<usize>,
    ) -> Result<Option<Vec<u8>>, Error> {
        if let Some(bytes) = self.file(Key::Whole(hash), range)? {
            return Ok(Some(bytes));
        }
        let Some(recipe) = self.recipe(hash)? else {
            return Ok(None);
        };
        let read = self.assemble(hash, &recipe, range);
        // Meanwhile the payload may have been removed, and even stored again with other parts.
        match self.recipe(hash)? {
            Some(still) if still.parts == recipe.parts => read.map(Some),
            Some(_) | None => Ok(None),
        }
    }

    /// The recipe of a payload, if it has one.
    pub(super) fn recipe(&self, hash: PayloadHash) -> Result<Option<Recipe>, Error> {
        let key = Key::Recipe(hash);
        let invalid = || file::damaged(&self.0.path(key), 0, "invalid recipe");
        let head = self.file(key, &(0..BLOCK_BYTES))?;
        head.map(|head| Recipe::decode(&head).ok_or_else(invalid))
            .transpose()
    }

    fn assemble(
        &self,
        hash: PayloadHash,
        recipe: &Recipe,
        range: &Range<usize>,
    ) -> Result<Vec<u8>, Error> {
        let range = blocks::clamp(range, recipe.parts.last().map_or(0, |last| last.range.end));
        let own = recipe.literal_at(range.start)..recipe.literal_at(range.end);
        let literals = self.part(Key::Recipe(hash), &own)?;
        let (mut bytes, mut used) = (Vec::with_capacity(range.len()), 0);
        for part in &recipe.parts {
            let first = part.range.start;
            let within = range.start.saturating_sub(first)..range.end.saturating_sub(first);
            let within = blocks::clamp(&within, part.range.len());
            match part.chunk {
                _ if within.is_empty() => {}
                Some(name) => bytes.extend(self.part(Key::Whole(name), &within)?),
                None => {
                    bytes.extend_from_slice(&literals[used..used + within.len()]);
                    used += within.len();
                }
            }
        }
        Ok(bytes)
    }

    /// All of a range that a recipe names.
    fn part(&self, key: Key, range: &Range<usize>) -> Result<Vec<u8>, Error> {
        let (offset, problem) = match self.file(key, range) {
            Ok(Some(bytes)) if bytes.len() == range.len() => return Ok(bytes),
            Ok(_) => (0, "is missing".to_owned()),
            Err(Error::Corrupt { offset, detail, .. }) => (offset, format!("is invalid: {detail}")),
            Err(error) => return Err(error),
        };
        let detail = format!("its part {} {problem}", key.hash());
        Err(file::damaged(&self.0.path(key), offset, &detail))
    }

    fn file(&self, key: Key, range: &Range<usize>) -> Result<Option<Vec<u8>>, Error> {
        // Look in memory first, since a file leaves memory only once it is on disk.
        let unsaved = lock(self.1).get(key);
        match unsaved {
            Some(bytes) => Ok(Some(bytes[blocks::clamp(range, bytes.len())].to_vec())),
            None => file::read(&self.0.path(key), key.hash(), range),
        }
    }
}
