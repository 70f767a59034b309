//! The no-op fault points of builds without fault injection. Nothing is ever made to fail.

use std::io;
use std::path::Path;

/// Stands for the fault points of the tests, and costs nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults;

impl Faults {
    /// Always `None`, so that the store asks the file system.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        None
    }

    /// Always lets the step run.
    pub(crate) fn hit(&self, _point: &'static str) -> io::Result<bool> {
        Ok(true)
    }

    /// Always lets the step run.
    pub(crate) fn pass(&self, _point: &'static str) -> io::Result<()> {
        Ok(())
    }

    /// Always false, since no test hook can be installed.
    pub(crate) fn is_installed(&self) -> bool {
        false
    }

    /// Always false, since no crash can be simulated.
    pub(crate) fn crashed(&self) -> bool {
        false
    }
}

/// Never needed here, since only tests simulate a crash.
pub(crate) fn drop_without_writes<T>(_handles: T, _dir: &Path) {}
