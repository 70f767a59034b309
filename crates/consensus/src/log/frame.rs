//! Frames: what one write to the log looks like, and how it is recognized again.
//!
//! ```text
//!   crc32c u32 | marker u64 | segment u64 | number u64 | length u64 | body
//! ```
//!
//! The checksum covers all bytes after it. Frames are numbered without gaps. A recycled segment
//! gets a new id, so its old frames are not valid in it. The marker is a random number that all
//! frames of one log share and that never leaves the disk, so a command cannot contain a forged
//! frame.
//!
//! What never lives here: files, and the meaning of a body.

use bytes::Bytes;

/// Bytes of a frame before its body.
pub(super) const HEADER: usize = 36;
/// Where the marker starts.
const MARKER: usize = 4;

/// The fields that identify a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) marker: u64,
    pub(super) segment: u64,
    pub(super) number: u64,
}

impl Header {
    /// Fills in the first [`HEADER`] bytes of a frame.
    pub(super) fn seal(self, frame: &mut [u8]) {
        let length = (frame.len() - HEADER) as u64;
        let fields = [self.marker, self.segment, self.number, length];
        for (place, field) in frame[MARKER..HEADER].chunks_mut(8).zip(fields) {
            place.copy_from_slice(&field.to_le_bytes());
        }
        let checksum = crc32c::crc32c(&frame[MARKER..]);
        frame[..MARKER].copy_from_slice(&checksum.to_le_bytes());
    }
}

/// The header and the body of the frame at `offset`, if it is complete and belongs to `segment`.
pub(super) fn parse(bytes: &Bytes, segment: u64, offset: usize) -> Option<(Header, Bytes)> {
    let (checksum, rest) = bytes.get(offset..)?.split_first_chunk()?;
    let field = |at: usize| Some(u64::from_le_bytes(*rest.get(8 * at..)?.first_chunk()?));
    let header = Header {
        marker: field(0)?,
        segment: field(1).filter(|found| *found == segment)?,
        number: field(2)?,
    };
    let end = (offset + HEADER).checked_add(usize::try_from(field(3)?).ok()?)?;
    let checked = bytes.get(offset + MARKER..end)?;
    let is_valid = crc32c::crc32c(checked) == u32::from_le_bytes(*checksum);
    is_valid.then(|| (header, bytes.slice(offset + HEADER..end)))
}

/// Whether a valid frame of this log and segment starts at `offset` or anywhere after it.
pub(super) fn exists_from(bytes: &Bytes, marker: u64, segment: u64, offset: usize) -> bool {
    let marker = marker.to_le_bytes();
    let places = bytes.get(offset + MARKER..).unwrap_or_default();
    places.windows(8).enumerate().any(|(at, found)| {
        found[0] == marker[0] && found == marker && parse(bytes, segment, offset + at).is_some()
    })
}
