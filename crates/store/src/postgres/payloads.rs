//! Writes and reads *payloads*, the large values that are stored apart from their events. A payload is split into
//! checksummed *blocks*, and a *reference* records that a run uses it. For deduplication, a block may be stored as a
//! *recipe*: a list of *parts*, each of which is either literal bytes or a *chunk* that similar values share.
//!
//! The statement that inserts events also inserts their payloads and references. Only what is too large for one
//! statement is uploaded before (`writer/uploads.rs`); no reader sees it until the events name it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use crane_core::payload::{Payload, PayloadHash};
use crane_core::{RunId, limits};
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::chunks::{self, RecipeColumns};
use super::problem::Problem;
use super::shared::Shared;
use super::types::{Uuid, big};
use super::{reads, shards, sql};
use crate::blocks::{self, BLOCK_BYTES, Block};
use crate::chunks::{Part, Seen};
use crate::{Append, Error};

/// Whether the payloads of an append are too large for the statement of its events.
pub(crate) fn needs_upload(append: &Append) -> bool {
    append.payload_bytes() > limits::STATEMENT_PAYLOAD_BYTES
}

/// The array parameters with which one statement inserts references and blocks.
#[derive(Default)]
pub(crate) struct PayloadColumns<'a> {
    runs: Vec<Uuid>,
    shards: Vec<i16>,
    hashes: Vec<&'a [u8]>,
    sizes: Vec<i64>,
    block_hashes: Vec<&'a [u8]>,
    numbers: Vec<i64>,
    checksums: Vec<i64>,
    data: Vec<Cow<'a, [u8]>>,
    /// The blocks in the columns above, each with its payload.
    blocks: Vec<(&'a Payload, Block<'a>)>,
    /// The keys of the blocks added so far. A block that two runs write must get only one recipe.
    added: BTreeSet<(PayloadHash, usize)>,
    recipes: RecipeColumns<'a>,
}

/// Consecutive blocks of one payload that are better stored as recipes, and the parts that they are split into.
pub(crate) struct Cut<'a> {
    /// The indexes of these blocks in the columns.
    places: Range<usize>,
    text: &'a [u8],
    parts: Vec<Part>,
}

impl Cut<'_> {
    /// Whether the blocks have bytes that were not seen before. Otherwise the payload is most likely stored already.
    pub(crate) fn is_new(&self) -> bool {
        self.parts.iter().any(|part| part.chunk.is_none())
    }
}

impl<'a> PayloadColumns<'a> {
    /// Adds the references of an append, and its blocks unless they were uploaded.
    pub(crate) fn add_append(&mut self, append: &'a Append) {
        let is_uploaded = needs_upload(append);
        for payload in &append.payloads {
            self.add_reference(append.run, payload);
            if !is_uploaded {
                blocks::of(payload).for_each(|block| self.add_block(payload, block));
            }
        }
    }

    /// Adds a reference; the same one twice counts once.
    pub(crate) fn add_reference(&mut self, run: RunId, payload: &'a Payload) {
        self.runs.push(Uuid(run));
        self.shards.push(shards::number(run.shard()));
        self.hashes.push(&payload.hash.0);
        self.sizes.push(big(payload.value.size() as u64));
    }

    /// Adds a block of a payload that has a reference here.
    pub(crate) fn add_block(&mut self, payload: &'a Payload, block: Block<'a>) {
        if self.added.insert((payload.hash, block.number)) {
            self.block_hashes.push(&block.hash.0);
            self.numbers.push(big(block.number as u64));
            self.checksums.push(block.checksum().into());
            self.data.push(block.data.into());
            self.blocks.push((payload, block));
        }
    }

