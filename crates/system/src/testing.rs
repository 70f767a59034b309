//! Lets the simulation replace the real machine. The clocks must be replaced here, because rustix reads them without
//! going through the C library.

use std::sync::OnceLock;
use std::time::Duration;

static REPLACEMENT: OnceLock<&dyn Machine> = OnceLock::new();

/// A machine with one thread, on which work takes no processor time and no memory.
pub trait Machine: Sync {
    /// The value of [`crate::boot_time`].
    fn boot_time(&self) -> Duration;

    /// Called where the task with this name must survive a panic.
    fn fail_point(&self, task: &'static str);
}

/// Replaces the machine for the rest of this process. Only the first call counts.
pub fn replace(machine: &'static dyn Machine) {
    REPLACEMENT.get_or_init(|| machine);
}

/// The machine that replaces the real one, if any does.
pub fn replacement() -> Option<&'static dyn Machine> {
    REPLACEMENT.get().copied()
}
