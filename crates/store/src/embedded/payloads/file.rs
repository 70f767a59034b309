//! The file of one payload, recipe or chunk.
//!
//! ```text
//!   magic 8 | bytes of the payload u64 | (block | crc32c u32)*        little endian
//! ```

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crane_core::payload::PayloadHash;

use crate::Error;
use crate::blocks::{self, BLOCK_BYTES, Block};
use crate::embedded::frame::Fields;
use crate::embedded::layout::At;

const MAGIC: [u8; 8] = *b"CRANEPL1";
const HEADER: usize = 16;
const CHECKSUM: usize = 4;

/// Writes a file with `bytes`, whose checksums also cover `hash`, and returns it without syncing.
pub(crate) fn write_bytes(path: &Path, hash: &PayloadHash, bytes: &[u8]) -> io::Result<File> {
    let mut out = BufWriter::with_capacity(BLOCK_BYTES, File::create(path)?);
    out.write_all(&MAGIC)?;
    out.write_all(&(bytes.len() as u64).to_le_bytes())?;
    for block in blocks::of_bytes(hash, bytes) {
        out.write_all(block.data)?;
        out.write_all(&block.checksum().to_le_bytes())?;
    }
    out.into_inner().map_err(io::IntoInnerError::into_error)
}

/// A range of a payload, checked; `None` without such a file.
pub(crate) fn read(
    path: &Path,
    hash: PayloadHash,
    range: &Range<usize>,
) -> Result<Option<Vec<u8>>, Error> {
    let mut bytes = Vec::new();
    let exists = each_block(path, hash, range, |block| {
        bytes.reserve_exact(blocks::clamp(range, block.total).len() - bytes.len());
        bytes.extend_from_slice(block.within(range));
    })?;
    Ok(exists.then_some(bytes))
}

/// Whether the file of a payload exists and has no damage.
pub(crate) fn is_valid(path: &Path, hash: PayloadHash) -> bool {
    each_block(path, hash, &(0..usize::MAX), |_| ()).unwrap_or(false)
}

/// Whether the file exists, has no damage, and has these bytes.
pub(super) fn has(path: &Path, hash: PayloadHash, bytes: &[u8]) -> bool {
    let mut rest = Some(bytes);
    let exists = each_block(path, hash, &(0..usize::MAX), |block| {
        rest = rest.and_then(|rest| rest.strip_prefix(block.data));
    });
    exists.unwrap_or(false) && rest.is_some_and(<[u8]>::is_empty)
}

/// Checks the blocks of a range and hands them to `visit`; returns whether the file exists.
fn each_block(
    path: &Path,
    hash: PayloadHash,
    range: &Range<usize>,
    mut visit: impl FnMut(Block<'_>),
) -> Result<bool, Error> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        opened => opened.at("cannot open", path)?,
    };
    let total = read_header(&file, path)?;
    let mut buffer = Vec::new();
    for number in blocks::numbers(&blocks::clamp(range, total)) {
        let offset = (HEADER + number * (BLOCK_BYTES + CHECKSUM)) as u64;
        let length = BLOCK_BYTES.min(total - number * BLOCK_BYTES);
        buffer.resize(length + CHECKSUM, 0);
        file.read_exact_at(&mut buffer, offset)
            .at("cannot read", path)?;
        let (data, checksum) = buffer.split_at(length);
        let block = Block {
            hash: &hash,
            total,
            number,
            data,
        };
        if block.checksum().to_le_bytes() != checksum {
            return Err(damaged(path, offset, "a block fails its checksum"));
        }
        visit(block);
    }
    Ok(true)
}

/// Reads the payload's size from the header, and checks it against the size of the file.
fn read_header(file: &File, path: &Path) -> Result<usize, Error> {
    let size = file.metadata().at("cannot read", path)?.len();
    let mut header = [0; HEADER];
    if size > HEADER as u64 {
        file.read_exact_at(&mut header, 0).at("cannot read", path)?;
    }
    let mut fields = Fields(&header);
    if fields.array() != Some(MAGIC) {
        return Err(damaged(path, 0, "invalid header"));
    }
    let total = fields.u64().filter(|total| *total < size);
    total
        .and_then(|total| usize::try_from(total).ok())
        .filter(|total| (HEADER + total + total.div_ceil(BLOCK_BYTES) * CHECKSUM) as u64 == size)
        .ok_or_else(|| damaged(path, 0, "its size differs from that in its header"))
}

/// The error for damage in a file.
pub(super) fn damaged(path: &Path, offset: u64, detail: &str) -> Error {
    Error::Corrupt {
        file: path.display().to_string(),
        offset,
        detail: detail.to_owned(),
    }
}
