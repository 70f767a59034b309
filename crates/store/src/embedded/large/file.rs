//! Reads one of the large table's sorted files, which is a tree of compressed blocks, through a block cache.
//!
//! ```text
//!   file:    piece* | footer
//!   piece:   a block or a long text, packed by zstd | crc32c u32
//!   footer:  magic 8 | extent of the root | height u8 | weight u64 | crc32c u32
//! ```

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crane_core::{Json, limits};
use lru::LruCache;

use super::block::{Block, Extent, Value};
use crate::Error;
use crate::embedded::frame::Fields;
use crate::embedded::layout::At;
use crate::embedded::lock;

const MAGIC: &[u8; 8] = b"CRANROW1";
const FOOTER_BYTES: u32 = 37;

/// Whether a read may use the disk, and whether it fills the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Uses only the cache. On a miss it fails with an error for which [`is_uncached`] is true.
    Cache,
    /// Reads the disk on a miss, and keeps the block in the cache.
    Disk,
    /// Reads the disk without filling the cache, for a pass over a whole file.
    Once,
}

/// Whether a read has failed only because it would have had to wait for the disk.
pub(crate) fn is_uncached(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == ErrorKind::WouldBlock)
}

/// The way in which blocks are read.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) cache: &'a Cache,
    pub(super) reach: Reach,
}

/// An LRU cache of blocks.
#[derive(Debug)]
pub(super) struct Cache(Mutex<Cached>);

#[derive(Debug)]
struct Cached {
    /// By the number of the file and the offset.
    blocks: LruCache<(u64, u64), Arc<Block>>,
    bytes: usize,
}

impl Default for Cache {
    fn default() -> Self {
        Self(Mutex::new(Cached {
            blocks: LruCache::unbounded(),
            bytes: 0,
        }))
    }
}

impl Cache {
    /// The bytes that it has.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        lock(&self.0).bytes
    }

    fn get(&self, place: (u64, u64)) -> Option<Arc<Block>> {
        lock(&self.0).blocks.get(&place).cloned()
    }

    fn put(&self, place: (u64, u64), block: Arc<Block>) {
        let Cached { blocks, bytes } = &mut *lock(&self.0);
        *bytes += block.memory();
        *bytes -= blocks.put(place, block).map_or(0, |same| same.memory());
        while *bytes > limits::LARGE_CACHE_BYTES
            && let Some((_, oldest)) = blocks.pop_lru()
        {
            *bytes -= oldest.memory();
        }
    }
}

/// What the end of a file says about it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Footer {
    pub(super) root: Extent,
    /// The number of blocks on the path from the root to a row.
    pub(super) height: u8,
    /// The size that decides when to merge: the bytes of the file's keys and texts, and of the texts in older files
    /// that it deletes.
    pub(super) weight: u64,
}

impl Footer {
    /// The stored form, without its checksum.
    pub(super) fn encode(self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        self.root.put(&mut out);
        out.push(self.height);
        out.extend(self.weight.to_le_bytes());
        out
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields(bytes.strip_prefix(MAGIC)?);
        Some(Self {
            root: Extent::take(&mut fields)?,
            height: fields.u8()?,
            weight: fields.u64()?,
        })
    }
}

/// An open file. It stays readable after a merge has removed it.
#[derive(Debug)]
pub(super) struct SortedFile {
    /// The file's number. Newer files have higher numbers.
    pub(super) number: u64,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    pub(super) footer: Footer,
    file: File,
}

impl SortedFile {
    /// Reads the footer of the file with this number.
    pub(super) fn open(dir: &Path, number: u64) -> Result<Self, Error> {
        let path = path(dir, number);
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(damaged(&path, 0, "it is missing"));
            }
            opened => opened.at("cannot open", &path)?,
        };
        let bytes = file.metadata().at("cannot read", &path)?.len();
        let offset = bytes.saturating_sub(FOOTER_BYTES.into());
        let footer = Footer::decode(&read_checked(&file, &path, offset, FOOTER_BYTES)?);
        Ok(Self {
            footer: footer.ok_or_else(|| damaged(&path, offset, "its footer is malformed"))?,
            number,
            path,
            bytes,
            file,
        })
    }

    /// A block, from the cache if it is there.
    pub(super) fn block(&self, extent: Extent, reading: Reading<'_>) -> Result<Arc<Block>, Error> {
        let place = (self.number, extent.offset);
        if let Some(block) = reading.cache.get(place) {
            return Ok(block);
        }
        let block = Block::parse(self.unpack(extent, reading)?);
        let block = Arc::new(block.ok_or_else(|| self.malformed(extent.offset))?);
        if reading.reach == Reach::Disk {
            reading.cache.put(place, Arc::clone(&block));
        }
        Ok(block)
    }

    /// The row that an entry of this file stands for.
    pub(super) fn json(
        &self,
        value: Value<'_>,
        reading: Reading<'_>,
    ) -> Result<Option<Json>, Error> {
        let json = match value {
            Value::Deleted => return Ok(None),
            Value::Text(text) => str::from_utf8(text).ok().map(Json::from_trusted),
            Value::At(extent) => {
                let text = String::from_utf8(self.unpack(extent, reading)?);
                text.ok().map(Json::from_string)
            }
        };
        json.map(Some).ok_or_else(|| self.malformed(0))
    }

    /// Reads a piece without decompressing it.
    pub(super) fn packed(&self, extent: Extent) -> Result<Vec<u8>, Error> {
        read_checked(&self.file, &self.path, extent.offset, extent.stored)
    }

    pub(super) fn malformed(&self, offset: u64) -> Error {
        damaged(&self.path, offset, "a block or a row is malformed")
    }

    fn unpack(&self, extent: Extent, reading: Reading<'_>) -> Result<Vec<u8>, Error> {
        if reading.reach == Reach::Cache {
            return Err(Error::Io {
                context: String::new(),
                source: Arc::new(ErrorKind::WouldBlock.into()),
            });
        }
        zstd::bulk::decompress(&self.packed(extent)?, extent.bytes as usize)
            .map_err(|_| self.malformed(extent.offset))
    }
}

/// Where the file with this number is.
pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:08}.rows"))
}

pub(super) fn damaged(path: &Path, offset: u64, detail: &str) -> Error {
    Error::Corrupt {
        file: path.display().to_string(),
        offset,
        detail: detail.to_owned(),
    }
}

/// Reads `count` bytes and verifies the checksum at their end. Returns them without the checksum.
fn read_checked(file: &File, path: &Path, offset: u64, count: u32) -> Result<Vec<u8>, Error> {
    let mut bytes = vec![0; count as usize];
    match file.read_exact_at(&mut bytes, offset) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
            return Err(damaged(path, offset, "it is cut short"));
        }
        read => read.at("cannot read", path)?,
    }
    let checked = bytes.split_last_chunk();
    let checked = checked.filter(|(body, crc)| crc32c::crc32c(body) == u32::from_le_bytes(**crc));
    let (body, _) = checked.ok_or_else(|| damaged(path, offset, "its checksum is wrong"))?;
    bytes.truncate(body.len());
    Ok(bytes)
}
