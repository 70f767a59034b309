//! The fault points of a program that is not being tested: nothing is ever made to fail.

use std::io;
use std::path::Path;

/// Stands for the fault points of the tests, and costs nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults;

impl Faults {
    /// As the file system answers.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        None
    }

    /// The step is done.
    pub(crate) fn hit(&self, _point: &'static str) -> io::Result<bool> {
        Ok(true)
    }

    /// The step is done.
    pub(crate) fn pass(&self, _point: &'static str) -> io::Result<()> {
        Ok(())
    }

    /// No test has installed anything.
    pub(crate) fn is_installed(&self) -> bool {
        false
    }

    /// The process lives.
    pub(crate) fn crashed(&self) -> bool {
        false
    }
}

/// Only a test makes the process die.
pub(crate) fn drop_without_writes<T>(_handles: T, _dir: &Path) {}
