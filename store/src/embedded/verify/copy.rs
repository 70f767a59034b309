//! A temporary copy of a directory, for what cannot be read without being changed.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::Error;
use crate::embedded::layout::At;

/// A place for a copy that no other check uses, in this process or another.
pub(super) fn copy_place() -> PathBuf {
    static CHECKS: AtomicU64 = AtomicU64::new(0);
    let number = CHECKS.fetch_add(1, Ordering::Relaxed);
    let pid = std::process::id();
    std::env::temp_dir().join(format!("crane-check-{pid}-{number}"))
}

/// Copies a directory with everything in it.
pub(super) fn copy_dir(from: &Path, to: &Path) -> Result<(), Error> {
    fs::create_dir_all(to).at("cannot create", to)?;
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
