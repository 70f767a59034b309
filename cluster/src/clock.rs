//! The monotonic clock by which leases are measured.

use crate::ownership::protocol::Elapsed;

/// The time since the machine booted, including time in which it was suspended, because a lease keeps running while its
/// holder sleeps. `std::time::Instant` stands still during a suspension.
pub fn boot_time() -> Elapsed {
    Elapsed(crane_system::boot_time())
}
