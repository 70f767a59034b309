//! Elapsed time as leases need it.

use crate::ownership::protocol::Elapsed;

/// Time since the machine was started, in which it was suspended included: a lease runs on while
/// its holder sleeps. (`std::time::Instant` stands still then.)
pub fn boot_time() -> Elapsed {
    Elapsed(crane_system::boot_time())
}
