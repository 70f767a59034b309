//! A thread that cannot execute programs, on which sled is opened.
//!
//! Whenever it opens, sled runs the program `sync` twice, and so waits until every file system of the machine is
//! flushed. If the program does not start, sled only logs a warning. A seccomp filter holds for one thread and for those
//! that it starts, so the rest of the process stays as it is.

use std::{io, thread};

/// Calls `work` on a thread that cannot execute programs, or on an ordinary one if the system has no seccomp filters.
/// The inner error is a panic.
pub(super) fn run<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<thread::Result<T>> {
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("crane-open".to_owned());
        let confined = builder.spawn_scoped(scope, || {
            // This starts rayon's threads before they would inherit the filter. Sled shares them with the whole process.
            rayon_core::current_num_threads();
            if let Err(error) = crane_system::forbid_programs() {
                tracing::debug!(%error, "opening the store will sync all file systems");
            }
            work()
        })?;
        Ok(confined.join())
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    fn starts_a_program() -> bool {
        Command::new("true").status().is_ok()
    }

    #[test]
    fn only_its_own_thread_cannot_start_a_program() {
        let on_rayon = || rayon_core::join(starts_a_program, || ()).0;
        let started = super::run(|| (starts_a_program(), on_rayon()));
        let has_filters = cfg!(target_os = "linux");
        assert_eq!(started.unwrap().unwrap(), (!has_filters, true));
        assert!(starts_a_program());
    }
}
