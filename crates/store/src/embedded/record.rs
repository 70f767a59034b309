//! The binary format of the records in the journal (the write-ahead log), which writes them in batches called *frames*.
//! An *image* is a series of a run's events with the run's summary, and a snapshot in sled uses the same format.
//! *Retired* runs are removed ones, a *recipe* stores a payload as a list of shared chunks, and the *large table* holds
//! the rows of threads.
//!
//! ```text
//!   record:   kind u8 | length u32 | body
//!   boot:     epoch u64
//!   append:   run 16 | image
//!   rows:     an encoded write of rows
//!   retired:  (run 16)*
//!   payloads: run 16 | (hash 32 | text block)*         right before the append that names them
//!   shared:   run 16 | block of (hash 32 | bytes u64)* | (0, or 1 for a recipe | name 32 | block)*
//!                                                      the same as references, and the files that the store lacks
//!   large:    (key block | 0, or 1 and a text block)*  rows of the large table that are deleted or set
//!   image:    expected u64 | count u32 | summary block | labels block | events
//! ```
//!
//! A block is preceded by its length (u32). The versions of what is inside (summary, labels,
//! events, writes of rows) are the codec's; the version of this layout is the frame's.

use crane_core::event::Labels;
use crane_core::payload::PayloadHash;
use crane_core::{Epoch, RunId, Seq};

use super::frame::{Fields, put_block};
use super::payloads::{Batch, Key};
use crate::{Append, Error, RowWrite, Summary, codec};

const BOOT: u8 = 1;
const APPEND: u8 = 2;
const ROWS: u8 = 3;
const RETIRED: u8 = 4;
const PAYLOADS: u8 = 5;
const LARGE: u8 = 6;
const SHARED: u8 = 7;
/// Removed runs that one record names at most.
pub(crate) const RETIRED_AT_ONCE: usize = 16_384;

/// One record of the journal, borrowed from its frame.
#[derive(Clone, Debug)]
pub(crate) enum Record<'a> {
    /// The store was opened; every later record belongs to this epoch.
    Boot(Epoch),
    /// Events of a run.
    Append(RunId, Image<'a>),
    /// A write of rows.
    Rows(&'a [u8]),
    /// Retention has removed these runs; a later run may have the id of one of them.
    Retired(Retired<'a>),
    /// The payloads of the next append.
    Payloads(Batch<'a>),
    /// A write to the large table.
    Large(LargeRows<'a>),
}

/// Keys, each with its text unless the row is deleted.
pub(crate) type LargeRows<'a> = Vec<(&'a str, Option<&'a str>)>;

/// Ids of removed runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retired<'a>(&'a [u8]);

impl Retired<'_> {
    /// The ids.
    pub(crate) fn runs(&self) -> impl Iterator<Item = RunId> {
        let (ids, _) = self.0.as_chunks::<16>();
        ids.iter().map(|id| RunId::from_bytes(*id))
    }
}

/// Consecutive events of a run, with the run's summary as of the last of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Image<'a> {
    /// The run's last event before these.
    pub(crate) expected: Seq,
    /// Number of events.
    pub(crate) count: u32,
    /// The run's summary after these events, undecoded.
    pub(super) summary: &'a [u8],
    labels: &'a [u8],
    /// The events, as the codec encoded them.
    pub(crate) events: &'a [u8],
}

impl Image<'_> {
    /// The run's summary after these events.
    pub(crate) fn summary(&self) -> Result<Summary, Error> {
        codec::decode_summary(self.summary)
    }

    /// The run's labels, if it has any and this is its beginning.
    pub(crate) fn labels(&self) -> Result<Option<Labels>, Error> {
        if self.labels.is_empty() {
            return Ok(None);
        }
        codec::decode_labels(self.labels).map(Some)
    }
}

/// Appends an image to `out`; `events` are one or more pieces of encoded events.
pub(crate) fn put_image<'a>(
    out: &mut Vec<u8>,
    expected: Seq,
    count: u32,
    summary: &Summary,
    labels: Option<&Labels>,
    events: impl IntoIterator<Item = &'a [u8]>,
) {
    out.extend_from_slice(&expected.0.to_le_bytes());
    out.extend_from_slice(&count.to_le_bytes());
    put_block(out, |out| codec::encode_summary(summary, out));
    put_block(out, |out| {
        if let Some(labels) = labels.filter(|labels| !labels.is_empty()) {
            codec::encode_labels(labels, out);
        }
    });
    for piece in events {
        out.extend_from_slice(piece);
    }
}

/// Parses an image, which must take up all of `bytes`.
pub(crate) fn image(bytes: &[u8]) -> Option<Image<'_>> {
    let mut fields = Fields(bytes);
    Some(Image {
        expected: fields.seq()?,
        count: fields.u32()?,
        summary: fields.block()?,
        labels: fields.block()?,
        events: fields.0,
    })
}

/// Appends the record that opens an epoch.
pub(crate) fn put_boot(out: &mut Vec<u8>, epoch: Epoch) {
    out.push(BOOT);
    put_block(out, |out| out.extend_from_slice(&epoch.0.to_le_bytes()));
}

