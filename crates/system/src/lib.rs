//! What differs between the systems on which Crane runs. No other source asks which system it is compiled for.
//!
//! `linux.rs` and `macos.rs` have the same items. Everything else that Crane uses is common to both.

#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
#[cfg(any(target_os = "linux", target_os = "macos"))]
mod native;
mod open_files;
#[cfg(feature = "testing")]
pub mod testing;

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("a node of Crane runs on Linux and macOS; on Windows, build it in WSL 2");

use std::time::Duration;

use rustix::time::ClockId;

pub use native::{ProcessMetrics, forbid_programs, limit_unacknowledged, waited_for_core};
pub use open_files::allow_open_files;

/// Time since the machine was started, including the time in which it was suspended: a lease runs on while its holder
/// sleeps. [`std::time::Instant`] stands still then.
pub fn boot_time() -> Duration {
    #[cfg(feature = "testing")]
    if let Some(machine) = testing::replacement() {
        return machine.boot_time();
    }
    read(native::BOOT_CLOCK)
}

/// The time that this process has used on all processors.
pub fn processor_time() -> Duration {
    #[cfg(feature = "testing")]
    if testing::replacement().is_some() {
        return Duration::ZERO;
    }
    read(ClockId::ProcessCPUTime)
}

/// Memory of this process that is in use, in bytes; `None` where the system does not report it.
pub fn resident_bytes() -> Option<u64> {
    #[cfg(feature = "testing")]
    if testing::replacement().is_some() {
        return None;
    }
    native::resident_bytes()
}

fn read(clock: ClockId) -> Duration {
    let now = rustix::time::clock_gettime(clock);
    let nanos = u32::try_from(now.tv_nsec).unwrap_or(0);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), nanos)
}
