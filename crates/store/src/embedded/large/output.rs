//! Writes one of the large table's sorted files in key order, with one open block for each level of its tree.

use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use zstd::bulk::Compressor;

use super::block::{Extent, Value, put_entry};
use super::file::{self, Footer, SortedFile};
use crate::Error;
use crate::codec::u32_of;
use crate::embedded::layout::{At, sync_dir};
use crate::faults::Faults;

/// A block is closed when it has so many bytes.
const BLOCK_BYTES: usize = 16 << 10;
/// A longer text is stored apart, so that reading its neighbors does not unpack it.
const INLINE_BYTES: usize = 4 << 10;
/// The level of zstd.
const COMPRESSION: i32 = 1;

/// A file that is being written. Dropping this value removes the file, unless it was finished.
pub(super) struct Output {
    pub(super) number: u64,
    /// See [`Footer::weight`].
    pub(super) weight: u64,
    dir: PathBuf,
    path: PathBuf,
    out: BufWriter<File>,
    offset: u64,
    compressor: Compressor<'static>,
    /// The open block of each level with its last key, from the rows up.
    levels: Vec<(Vec<u8>, Vec<u8>)>,
    is_finished: bool,
}

impl Output {
    pub(super) fn create(dir: &Path, number: u64) -> Result<Self, Error> {
        let path = file::path(dir, number);
        let compressor = Compressor::new(COMPRESSION).at("cannot create", &path)?;
        let file = File::create(&path).at("cannot create", &path)?;
        Ok(Self {
            number,
            weight: 0,
            dir: dir.to_owned(),
            path,
            out: BufWriter::with_capacity(256 << 10, file),
            offset: 0,
            compressor,
            levels: Vec::new(),
            is_finished: false,
        })
    }

    /// Adds a row.
    pub(super) fn text(&mut self, key: &[u8], text: &[u8]) -> Result<(), Error> {
        self.weight += (key.len() + text.len()) as u64;
        let value = match text.len() > INLINE_BYTES {
            true => Value::At(self.pack(text)?),
            false => Value::Text(text),
        };
        self.put(0, key, value)
    }

    /// Adds a row whose long text is in another file, without unpacking it.
    pub(super) fn copy(
        &mut self,
        key: &[u8],
        from: &SortedFile,
        extent: Extent,
    ) -> Result<(), Error> {
        self.weight += key.len() as u64 + u64::from(extent.bytes);
        let extent = self.write(&from.packed(extent)?, extent.bytes)?;
        self.put(0, key, Value::At(extent))
    }

    /// Adds a tombstone, which hides a row of an older file. `bytes` is the size of that row's text.
    pub(super) fn delete(&mut self, key: &[u8], bytes: u64) -> Result<(), Error> {
        self.weight += key.len() as u64 + bytes;
        self.put(0, key, Value::Deleted)
    }

    /// Makes durable what was written so far.
    pub(super) fn sync(&mut self) -> Result<(), Error> {
        self.out.flush().at("cannot write", &self.path)?;
        self.out.get_ref().sync_data().at("cannot sync", &self.path)
    }

    /// Makes the file complete and durable; `None` if it has no entry.
    pub(super) fn finish(mut self, faults: &Faults) -> Result<Option<SortedFile>, Error> {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            self.close(level)?;
            level += 1;
        }
        let Some((root, _)) = self.levels.pop() else {
            return Ok(None);
        };
        let footer = Footer {
            root: self.pack(&root)?,
            height: u8::try_from(level + 1).unwrap_or(u8::MAX),
            weight: self.weight,
        };
        self.write(&footer.encode(), 0)?;
        self.out.flush().at("cannot write", &self.path)?;
        if faults.hit("large.sync").at("cannot sync", &self.path)? {
            self.sync()?;
            sync_dir(&self.dir)?;
            faults.pass("large.synced").at("cannot sync", &self.path)?;
        }
        self.is_finished = true;
        SortedFile::open(&self.dir, self.number).map(Some)
    }

    fn put(&mut self, level: usize, key: &[u8], value: Value<'_>) -> Result<(), Error> {
        if level == self.levels.len() {
            self.levels.push(Default::default());
        }
        let (block, last) = &mut self.levels[level];
        put_entry(block, key, value);
        key.clone_into(last);
        match block.len() >= BLOCK_BYTES {
            true => self.close(level),
            false => Ok(()),
        }
    }

    /// Writes the open block of a level, and enters it into the level above.
    fn close(&mut self, level: usize) -> Result<(), Error> {
        let (block, last) = std::mem::take(&mut self.levels[level]);
        if block.is_empty() {
            return Ok(());
        }
        let extent = self.pack(&block)?;
        self.put(level + 1, &last, Value::At(extent))
    }

    fn pack(&mut self, bytes: &[u8]) -> Result<Extent, Error> {
        let packed = self.compressor.compress(bytes);
        self.write(&packed.at("cannot write", &self.path)?, u32_of(bytes.len()))
    }

    /// Writes a piece with its checksum.
    fn write(&mut self, piece: &[u8], bytes: u32) -> Result<Extent, Error> {
        let crc = crc32c::crc32c(piece).to_le_bytes();
        for part in [piece, &crc] {
            self.out.write_all(part).at("cannot write", &self.path)?;
        }
        let extent = Extent {
            offset: self.offset,
            stored: u32_of(piece.len() + crc.len()),
            bytes,
        };
        self.offset += u64::from(extent.stored);
        Ok(extent)
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if !self.is_finished {
            // The file may have filled the disk. If this fails, the next change of the list removes it.
            let _ = fs::remove_file(&self.path);
        }
    }
}
