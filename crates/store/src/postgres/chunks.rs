//! Deduplication of payloads on PostgreSQL. A block of a payload can be stored as a *recipe*, a list of literal bytes
//! and shared *chunks*, and this file builds the statement parameters for recipes. Older nodes cannot read them, so
//! they are written only after the *gate* is open, which locks those nodes out.
//!
//! A statement carries the bytes of all its chunks, and the database inserts those that it lacks
//! (`migrations/chunks.sql`). So nothing depends on what a node believes to be stored.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crane_core::payload::PayloadHash;
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::lock;
use super::types::big;
use crate::blocks::Block;
use crate::chunks::{Part, Seen};

/// Opens the gate if it can, and returns whether it is open.
pub(crate) const BEGIN: &str = "SELECT begin_chunks()";

/// The state for deduplication: recently seen content, and whether the gate is open.
#[derive(Default)]
pub(crate) struct Chunks {
    pub(crate) seen: Seen,
    /// The incarnation (lease) of this node that found the gate open. The next one asks again, since a failover may
    /// have lost the opening.
    begun_in: Mutex<Option<i64>>,
}

impl Chunks {
    /// Whether the incarnation `me` may write chunks without asking.
    pub(crate) fn have_begun(&self, me: Option<i64>) -> bool {
        me.is_some() && *lock(&self.begun_in) == me
    }

    /// Notes and returns the answer to [`BEGIN`].
    pub(crate) fn note(&self, me: Option<i64>, answer: &[Row]) -> bool {
        let is_open = answer.iter().any(|row| matches!(row.try_get(0), Ok(true)));
        *lock(&self.begun_in) = me.filter(|_| is_open);
        is_open
    }
}

/// The parts of the blocks of one statement, and their chunks.
#[derive(Default)]
pub(crate) struct RecipeColumns<'a> {
    payloads: Vec<&'a [u8]>,
    numbers: Vec<i64>,
    /// For each part, its chunk's index in `hashes` and `contents`, from 1; `None` for literal bytes.
    chunks: Vec<Option<i32>>,
    starts: Vec<i32>,
    lengths: Vec<i32>,
    hashes: Vec<Vec<u8>>,
    contents: Vec<&'a [u8]>,
    places: BTreeMap<PayloadHash, i32>,
}

impl<'a> RecipeColumns<'a> {
    /// Adds the recipe of a block that begins at `first` in `text`, which has these `parts`. Returns its literal bytes.
    pub(crate) fn add(
        &mut self,
        block: Block<'a>,
        first: usize,
        text: &'a [u8],
        parts: &[Part],
    ) -> Vec<u8> {
        let mut literals = Vec::new();
        for Part { range, chunk } in parts {
            let inside = range.start.max(first)..range.end.min(first + block.data.len());
            if inside.is_empty() {
                continue;
            }
            self.payloads.push(&block.hash.0);
            self.numbers.push(big(block.number as u64));
            self.lengths.push(int(inside.len()));
            let place = chunk.map(|hash| self.place_of(hash, &text[range.clone()]));
            self.chunks.push(place);
            if place.is_some() {
                self.starts.push(int(inside.start - range.start));
            } else {
                self.starts.push(int(literals.len()));
                literals.extend_from_slice(&text[inside]);
            }
        }
        literals
    }

    fn place_of(&mut self, hash: PayloadHash, content: &'a [u8]) -> i32 {
        *self.places.entry(hash).or_insert_with(|| {
            self.hashes.push(hash.0.to_vec());
            self.contents.push(content);
            int(self.contents.len())
        })
    }

    /// The statement's parameters that follow those of the blocks.
    pub(crate) fn params(&self) -> [&(dyn ToSql + Sync); 7] {
        [
            &self.payloads,
            &self.numbers,
            &self.chunks,
            &self.starts,
            &self.lengths,
            &self.hashes,
            &self.contents,
        ]
    }
}

/// Converts a size or index for the database. No statement is large enough to overflow it.
fn int(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}