/// Appends the record of an append.
pub(crate) fn put_append(out: &mut Vec<u8>, append: &Append) {
    out.push(APPEND);
    put_block(out, |out| {
        out.extend_from_slice(&append.run.to_bytes());
        put_image(
            out,
            append.expected,
            append.events.count,
            &append.summary,
            append.labels.as_deref(),
            [append.events.bytes.as_slice()],
        );
    });
}

/// Appends the record of the payloads of an append. Older releases can read it if all of them are in it whole.
pub(crate) fn put_payloads(out: &mut Vec<u8>, run: RunId, batch: &Batch<'_>) {
    let whole = batch.references.keys().map(|(_, hash)| Key::Whole(*hash));
    let is_shared = whole.ne(batch.files.keys().copied());
    out.push(if is_shared { SHARED } else { PAYLOADS });
    put_block(out, |out| {
        out.extend_from_slice(&run.to_bytes());
        if is_shared {
            put_block(out, |out| {
                for ((_, hash), bytes) in &batch.references {
                    out.extend_from_slice(&hash.0);
                    out.extend_from_slice(&bytes.to_le_bytes());
                }
            });
        }
        for (key, bytes) in &batch.files {
            if is_shared {
                out.push(matches!(key, Key::Recipe(_)).into());
            }
            out.extend_from_slice(&key.hash().0);
            put_block(out, |out| out.extend_from_slice(bytes));
        }
    });
}

/// The payloads in the body of either kind of record.
fn payloads(mut body: Fields<'_>, is_shared: bool) -> Option<Batch<'_>> {
    let (run, mut batch) = (RunId::from_bytes(body.array()?), Batch::default());
    let mut named = Fields(if is_shared { body.block()? } else { &[] });
    while !named.0.is_empty() {
        batch
            .references
            .insert((run, PayloadHash(named.array()?)), named.u64()?);
    }
    while !body.0.is_empty() {
        let is_recipe = is_shared && body.u8()? != 0;
        let (hash, bytes) = (PayloadHash(body.array()?), body.block()?);
        let key = if is_recipe {
            Key::Recipe(hash)
        } else {
            Key::Whole(hash)
        };
        batch.files.insert(key, bytes.into());
        if !is_shared {
            batch.references.insert((run, hash), bytes.len() as u64);
        }
    }
    Some(batch)
}

/// Appends the record of a write of rows.
pub(crate) fn put_rows(out: &mut Vec<u8>, write: &RowWrite) {
    if write.table.is_large() {
        out.push(LARGE);
        return put_block(out, |out| put_large_rows(out, write));
    }
    out.push(ROWS);
    put_block(out, |out| codec::encode_row_write(write, out));
}

/// Appends the rows of a write to the large table, which may be too long for the codec.
pub(crate) fn put_large_rows(out: &mut Vec<u8>, write: &RowWrite) {
    for (key, text) in write.texts() {
        put_block(out, |out| out.extend_from_slice(key.as_bytes()));
        out.push(text.is_some().into());
        if let Some(text) = text {
            put_block(out, |out| out.extend_from_slice(text.as_bytes()));
        }
    }
}

/// Parses rows of the large table, which must take up all of `bytes`.
pub(crate) fn large_rows(bytes: &[u8]) -> Option<LargeRows<'_>> {
    let (mut fields, mut rows) = (Fields(bytes), Vec::new());
    while !fields.0.is_empty() {
        let key = str::from_utf8(fields.block()?).ok()?;
        let text = match fields.u8()? {
            0 => None,
            _ => Some(str::from_utf8(fields.block()?).ok()?),
        };
        rows.push((key, text));
    }
    Some(rows)
}

/// Appends the record of runs that retention has removed.
pub(crate) fn put_retired(out: &mut Vec<u8>, runs: &[RunId]) {
    out.push(RETIRED);
    put_block(out, |out| {
        for run in runs {
            out.extend_from_slice(&run.to_bytes());
        }
    });
}

/// The records of a frame; ends after the first that does not parse, which is an error since the
/// frame's checksum was right.
pub(crate) fn records(frame: &[u8]) -> impl Iterator<Item = Result<Record<'_>, String>> {
    let mut fields = Fields(frame);
    std::iter::from_fn(move || {
        if fields.0.is_empty() {
            return None;
        }
        let record = parse(&mut fields);
        if record.is_err() {
            fields.0 = &[];
        }
        Some(record)
    })
}

fn parse<'a>(fields: &mut Fields<'a>) -> Result<Record<'a>, String> {
    let short = || "a record is cut short".to_owned();
    let kind = fields.u8().ok_or_else(short)?;
    let mut body = Fields(fields.block().ok_or_else(short)?);
    match kind {
        BOOT => Ok(Record::Boot(Epoch(body.u64().ok_or_else(short)?))),
        APPEND => {
            let run = RunId::from_bytes(body.array().ok_or_else(short)?);
            Ok(Record::Append(run, image(body.0).ok_or_else(short)?))
        }
        ROWS => Ok(Record::Rows(body.0)),
        RETIRED if body.0.len().is_multiple_of(16) => Ok(Record::Retired(Retired(body.0))),
        RETIRED => Err(short()),
        PAYLOADS | SHARED => payloads(body, kind == SHARED)
            .map(Record::Payloads)
            .ok_or_else(short),
        LARGE => large_rows(body.0).map(Record::Large).ok_or_else(short),
        unknown => Err(format!("a record of unknown kind {unknown}")),
    }
}
