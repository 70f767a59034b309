//! The Linux implementations of the platform-specific functions: the boot clock, process metrics, a seccomp filter and
//! TCP timeouts.

use std::collections::BTreeMap;
use std::error::Error;
use std::os::fd::BorrowedFd;
use std::time::Duration;
use std::{fs, io};

use rustix::time::ClockId;
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

pub(crate) const BOOT_CLOCK: ClockId = ClockId::Boottime;

/// The metrics `process_*`, where the system has them.
#[derive(Debug, Default)]
pub struct ProcessMetrics(metrics_process::Collector);

impl ProcessMetrics {
    /// Describes them to the installed recorder.
    pub fn describe(&self) {
        self.0.describe();
    }

    /// Records their present values.
    pub fn collect(&self) {
        self.0.collect();
    }
}

/// Keeps this thread, and those that it starts, from executing programs.
///
/// # Errors
/// If the system has no such filters.
pub fn forbid_programs() -> Result<(), Box<dyn Error>> {
    let filter = SeccompFilter::new(
        BTreeMap::from([(libc::SYS_execve, Vec::new())]),
        SeccompAction::Allow,
        SeccompAction::Errno(libc::EPERM.unsigned_abs()),
        std::env::consts::ARCH.try_into()?,
    )?;
    Ok(seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?)
}

/// Makes a TCP connection fail when its peer has acknowledged nothing for so long (RFC 5482).
///
/// # Errors
/// If the socket refuses an option.
pub fn limit_unacknowledged(socket: BorrowedFd<'_>, longest: Duration) -> io::Result<()> {
    let millis = u32::try_from(longest.as_millis()).unwrap_or(u32::MAX);
    rustix::net::sockopt::set_tcp_user_timeout(socket, millis)?;
    Ok(rustix::net::sockopt::set_socket_keepalive(socket, true)?)
}

/// Memory of this process that is in use, in bytes; `None` where the system does not report it.
pub(crate) fn resident_bytes() -> Option<u64> {
    resident(&fs::read_to_string("/proc/self/status").ok()?)
}

fn resident(status: &str) -> Option<u64> {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1_024)
}

/// How long this thread has waited for a free core so far; zero where the system does not report it.
pub fn waited_for_core() -> Duration {
    // Nanoseconds on a core, nanoseconds waiting for one, number of turns.
    let stat = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let waited = stat.split_whitespace().nth(1);
    let waited = waited.and_then(|waited| waited.parse().ok());
    Duration::from_nanos(waited.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_resident_memory() {
        let status = "VmPeak:\t  9000 kB\nVmRSS:\t    1234 kB\nThreads:\t2\n";
        assert_eq!(resident(status), Some(1_234 * 1_024));
        assert_eq!(resident("VmPeak:\t9 kB\n"), None);
    }
}
