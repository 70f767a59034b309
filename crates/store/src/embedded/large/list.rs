//! The file `LIST`, the manifest that names the large table's sorted files. A new or merged file takes effect only when
//! this list is replaced.
//!
//! ```text
//!   lsn  number of each file, the newest first  crc32c
//! ```

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use super::file::{self, SortedFile, damaged};
use crate::Error;
use crate::embedded::layout::{At, LARGE, large_list, remove_all, replace_file};

#[derive(Debug, Default)]
pub(super) struct List {
    /// The files include all journal records below this number.
    pub(super) lsn: u64,
    pub(super) files: Vec<u64>,
}

impl List {
    pub(super) fn of(lsn: u64, files: &[Arc<SortedFile>]) -> Self {
        let files = files.iter().map(|file| file.number).collect();
        Self { lsn, files }
    }

    /// The list of the store in `root`.
    pub(super) fn read(root: &Path) -> Result<Self, Error> {
        let path = large_list(root);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(damaged(&path, 0, "it is missing"));
            }
            read => read.at("cannot read", &path)?,
        };
        let text = String::from_utf8_lossy(&bytes);
        let mut numbers = text.split(' ').map_while(|number| number.parse().ok());
        let list = Self {
            lsn: numbers.next().unwrap_or_default(),
            // Parsing stops at the checksum, which the line break after it keeps from parsing as a number.
            files: numbers.collect(),
        };
        match list.line() == text {
            true => Ok(list),
            false => Err(damaged(&path, 0, "its checksum is wrong")),
        }
    }

    pub(super) fn write(&self, root: &Path) -> Result<(), Error> {
        replace_file(&large_list(root), &self.line())
    }

    /// Removes the sorted files that are neither in this list, which must be durable, nor in `unfinished`.
    pub(super) fn remove_others(&self, root: &Path, unfinished: &[u64]) -> Result<(), Error> {
        let dir = root.join(LARGE);
        for entry in fs::read_dir(&dir).at("cannot list", &dir)? {
            let path = entry.at("cannot list", &dir)?.path();
            let mut kept = self.files.iter().chain(unfinished);
            if path
                .extension()
                .is_some_and(|extension| extension == "rows")
                && !kept.any(|number| file::path(&dir, *number) == path)
            {
                remove_all(&path)?;
            }
        }
        Ok(())
    }

    fn line(&self) -> String {
        let numbers = [&self.lsn].into_iter().chain(&self.files);
        let text = Vec::from_iter(numbers.map(u64::to_string)).join(" ");
        format!("{text} {:08x}\n", crc32c::crc32c(text.as_bytes()))
    }
}
