//! Streams the files of a directory as a sequence of chunks, to transfer a copy of a store. A transfer can have several
//! *rounds*, of which the later ones send only what changed.
//!
//! ```text
//!   chunk:   (kind u8 | name block | bytes block)* | crc32c u32
//! ```

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use super::files_in;
use crate::embedded::frame::{Fields, put_block};
use crate::embedded::layout::{At, create_private, remove_all, sync_dir};
use crate::{Backup, Error};

/// The first bytes of a file.
const BEGIN: u8 = 1;
/// More bytes of the last file.
const CONTINUE: u8 = 2;
/// A file is as it was in the round before.
const KEEP: u8 = 3;
const CHUNK_BYTES: usize = 1 << 20;
/// The bytes that are written between two syncs. Larger syncs would delay the replicated log on the same disk.
const SYNC_BYTES: usize = 4 << 20;

/// Reads directories into chunks.
#[derive(Debug, Default)]
pub(crate) struct Sender {
    dir: PathBuf,
    /// The files that this round has not started to send, in reverse order, each with whether the receiver already has
    /// it.
    unsent: Vec<(PathBuf, bool)>,
    open: Option<(PathBuf, File)>,
    /// The inode of each file of this round.
    inodes: HashMap<PathBuf, u64>,
}

impl Sender {
    /// Begins a round with the files in `dir`. The directory of the round before must still exist, so that an equal
    /// inode means the same file.
    pub(crate) fn begin(&mut self, dir: &Path) -> Result<(), Error> {
        let before = std::mem::take(&mut self.inodes);
        for path in files_in(dir)?.into_iter().rev() {
            let inode = fs::metadata(&path).at("cannot read", &path)?.ino();
            let name = path.strip_prefix(dir).unwrap_or(&path).to_owned();
            self.unsent
                .push((name.clone(), before.get(&name) == Some(&inode)));
            self.inodes.insert(name, inode);
        }
        dir.clone_into(&mut self.dir);
        Ok(())
    }

    /// Leaves out the files for which `is_wanted` is false.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&Path) -> bool) {
        self.unsent.retain(|(name, _)| is_wanted(name));
    }

    /// The next chunk of about 1 MiB; `None` at the end of the round.
    pub(crate) fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES + 1024);
        while chunk.len() < CHUNK_BYTES {
            let (kind, name, file) = match self.open.take() {
                Some((name, file)) => (CONTINUE, name, Some(file)),
                None => match self.unsent.pop() {
                    Some((name, true)) => (KEEP, name, None),
                    Some((name, false)) => {
                        let path = self.dir.join(&name);
                        (
                            BEGIN,
                            name,
                            Some(File::open(&path).at("cannot open", &path)?),
                        )
                    }
                    None => break,
                },
            };
            let room = CHUNK_BYTES - chunk.len();
            chunk.push(kind);
            put_block(&mut chunk, |out| out.extend(name.to_string_lossy().bytes()));
            let mut read = Ok(0);
            put_block(&mut chunk, |out| {
                if let Some(file) = &file {
                    read = file.take(room as u64).read_to_end(out);
                }
            });
            if read.at("cannot read", &self.dir.join(&name))? == room {
                self.open = file.map(|file| (name, file));
            }
        }
        if chunk.is_empty() {
            return Ok(None);
        }
        chunk.extend(crc32c::crc32c(&chunk).to_le_bytes());
        Ok(Some(chunk))
    }
}

/// Writes chunks into a directory.
#[derive(Debug, Default)]
pub(crate) struct Receiver {
    dir: PathBuf,
    /// The files of this round.
    named: HashSet<PathBuf>,
    /// The files of the previous round.
    before: HashSet<PathBuf>,
    open: Option<(PathBuf, File)>,
    unsynced: usize,
    bytes: u64,
}

impl Receiver {
    /// Writes into `dir`, which is created.
    pub(crate) fn new(dir: PathBuf) -> Result<Self, Error> {
        create_private(&dir)?;
        Ok(Self {
            dir,
            ..Self::default()
        })
    }

    /// Writes the next chunk.
    pub(crate) fn put(&mut self, chunk: &[u8]) -> Result<(), Error> {
        let checked = chunk
            .split_last_chunk()
            .filter(|(body, crc)| crc32c::crc32c(body) == u32::from_le_bytes(**crc));
        let mut fields = Fields(checked.ok_or_else(|| self.invalid())?.0);
        while !fields.0.is_empty() {
            let (kind, name, bytes) = parse(&mut fields).ok_or_else(|| self.invalid())?;
            let path = self.dir.join(name);
            if kind == BEGIN {
                self.sync()?;
                path.parent()
                    .filter(|parent| !parent.is_dir())
                    .map_or(Ok(()), create_private)?;
                self.open = Some((
                    path.clone(),
                    File::create(&path).at("cannot create", &path)?,
                ));
            }
            if let Some((path, file)) = &mut self.open {
                file.write_all(bytes).at("cannot write", path)?;
            }
            self.named.insert(path);
            self.bytes += bytes.len() as u64;
            self.unsynced += bytes.len();
            if self.unsynced >= SYNC_BYTES {
                self.sync()?;
            }
        }
        Ok(())
    }

    /// Ends a round: removes the files that it has not named, and makes the others durable. Returns how many files
    /// there are, and the bytes that the round has written.
    pub(crate) fn finish(&mut self) -> Result<Backup, Error> {
        self.sync()?;
        self.open = None;
        let named = std::mem::take(&mut self.named);
        let mut folders = BTreeSet::new();
        for path in self.before.union(&named) {
            if !named.contains(path) {
                remove_all(path)?;
            }
            let above = path
                .ancestors()
                .skip(1)
                .take_while(|folder| folder.starts_with(&self.dir));
            folders.extend(above.map(Path::to_owned));
        }
        for folder in folders {
            sync_dir(&folder)?;
        }
        self.before = named;
        Ok(Backup {
            files: self.before.len() as u64,
            bytes: std::mem::take(&mut self.bytes),
        })
    }

    fn sync(&mut self) -> Result<(), Error> {
        match &self.open {
            Some((path, file)) if std::mem::take(&mut self.unsynced) > 0 => {
                file.sync_data().at("cannot sync", path)
            }
            Some(_) | None => Ok(()),
        }
    }

    fn invalid(&self) -> Error {
        Error::Corrupt {
            file: self.dir.display().to_string(),
            offset: self.bytes,
            detail: "a chunk of the copy is invalid".to_owned(),
        }
    }
}

/// The next piece of a chunk, unless it is malformed or names a file outside of the directory.
fn parse<'a>(fields: &mut Fields<'a>) -> Option<(u8, &'a Path, &'a [u8])> {
    let kind = fields
        .u8()
        .filter(|kind| [BEGIN, CONTINUE, KEEP].contains(kind))?;
    let name = Path::new(str::from_utf8(fields.block()?).ok()?);
    let is_inside = name
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    is_inside.then_some((kind, name, fields.block()?))
}
