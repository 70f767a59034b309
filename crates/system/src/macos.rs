//! The macOS implementations of the platform-specific functions. Process statistics are missing, since reading them
//! needs Apple's headers or unsafe code.

use std::error::Error;
use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use rustix::net::sockopt;
use rustix::time::ClockId;

/// Unlike Linux's monotonic clock, this one also counts the time in which the machine sleeps.
pub(crate) const BOOT_CLOCK: ClockId = ClockId::Monotonic;

/// The metrics `process_*`, which this system lacks.
#[derive(Debug, Default)]
pub struct ProcessMetrics(());

impl ProcessMetrics {
    /// Describes nothing.
    pub fn describe(&self) {}

    /// Records nothing.
    pub fn collect(&self) {}
}

/// Would keep this thread from executing programs.
///
/// # Errors
/// Always.
pub fn forbid_programs() -> Result<(), Box<dyn Error>> {
    Err("macOS cannot confine a single thread".into())
}

/// Makes an idle TCP connection fail when its peer has answered no probe for so long. While bytes are on their way, the
/// system's own, longer limit applies.
///
/// # Errors
/// If the socket refuses an option.
pub fn limit_unacknowledged(socket: BorrowedFd<'_>, longest: Duration) -> io::Result<()> {
    const PROBES: u32 = 3;
    let pause = longest / (PROBES + 1);
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, pause)?;
    sockopt::set_tcp_keepintvl(socket, pause)?;
    Ok(sockopt::set_tcp_keepcnt(socket, PROBES)?)
}

/// Memory of this process that is in use, which is not known here.
pub(crate) fn resident_bytes() -> Option<u64> {
    None
}

/// How long this thread has waited for a free core, which is not known here.
pub fn waited_for_core() -> Duration {
    Duration::ZERO
}
