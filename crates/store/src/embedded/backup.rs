//! Writes a backup of the embedded store into a directory of its own, and restores a store from one.
//!
//! `FORMAT` is written last, so a directory that has it was complete. `FILES` shows whether it still is after it was
//! moved or copied. Opening the backup as a store removes that list, and marks a possible rewind.
//!
//! A store that comes from a backup may lack acknowledged writes, which is called a *rewind*. A `Note` is a file that
//! makes the next startup record (*mark*) the rewind in the store, as certain or as possible.

use std::fs;
use std::path::{Path, PathBuf};

use crane_core::run::Extent;

use super::applier::STAGING;
use super::copy::{self, Receiver, Sender, contents};
use super::layout::{
    At, FORMAT_1, create_parts, create_private, format_for, has_format, is_replicated, is_store,
    locks_out_older, put_format, remove_all, replace_file,
};
use super::rewound::{self, Note};
use super::{EmbeddedStore, Finding, verify};
use crate::{Backup, Error};

/// The file that lists a backup's files. Each line has a size in bytes, a space, and a path.
pub(super) const FILES: &str = "FILES";

/// Writes a backup of `store` into `to`.
pub(super) async fn write(store: &EmbeddedStore, to: PathBuf) -> Result<Backup, Error> {
    require_empty(&to)?;
    let note = Note::read(store.root())?;
    let outgoing = store.copy().await?;
    let is_rewound = locks_out_older(store.root());
    let written = tokio::task::spawn_blocking(move || {
        let size = transfer(outgoing.dir(), &to, |_| true);
        let written = size.and_then(|size| {
            copy::complete(&to)
                .and_then(|()| list_files(&to))
                .and_then(|()| note.map_or(Ok(()), |note| note.leave(&to)))
                .and_then(|()| put_format(&to, format_for(&to, false), is_rewound))
                .map(|()| size)
        });
        if written.is_err() {
            // Remove the partial backup, which may have filled the disk. The directory was empty before.
            for part in contents().chain([STAGING, FILES, rewound::FILE]) {
                let _ = remove_all(&to.join(part));
            }
        }
        written
    });
    let died = |_| Err(Error::Unavailable("the backup was interrupted".into()));
    written.await.unwrap_or_else(died)
}

fn list_files(dir: &Path) -> Result<(), Error> {
    let mut list = String::new();
    for part in contents() {
        for path in copy::files_in(&dir.join(part))? {
            let bytes = fs::metadata(&path).at("cannot read", &path)?.len();
            list += &format!(
                "{bytes} {}\n",
                path.strip_prefix(dir).unwrap_or(&path).display()
            );
        }
    }
    replace_file(&dir.join(FILES), &list)
}

/// The files of a backup that are missing or have another size; none for any other store.
pub(super) fn missing_files(dir: &Path) -> Result<Vec<Finding>, Error> {
    let path = dir.join(FILES);
    if !path.exists() {
        return Ok(Vec::new());
    }
    let finding = |line: &str| {
        let (bytes, name) = line.split_once(' ')?;
        let detail = match fs::metadata(dir.join(name)).map(|found| found.len()) {
            Ok(found) if found.to_string() == bytes => return None,
            Ok(found) => format!("it has {found} bytes, and had {bytes} when the backup was made"),
            Err(error) => format!("it is part of the backup, but cannot be read: {error}"),
        };
        Some(Finding {
            file: dir.join(name).display().to_string(),
            offset: None,
            run: None,
            detail,
        })
    };
    let list = fs::read_to_string(&path).at("cannot read", &path)?;
    Ok(list.lines().filter_map(finding).collect())
}

/// If `dir` is a backup, turns it into a store. That marks a possible rewind, since the original store may have
/// continued.
pub(super) fn adopt(dir: &Path) -> Result<(), Error> {
    let list = dir.join(FILES);
    if list.exists() {
        Note::new(Extent::Possible, "a backup was opened as a store").leave(dir)?;
    }
    remove_all(&list)
}

/// Verifies the backup in `backup` and copies it into `dir`, which must be empty or missing. The store gets the
/// mark of a possible [rewind](crate::rewinds). Blocks.
///
/// # Errors
/// [`Error::Unsuitable`] for a directory that is not a backup or not empty, [`Error::Corrupt`] with the first
/// finding of a damaged backup, [`Error::Io`].
pub fn restore(backup: &Path, dir: &Path) -> Result<Backup, Error> {
    restore_as(backup, dir, Some(Extent::Possible))
}

/// Like [`restore`], but marks the rewind as given. `None` adds no mark, for when nothing was lost.
///
/// # Errors
/// As [`restore`].
pub fn restore_as(backup: &Path, dir: &Path, rewind: Option<Extent>) -> Result<Backup, Error> {
    if !is_store(backup) || is_replicated(backup) {
        let problem = format!(
            "{} is not a complete backup; make one with crane store backup",
            backup.display()
        );
        return Err(Error::Unsuitable(problem.into()));
    }
    require_empty(dir)?;
    if let Some(finding) = verify(backup)?.findings.into_iter().next() {
        return Err(Error::Corrupt {
            file: finding.file,
            offset: finding.offset.unwrap_or(0),
            detail: finding.detail,
        });
    }
    // Write the rewind's note before the data, since a node would also start on an interrupted copy.
    create_private(dir)?;
    let new = rewind.map(|extent| Note::new(extent, "crane store restore"));
    for note in Note::read(backup)?.into_iter().chain(new) {
        note.leave(dir)?;
    }
    let is_content = |name: &Path| contents().any(|part| name.starts_with(part));
    let size = transfer(backup, dir, is_content)?;
    create_parts(dir)?;
    let format = match has_format(backup, FORMAT_1) {
        true => FORMAT_1,
        false => format_for(dir, false),
    };
    let is_rewound = rewind == Some(Extent::Certain) || locks_out_older(backup);
    put_format(dir, format, is_rewound)?;
    Ok(size)
}

fn require_empty(dir: &Path) -> Result<(), Error> {
    // The root of a volume has this directory.
    let is_used = |entry: fs::DirEntry| entry.file_name() != "lost+found";
    if fs::read_dir(dir).is_ok_and(|entries| entries.flatten().any(is_used)) {
        let problem = format!(
            "{} is not empty; choose an empty or new directory",
            dir.display()
        );
        return Err(Error::Unsuitable(problem.into()));
    }
    Ok(())
}

fn transfer(from: &Path, to: &Path, is_wanted: impl Fn(&Path) -> bool) -> Result<Backup, Error> {
    let (mut sender, mut receiver) = (Sender::default(), Receiver::new(to.to_owned())?);
    sender.begin(from)?;
    sender.retain(is_wanted);
    while let Some(chunk) = sender.next_chunk()? {
        receiver.put(&chunk)?;
    }
    receiver.finish()
}
