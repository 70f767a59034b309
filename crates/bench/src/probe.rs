//! Measures the machine itself, to put a benchmark's throughput in context: the time of an fdatasync, and the memory of
//! a process.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

pub use crane_system::resident_bytes;
use crane_system::waited_for_core;
use tokio::time::Instant;

/// Appends that are timed.
const APPENDS: usize = 1_000;
/// Bytes of each.
const BYTES: usize = 4_096;
/// The file they go to.
const FILE: &str = "fdatasync-probe";

/// The median time of an append of 4 KiB with `fdatasync` to a pre-written file in `directory`,
/// out of 1,000. Time in which this thread was ready to run and no core was free is left out: it
/// measures the other programs on this machine, not the disk.
///
/// # Errors
/// When the file cannot be made or written.
pub fn fdatasync(directory: &Path) -> io::Result<Duration> {
    let path = directory.join(FILE);
    let measured = appends(&path);
    fs::remove_file(&path)?;
    Ok(median(measured?))
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

fn appends(path: &Path) -> io::Result<Vec<Duration>> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)?;
    // Written once before, as a journal's segments are: the size of the file does not change.
    file.write_all_at(&vec![0; APPENDS * BYTES], 0)?;
    file.sync_all()?;
    (0..APPENDS).map(|number| append(&file, number)).collect()
}

fn append(file: &File, number: usize) -> io::Result<Duration> {
    let waited = waited_for_core();
    let start = Instant::now();
    file.write_all_at(&[0x5a; BYTES], (number * BYTES) as u64)?;
    file.sync_data()?;
    let took = start.elapsed();
    Ok(took.saturating_sub(waited_for_core().saturating_sub(waited)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_append_is_written_to_its_own_place() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        assert_eq!(appends(&path).unwrap().len(), APPENDS);
        assert_eq!(fs::read(&path).unwrap(), vec![0x5a; APPENDS * BYTES]);
        fdatasync(directory.path()).unwrap();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn the_median_is_not_moved_by_a_slow_append() {
        let times = [9_000, 3, 1, 2, 4].map(Duration::from_micros);
        assert_eq!(median(times.to_vec()), Duration::from_micros(3));
    }
}
