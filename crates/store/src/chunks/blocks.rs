//! Splits a stored payload into blocks of fixed size. Each block has a checksum, so that a byte range can be verified
//! without reading the rest.

use std::ops::Range;

use crane_core::payload::{Payload, PayloadHash};

/// Bytes of each block but the last; part of the stored form.
pub(crate) const BLOCK_BYTES: usize = 256 << 10;

/// One block of a payload.
#[derive(Clone, Copy)]
pub(crate) struct Block<'a> {
    pub(crate) hash: &'a PayloadHash,
    /// Bytes of the whole payload.
    pub(crate) total: usize,
    /// The block's index in the payload, from 0.
    pub(crate) number: usize,
    pub(crate) data: &'a [u8],
}

impl Block<'_> {
    /// The block's checksum. It also covers where the block belongs, so that a valid block in the wrong place counts as
    /// damage.
    pub(crate) fn checksum(&self) -> u32 {
        let mut crc = crc32c::crc32c(&self.hash.0);
        for number in [self.total, self.number] {
            crc = crc32c::crc32c_append(crc, &(number as u64).to_le_bytes());
        }
        crc32c::crc32c_append(crc, self.data)
    }

    /// The bytes of this block that lie in the given range of the payload.
    pub(crate) fn within(&self, range: &Range<usize>) -> &[u8] {
        let first = self.number * BLOCK_BYTES;
        let own = range.start.saturating_sub(first)..range.end.saturating_sub(first);
        &self.data[clamp(&own, self.data.len())]
    }
}

/// The blocks of a payload, in order.
pub(crate) fn of(payload: &Payload) -> impl Iterator<Item = Block<'_>> {
    of_bytes(&payload.hash, payload.value.as_str().as_bytes())
}

/// The blocks of any bytes that are stored under `hash`.
pub(crate) fn of_bytes<'a>(
    hash: &'a PayloadHash,
    bytes: &'a [u8],
) -> impl Iterator<Item = Block<'a>> {
    let blocks = bytes.chunks(BLOCK_BYTES).enumerate();
    blocks.map(move |(number, data)| Block {
        hash,
        total: bytes.len(),
        number,
        data,
    })
}

/// The part of a range that lies in `total` bytes.
pub(crate) fn clamp(range: &Range<usize>, total: usize) -> Range<usize> {
    let end = range.end.min(total);
    range.start.min(end)..end
}

/// The numbers of the blocks that have a range of bytes.
pub(crate) fn numbers(range: &Range<usize>) -> Range<usize> {
    match range.is_empty() {
        true => 0..0,
        false => range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES),
    }
}
