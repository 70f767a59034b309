//! The `Disk` trait, through which the replicated log does all its I/O, and its implementation on real files.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

/// The end of the name of each file of a [`FileDisk`].
const SUFFIX: &str = ".log";

/// The name of the file in which a [`FileDisk`] stores a segment of the log.
pub fn segment_file_name(segment: u64) -> String {
    format!("{segment:012}{SUFFIX}")
}

/// One directory of numbered files.
///
/// A power loss may keep any part of the bytes that were written to a file since its last
/// [`sync`](Self::sync), and may undo what was created, renamed or removed since the last
/// [`sync_directory`](Self::sync_directory). It must not change other bytes.
pub trait Disk {
    /// The numbers of all files, sorted.
    fn list(&self) -> io::Result<Vec<u64>>;
    /// The bytes that a file has.
    fn size(&self, file: u64) -> io::Result<u64>;
    /// Fills `buffer` from a file.
    fn read(&self, file: u64, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Creates a file of `size` zeros, in place of one with the same number.
    fn create(&mut self, file: u64, size: u64) -> io::Result<()>;
    /// Writes into a file, which grows if necessary.
    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes the bytes and the size of a file durable.
    fn sync(&mut self, file: u64) -> io::Result<()>;
    /// Gives a file an unused number, atomically.
    fn rename(&mut self, from: u64, to: u64) -> io::Result<()>;
    /// Removes a file.
    fn remove(&mut self, file: u64) -> io::Result<()>;
    /// Makes the numbers of all files durable.
    fn sync_directory(&mut self) -> io::Result<()>;
}

/// A [`Disk`] in a directory of the file system.
#[derive(Debug)]
pub struct FileDisk {
    path: PathBuf,
    directory: File,
    files: BTreeMap<u64, File>,
}

impl FileDisk {
    /// Opens a directory, which must exist durably, and locks it: two processes on one log would
    /// vote twice.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<Self> {
        let path = path.into();
        let directory = File::open(&path)?;
        directory.try_lock()?;
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let name = entry.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
            if let Some(number) = number.and_then(|number| number.parse().ok()) {
                let file = OpenOptions::new().read(true).write(true).open(entry.path());
                files.insert(number, file?);
            }
        }
        Ok(Self {
            path,
            directory,
            files,
        })
    }

    fn path_of(&self, file: u64) -> PathBuf {
        self.path.join(segment_file_name(file))
    }

    fn file(&self, file: u64) -> io::Result<&File> {
        let file = self.files.get(&file);
        file.ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Disk for FileDisk {
    fn list(&self) -> io::Result<Vec<u64>> {
        Ok(self.files.keys().copied().collect())
    }

    fn size(&self, file: u64) -> io::Result<u64> {
        Ok(self.file(file)?.metadata()?.len())
    }

    fn read(&self, file: u64, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file(file)?.read_exact_at(buffer, offset)
    }

    fn create(&mut self, file: u64, size: u64) -> io::Result<()> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true);
        let mut created = options.open(self.path_of(file))?;
        // Write the zeros instead of only reserving the blocks, so that later syncs have no metadata to commit.
        let mut writer = io::BufWriter::with_capacity(1 << 20, &mut created);
        io::copy(&mut io::repeat(0).take(size), &mut writer)?;
        writer.into_inner()?;
        self.files.insert(file, created);
        Ok(())
    }

    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file(file)?.write_all_at(bytes, offset)
    }

    fn sync(&mut self, file: u64) -> io::Result<()> {
        self.file(file)?.sync_data()
    }

    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        fs::rename(self.path_of(from), self.path_of(to))?;
        if let Some(file) = self.files.remove(&from) {
            self.files.insert(to, file);
        }
        Ok(())
    }

    fn remove(&mut self, file: u64) -> io::Result<()> {
        self.files.remove(&file);
        fs::remove_file(self.path_of(file))
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        self.directory.sync_all()
    }
}
