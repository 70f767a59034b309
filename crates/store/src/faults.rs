//! Fault injection for the embedded store: named points between its steps, at which a test can simulate a crash or a
//! disk error.
//!
//! Between any two steps whose order matters, the store calls `Faults::hit` with the name of the
//! point. Without an installed closure that is one branch. What a closure orders is carried out by
//! the store as if the machine had done it: the process died, the disk reported an error, the disk
//! was full, or (the hidden negative control) a sync was left out although it is reported as done.
//! Nothing here decides when to fail: the test does.

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What a test orders at a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Continue.
    Continue,
    /// Stop as if the process died here: nothing more is written by any thread of the store.
    Crash,
    /// The step fails with an input/output error.
    Error,
    /// The step fails because the disk is full.
    NoSpace,
    /// The step is left out and reported as done. Only the steps in [`SKIPPABLE`] can be left out;
    /// elsewhere it means [`Order::Continue`].
    Skip,
}

/// Every point, in the order of a store's life.
pub const POINTS: &[&str] = &[
    "open.format",
    "open.move_aside",
    "open.rebuild_rows",
    "open.rebuild_cursor",
    "open.boot",
    "segment.zero",
    "segment.sync",
    "segment.rename",
    "segment.renamed",
    "segment.roll",
    "payload.write",
    "payload.sync",
    "payload.synced",
    "payload.reference",
    "payload.directory_sync",
    "payload.directory_synced",
    "journal.write",
    "journal.sync",
    "journal.synced",
    "journal.applied",
    "large.create",
    "large.write",
    "large.sync",
    "large.synced",
    "large.list",
    "large.listed",
    "checkpoint.ended",
    "checkpoint.history_sync",
    "checkpoint.history_synced",
    "checkpoint.rows",
    "checkpoint.flush",
    "checkpoint.flushed",
    "checkpoint.cursor",
    "checkpoint.cursor_flush",
    "checkpoint.cursor_flushed",
    "export.write",
    "export.sync",
    "export.verify",
    "export.rename",
    "export.renamed",
    "export.remove_old",
    "recycle.rename",
    "recycle.renamed",
    "history.retire",
    "payload.retire",
];

/// The points at which [`Order::Skip`] leaves the step out: the syncs, and
/// `journal.write` (neither write nor fdatasync), and `replica.flush`, which only a replica passes.
pub const SKIPPABLE: &[&str] = &[
    "replica.flush",
    "journal.write",
    "journal.sync",
    "payload.sync",
    "payload.directory_sync",
    "large.sync",
];

type Hook = dyn Fn(&'static str) -> Order + Send + Sync;

struct Installed {
    hook: Box<Hook>,
    free_bytes: Option<Box<dyn Fn() -> u64 + Send + Sync>>,
    crashed: AtomicBool,
}

/// The fault points of one store; unset, which is the default, they cost one branch each.
#[derive(Clone, Default)]
pub struct Faults(Option<Arc<Installed>>);

/// The error that stands for the death of the process.
#[derive(Debug, thiserror::Error)]
#[error("the process was made to die at {0}")]
struct Crashed(&'static str);

impl Faults {
    /// Points that ask `hook` what to do. After it has once ordered [`Order::Crash`], every later
    /// point of every thread dies as well, without asking.
    pub fn new(hook: impl Fn(&'static str) -> Order + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(Installed {
            hook: Box::new(hook),
            free_bytes: None,
            crashed: AtomicBool::new(false),
        })))
    }

    /// Also answers in the file system's place when the store asks for its free bytes.
    #[must_use]
    pub fn with_free_bytes(mut self, free: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        if let Some(installed) = self.0.as_mut().and_then(Arc::get_mut) {
            installed.free_bytes = Some(Box::new(free));
        }
        self
    }

    /// The free bytes a test wants the store to see.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let free = self.0.as_ref()?.free_bytes.as_ref()?;
        Some(free())
    }

    /// Passes a point: `Ok(true)` to do the step, `Ok(false)` to leave it out.
    ///
    /// # Errors
    /// What the test ordered.
    pub(crate) fn hit(&self, point: &'static str) -> io::Result<bool> {
        match &self.0 {
            None => Ok(true),
            Some(installed) => installed.hit(point),
        }
    }

    /// Passes a point whose step cannot be left out.
    pub(crate) fn pass(&self, point: &'static str) -> io::Result<()> {
        self.hit(point).map(|_| ())
    }

    /// Whether a test has installed a closure.
    pub(crate) fn is_installed(&self) -> bool {
        self.0.is_some()
    }

    /// Whether a test has made the process die.
    pub(crate) fn crashed(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|installed| installed.crashed.load(Ordering::SeqCst))
    }
}

impl Installed {
    fn hit(&self, point: &'static str) -> io::Result<bool> {
        if self.crashed.load(Ordering::SeqCst) {
            return Err(io::Error::other(Crashed(point)));
        }
        match (self.hook)(point) {
            Order::Continue => Ok(true),
            Order::Crash => {
                self.crashed.store(true, Ordering::SeqCst);
                Err(io::Error::other(Crashed(point)))
            }
            Order::Error => Err(io::Error::other(format!("ordered by a test at {point}"))),
            Order::NoSpace => Err(io::Error::from(io::ErrorKind::StorageFull)),
            Order::Skip => Ok(!SKIPPABLE.contains(&point)),
        }
    }
}

/// Drops `handles`, and reverts whatever they write to `dir` while dropping, since a dead process closes its files
/// without flushing.
pub(crate) fn drop_without_writes<T>(handles: T, dir: &Path) {
    let image = dir.with_extension("crashed");
    // Retry, since sled's compaction may remove a file during the copy. If the test removed the directory, no copy is
    // needed.
    let is_copied = (0..10).any(|_| {
        let _ = fs::remove_dir_all(&image);
        copy_directory(dir, &image).is_ok()
    });
    assert!(is_copied || !dir.exists(), "cannot copy {}", dir.display());
    drop(handles);
    if is_copied {
        let restored = fs::remove_dir_all(dir).and_then(|()| fs::rename(&image, dir));
        restored.expect("the files are put back");
    }
}

/// Copies a directory with everything in it.
pub(crate) fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    let entries = fs::read_dir(from)?;
    fs::create_dir_all(to)?;
    for entry in entries {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), &target)?;
        }
    }
    Ok(())
}

impl fmt::Debug for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() {
            "Faults(installed)"
        } else {
            "Faults(none)"
        })
    }
}
