//! What differs between the systems on which Crane runs. No other source asks which system it is compiled for.
//!
//! `linux.rs` and `macos.rs` have the same items. Everything else that Crane uses is common to both.

#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
#[cfg(any(target_os = "linux", target_os = "macos"))]
mod native;
mod open_files;

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("a node of Crane runs on Linux and macOS; on Windows, build it in WSL 2");

use std::time::Duration;

pub use native::{
    ProcessMetrics, forbid_programs, limit_unacknowledged, resident_bytes, waited_for_core,
};
pub use open_files::allow_open_files;

/// Time since the machine was started, including the time in which it was suspended: a lease runs on while its holder
/// sleeps. [`std::time::Instant`] stands still then.
pub fn boot_time() -> Duration {
    let now = rustix::time::clock_gettime(native::BOOT_CLOCK);
    let nanos = u32::try_from(now.tv_nsec).unwrap_or(0);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), nanos)
}
