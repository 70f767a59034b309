//! The recipes of blocks as the columns of statements, and the gate that keeps them from older nodes.
//!
//! A statement brings the bytes of all its chunks, and the database inserts those that it lacks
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

/// What a store remembers about chunks.
#[derive(Default)]
pub(crate) struct Chunks {
    pub(crate) seen: Seen,
    /// The incarnation that has found the gate open. The next one asks again, since a failover may have lost that.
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
    /// Places in `hashes` and `contents`, from 1.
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

    /// The parameters behind those of the blocks.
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

/// No statement has more bytes than fit.
fn int(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}