    /// Finds the blocks that share enough bytes with recently `seen` values to be stored as recipes. If an upload takes
    /// several statements, each is planned separately.
    pub(crate) fn plan(&self, seen: &Seen) -> Vec<Cut<'a>> {
        let (mut cuts, mut places) = (Vec::new(), 0..0);
        let stretches =
            (self.blocks).chunk_by(|(_, a), (_, b)| a.hash == b.hash && a.number + 1 == b.number);
        for stretch in stretches {
            places = places.end..places.end + stretch.len();
            let (payload, first) = stretch[0];
            let range = first.number * BLOCK_BYTES..(first.number + stretch.len()) * BLOCK_BYTES;
            let text = &payload.value.as_str().as_bytes()[blocks::clamp(&range, first.total)];
            let plan = || match text.len() == first.total {
                true => seen.plan(text),
                false => seen.plan_piece(text),
            };
            let parts = match text.len() < limits::STATEMENT_BYTES {
                true => plan(),
                // Planning this much takes long, and the renewal of the node's lease must not wait for this thread.
                false => tokio::task::block_in_place(plan),
            };
            let places = places.clone();
            cuts.extend(parts.map(|parts| Cut {
                places,
                text,
                parts,
            }));
        }
        cuts
    }

    /// Replaces some blocks by their recipes.
    pub(crate) fn apply(&mut self, cuts: Vec<Cut<'a>>) {
        for cut in cuts {
            for (index, place) in cut.places.enumerate() {
                let (block, first) = (self.blocks[place].1, index * BLOCK_BYTES);
                self.data[place] = self.recipes.add(block, first, cut.text, &cut.parts).into();
            }
        }
    }

    /// Whether there is no reference.
    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// The last parameters of the statement.
    pub(crate) fn params(&self) -> Vec<&(dyn ToSql + Sync)> {
        let mut params: Vec<&(dyn ToSql + Sync)> = vec![
            &self.runs,
            &self.shards,
            &self.hashes,
            &self.sizes,
            &self.block_hashes,
            &self.numbers,
            &self.checksums,
            &self.data,
        ];
        params.extend(self.recipes.params());
        params
    }
}

/// As [`RunStore::begin_chunks`](crate::RunStore::begin_chunks).
pub(crate) async fn begin_chunks(shared: &Shared) -> Result<bool, Error> {
    let me = shared.incarnation();
    let answer = reads::query(shared, "read the nodes", chunks::BEGIN, &[]).await?;
    Ok(shared.chunks.note(me, &answer))
}

/// Reads a byte range of a payload and verifies its checksums; `None` if no run refers to the payload.
pub(crate) async fn read(
    shared: &Shared,
    hash: PayloadHash,
    range: Range<usize>,
) -> Result<Option<Vec<u8>>, Error> {
    let numbers = blocks::numbers(&range);
    let (from, to) = (big(numbers.start as u64), big(numbers.end as u64));
    let rows = reads::query(
        shared,
        "read a payload",
        sql::PAYLOAD,
        &[&&hash.0[..], &from, &to],
    )
    .await?;
    join(hash, &range, &rows).map_err(|problem| problem.into_error("a payload cannot be read"))
}

/// A range of a payload from the rows of [`sql::PAYLOAD`].
pub(crate) fn join(
    hash: PayloadHash,
    range: &Range<usize>,
    rows: &[Row],
) -> Result<Option<Vec<u8>>, Problem> {
    let Some(first) = rows.first() else {
        return Ok(None);
    };
    let total = usize::try_from(first.try_get::<_, i64>(0)?).unwrap_or(usize::MAX);
    let range = blocks::clamp(range, total);
    let mut bytes = Vec::with_capacity(range.len().min(rows.len() * BLOCK_BYTES));
    let mut rows = rows.iter();
    for number in blocks::numbers(&range) {
        let damaged = |detail: &str| Error::Corrupt {
            file: format!("payload {hash}"),
            offset: (number * BLOCK_BYTES) as u64,
            detail: detail.to_owned(),
        };
        let is_next = |row: &&Row| row.try_get(1).ok() == Some(big(number as u64));
        let row = rows
            .next()
            .filter(is_next)
            .ok_or_else(|| damaged("a block is missing"))?;
        let block = Block {
            hash: &hash,
            total,
            number,
            data: row.try_get(3)?,
        };
        if row.try_get::<_, i64>(2)? != i64::from(block.checksum()) {
            return Err(damaged("a block fails its checksum").into());
        }
        bytes.extend_from_slice(block.within(&range));
    }
    Ok(Some(bytes))
}

/// Removes the payloads that no run names any more, a few with each statement.
pub(crate) async fn release(shared: &Shared) -> Result<(), Problem> {
    loop {
        let loan = shared.pool.get(&shared.connector).await?;
        let rows = loan
            .conn()?
            .query(
                sql::RELEASE_PAYLOADS,
                &[&limits::RETIRE_BATCH, &limits::RETIRE_PAYLOAD_BYTES],
            )
            .await?;
        if rows.first().map_or(Ok(0_i64), |row| row.try_get(0))? == 0 {
            return Ok(());
        }
    }
}
