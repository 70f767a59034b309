//! The format of a block in the sorted files of the *large table*, the LSM tree that holds the rows of threads. A block
//! is a list of entries, sorted by key. In the diagram, `key block` and `text block` are byte strings, each preceded by
//! its length.
//!
//! ```text
//!   entry:   key block | 0                deleted
//!            key block | 1 | text block
//!            key block | 2 | extent       a long text; in an index, the block whose last key this is
//!   extent:  offset u64 | stored bytes u32 | bytes u32
//! ```

use crate::embedded::frame::{Fields, put_block};

const DELETED: u8 = 0;
const TEXT: u8 = 1;
const AT: u8 = 2;

/// The location of a block or a long text in a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    pub(super) offset: u64,
    /// The size in the file.
    pub(super) stored: u32,
    /// The size after decompression.
    pub(super) bytes: u32,
}

/// What an entry has for its key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Value<'a> {
    Deleted,
    Text(&'a [u8]),
    At(Extent),
}

/// A block that was read.
#[derive(Debug)]
pub(super) struct Block {
    bytes: Vec<u8>,
    /// Where each entry begins.
    starts: Vec<usize>,
}

impl Extent {
    pub(super) fn put(self, out: &mut Vec<u8>) {
        out.extend(self.offset.to_le_bytes());
        out.extend(self.stored.to_le_bytes());
        out.extend(self.bytes.to_le_bytes());
    }

    pub(super) fn take(fields: &mut Fields<'_>) -> Option<Self> {
        Some(Self {
            offset: fields.u64()?,
            stored: fields.u32()?,
            bytes: fields.u32()?,
        })
    }
}

impl Value<'_> {
    /// The bytes of its text, if it has one.
    pub(super) fn size(self) -> Option<u64> {
        match self {
            Self::Deleted => None,
            Self::Text(text) => Some(text.len() as u64),
            Self::At(extent) => Some(extent.bytes.into()),
        }
    }
}

impl Block {
    /// Parses a block; `None` if the bytes are malformed.
    pub(super) fn parse(bytes: Vec<u8>) -> Option<Self> {
        let (mut fields, mut starts) = (Fields(&bytes), Vec::new());
        while !fields.0.is_empty() {
            starts.push(bytes.len() - fields.0.len());
            take_entry(&mut fields)?;
        }
        Some(Self { bytes, starts })
    }

    /// The entry with this number, from 0.
    pub(super) fn entry(&self, number: usize) -> Option<(&[u8], Value<'_>)> {
        take_entry(&mut Fields(&self.bytes[*self.starts.get(number)?..]))
    }

    /// The number of entries before a key.
    pub(super) fn position(&self, key: &[u8]) -> usize {
        let key_at = |start: usize| Fields(&self.bytes[start..]).block();
        (self.starts).partition_point(|start| key_at(*start) < Some(key))
    }

    /// The bytes that it takes in memory.
    pub(super) fn memory(&self) -> usize {
        self.bytes.capacity() + self.starts.capacity() * size_of::<usize>()
    }
}

/// Appends an entry to a block.
pub(super) fn put_entry(out: &mut Vec<u8>, key: &[u8], value: Value<'_>) {
    put_block(out, |out| out.extend_from_slice(key));
    match value {
        Value::Deleted => out.push(DELETED),
        Value::Text(text) => {
            out.push(TEXT);
            put_block(out, |out| out.extend_from_slice(text));
        }
        Value::At(extent) => {
            out.push(AT);
            extent.put(out);
        }
    }
}

fn take_entry<'a>(fields: &mut Fields<'a>) -> Option<(&'a [u8], Value<'a>)> {
    let key = fields.block()?;
    let value = match fields.u8()? {
        DELETED => Value::Deleted,
        TEXT => Value::Text(fields.block()?),
        AT => Value::At(Extent::take(fields)?),
        _ => return None,
    };
    Some((key, value))
}
