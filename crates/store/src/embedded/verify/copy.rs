//! Makes a temporary copy of a directory, so that verification can open sled, which changes its files when it opens.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::Error;
use crate::embedded::layout::{At, PRIVATE, remove_all};

/// A place for a copy that no other check uses, in this process or another.
pub(super) fn copy_place() -> PathBuf {
    static CHECKS: AtomicU64 = AtomicU64::new(0);
    let number = CHECKS.fetch_add(1, Ordering::Relaxed);
    let pid = std::process::id();
    std::env::temp_dir().join(format!("crane-check-{pid}-{number}"))
}

/// Copies a directory with everything in it to a new one that only this user can read.
pub(in crate::embedded) fn copy_dir(from: &Path, to: &Path) -> Result<(), Error> {
    // A directory that exists may belong to another user.
    remove_all(to)?;
    let created = fs::DirBuilder::new().mode(PRIVATE).create(to);
    created.at("cannot create", to)?;
    for entry in fs::read_dir(from).at("cannot list", from)? {
        let path = entry.at("cannot list", from)?.path();
        let Some(name) = path.file_name() else {
            continue;
        };
        let target = to.join(name);
        if path.is_dir() {
            copy_dir(&path, &target)?;
        } else {
            fs::copy(&path, &target).at("cannot copy", &path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn only_the_owner_can_read_a_copy() {
        let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        copy_dir(from.path(), to.path()).unwrap();
        assert_eq!(fs::metadata(to.path()).unwrap().mode() & 0o777, 0o700);
    }
}
