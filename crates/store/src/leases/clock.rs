//! The wall clock of a shared store, which is the database's clock or that of a majority of the voting members.
//!
//! One node writes the time at which a run ends or a thread expires, and another node deletes by that time. So a node
//! whose own clock disagrees with the store's uses the store's time for everything. Between two readings, and while the
//! store is unreachable, that time advances with the time since boot.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use crane_core::Timestamp;
use crane_system::boot_time;

use crate::embedded::Clock;
use crate::metrics;

/// The largest difference from the store's clock, in microseconds, at which the machine's clock is still used. It is
/// preferred because it has less jitter.
const TOLERANCE: u64 = 2_000_000;
const UNKNOWN: i64 = i64::MIN;

/// The clock of this node's machine, corrected by readings of a shared store's clock.
pub struct StoreClock {
    machine: Clock,
    /// When this machine has booted by the store's clock, or [`UNKNOWN`].
    booted: AtomicI64,
    /// Whether the machine disagreed at the last reading.
    is_off: AtomicBool,
}

impl StoreClock {
    /// A clock that follows `machine` until a store is opened with this clock in its options.
    pub fn new(machine: Clock) -> Self {
        Self {
            machine,
            booted: AtomicI64::new(UNKNOWN),
            is_off: AtomicBool::new(false),
        }
    }

    /// The machine's time if it agrees with the store's, and otherwise the store's.
    pub fn now(&self) -> Timestamp {
        let machine = self.machine();
        let differs = |store: &Timestamp| store.0.abs_diff(machine.0) > TOLERANCE;
        self.store().filter(differs).unwrap_or(machine)
    }

    pub(crate) fn machine(&self) -> Timestamp {
        (self.machine)()
    }

    /// The store's time, once it was read.
    pub fn store(&self) -> Option<Timestamp> {
        let booted = self.booted.load(Ordering::Relaxed);
        (booted != UNKNOWN).then(|| Timestamp(booted).after(boot_time()))
    }

    /// Records that the store's time was between `earliest` and `latest` when the time since boot was `at`. The clock
    /// is adjusted only if it is outside these bounds, so an imprecise reading does no harm. Returns whether the
    /// machine's clock began or ceased to disagree.
    pub(crate) fn read(&self, earliest: Timestamp, latest: Timestamp, at: Duration) -> bool {
        let by_machine = self.machine().before(boot_time()).0;
        let known = match self.booted.load(Ordering::Relaxed) {
            UNKNOWN => by_machine,
            known => known,
        };
        let booted = known.max(earliest.before(at).0).min(latest.before(at).0);
        self.booted.store(booted, Ordering::Relaxed);
        self.report(by_machine.saturating_sub(booted))
    }

    /// Notes a reading of the store's time, as `read` does, from the single clock of a database. That clock may be the
    /// wrong one. So after the first reading, the time moves only as far as both that clock and the machine's have
    /// moved.
    pub(crate) fn read_database(&self, earliest: Timestamp, latest: Timestamp, at: Duration) {
        let by_machine = self.machine().before(boot_time()).0;
        let (earliest, latest) = (earliest.before(at).0, latest.before(at).0);
        let by_database = by_machine.max(earliest).min(latest);
        let booted = match self.booted.load(Ordering::Relaxed) {
            UNKNOWN => by_database,
            known => known
                .max(earliest.min(by_machine))
                .min(latest.max(by_machine)),
        };
        self.booted.store(booted, Ordering::Relaxed);
        self.report(by_machine.saturating_sub(by_database));
    }

    fn report(&self, offset: i64) -> bool {
        let (seconds, is_off) = (offset as f64 / 1e6, offset.unsigned_abs() > TOLERANCE);
        metrics::clock_offset(seconds);
        let has_changed = self.is_off.swap(is_off, Ordering::Relaxed) != is_off;
        if has_changed && is_off {
            tracing::warn!(
                seconds,
                "the clock of this machine differs from the store's; synchronize the clocks"
            );
        } else if has_changed {
            tracing::info!("the clock of this machine agrees with the store's again");
        }
        has_changed
    }
}

impl fmt::Debug for StoreClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoreClock({})", self.now())
    }
}
