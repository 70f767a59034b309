//! Migrates a data directory of the first release (format 1) to the current format.
//!
//! ```text
//!   FORMAT                      the data             after a crash
//!   crane store 1               is only read         migration/ is built again from the start
//!        │ migration/store is a complete, closed store
//!        v
//!   crane store 2, migrating    is in migration/     the remaining parts are moved into place
//!        │ its parts have replaced the old ones
//!        v
//!   crane store 2
//! ```
//!
//! The new store is written as any other, by appends, so memory holds an entry for each run and a bounded number of
//! events.

mod source;
mod target;
#[cfg(test)]
mod tests;
mod tools;

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use super::Options;
use super::layout::{
    self, At, FORMAT_1, MIGRATING_FORMAT, PARTS, create_private, remove_all, sync_dir,
};
use super::scan::free_name;
use crate::Error;
use crate::faults::Faults;
use source::Source;
use target::Target;

/// The directory in which a migration works.
const WORK: &str = "migration";
/// The new store in it.
const STORE: &str = "store";
/// If the work directory contains this one, the old parts are moved there and kept, since they may hold data that the
/// new store lacks.
const OLD: &str = "old";

/// Brings the locked directory of `options` to the current format, unless it has that.
pub(super) fn run(options: &Options) -> Result<(), Error> {
    let root = &options.dir;
    if layout::has_format(root, FORMAT_1) {
        let dir = root.display();
        tracing::warn!(%dir, "migrating the data from format 1; older versions cannot read it afterwards");
        let work = root.join(WORK);
        if let Err(error) = convert(options, &work) {
            let hint = match error {
                Error::Corrupt { .. } => "",
                _ => "; it needs about as much free space as the data takes",
            };
            tracing::error!(%dir, "the migration has failed, and the data is unchanged{hint}");
            // Remove the partial result, which may have filled the disk.
            if !options.faults.crashed() {
                let _ = remove_all(&work);
            }
            return Err(error);
        }
        if options.accept_corruption {
            create_private(&work.join(OLD))?;
            sync_dir(&work)?;
        }
        sync_dir(root)?;
        pass(&options.faults, "migration.commit", root)?;
        layout::set_format(root, MIGRATING_FORMAT)?;
    }
    finish(root, &options.faults)
}

/// Copies the contents of the old directory into a new store inside `work`, and returns the new store's directory.
pub(super) fn convert(options: &Options, work: &Path) -> Result<PathBuf, Error> {
    remove_all(work)?;
    create_private(work)?;
    let dir = work.join(STORE);
    let copy = || {
        let (source, tools) = Source::read(options, work)?;
        let mut target = Target::create(options, &dir)?;
        // Write the rows before the runs, so that retention removes a run's receipts together with the run.
        for write in tools.into_writes() {
            target.put_rows(write)?;
        }
        source.each_run(|run, summary, events| {
            pass(&options.faults, "migration.run", &dir)?;
            target.put_run(run, summary, events)
        })?;
        target.close()
    };
    // Use a new thread, since the caller's may belong to an async runtime and could then not block on the store.
    let copied = thread::scope(|scope| scope.spawn(copy).join());
    copied.unwrap_or_else(|_| Err(Error::Fatal("the migration has panicked".into())))?;
    Ok(dir)
}

/// Replaces the old parts with the new ones, if a migration has come that far.
pub(super) fn finish(root: &Path, faults: &Faults) -> Result<(), Error> {
    if !layout::has_format(root, MIGRATING_FORMAT) {
        return Ok(());
    }
    let work = root.join(WORK);
    let kept = work.join(OLD);
    let is_kept = kept.try_exists().at("cannot read", &kept)?;
    for part in PARTS {
        let (new, old) = (work.join(STORE).join(part), root.join(part));
        if new.try_exists().at("cannot read", &new)? {
            pass(faults, "migration.remove", &old)?;
            if is_kept && old.try_exists().at("cannot read", &old)? {
                fs::rename(&old, kept.join(part)).at("cannot rename", &old)?;
                sync_dir(&kept)?;
            } else {
                remove_all(&old)?;
            }
            pass(faults, "migration.rename", &new)?;
            fs::rename(&new, &old).at("cannot rename", &new)?;
            sync_dir(root)?;
        }
    }
    if is_kept {
        let aside = free_name(&root.join("format-1"), "damaged");
        fs::rename(&kept, &aside).at("cannot rename", &kept)?;
        sync_dir(root)?;
        tracing::warn!(aside = %aside.display(), "the old files are kept because of store.accept_corruption; delete them when you no longer need them");
    }
    pass(faults, "migration.clean", &work)?;
    remove_all(&work)?;
    pass(faults, "migration.format", root)?;
    layout::write_format(root, false)?;
    tracing::info!(dir = %root.display(), "migrated the data");
    Ok(())
}

fn pass(faults: &Faults, point: &'static str, path: &Path) -> Result<(), Error> {
    faults.pass(point).at("cannot migrate", path)
}
