//! The one place where this crate asks for the time of day.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use crane_core::Timestamp;
use crane_store::leases::StoreClock;
use tokio::sync::Notify;

/// How often the difference to the machine's time of day is looked at, in microseconds.
const COMPARED_EVERY: i64 = 10_000;
/// The clock runs at most one part in this many faster or slower, until it agrees with the time of day again.
const CORRECTED: i64 = 10;
/// A larger difference would take more than ten minutes to correct, so the clock jumps.
const JUMP: Duration = Duration::from_secs(60);

/// Reads the time of day; durations are measured with tokio's clock instead.
#[derive(Clone)]
pub struct Clock {
    now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    /// Tells the sleepers of a clock that can jump.
    jumped: Option<Arc<Notify>>,
    /// Whether it follows a store, and so may differ from the machine's.
    is_shared: bool,
}

fn machine() -> Timestamp {
    #[allow(
        clippy::disallowed_methods,
        reason = "this is the runtime's clock, the only reader of the machine's"
    )]
    let now = std::time::SystemTime::now();
    let since = now.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    Timestamp::default().after(since)
}

impl Clock {
    /// The machine's time of day, as [`Clock::steady`] follows it.
    pub fn system() -> Self {
        Self::steady(machine, crane_system::boot_time)
    }

    /// A steady clock that follows the time of a shared store. The store must get the returned `StoreClock` in its
    /// options.
    pub fn shared() -> (Self, Arc<StoreClock>) {
        let store = Arc::new(StoreClock::new(Arc::new(machine)));
        let (day, read, was_read) = (store.clone(), store.clone(), AtomicBool::new(false));
        let is_first_reading =
            move || read.store().is_some() && !was_read.swap(true, Ordering::Relaxed);
        let mut clock =
            Self::following(move || day.now(), crane_system::boot_time, is_first_reading);
        clock.is_shared = true;
        (clock, store)
    }

    /// A clock that starts at the time of day and runs with `running`, the time since some point in the
    /// past. When the time of day is set by up to a minute, it neither jumps nor stands still, but runs a tenth
    /// faster or slower until it agrees again. So what waits for a point in time waits about as long as it was
    /// meant to. It follows a larger correction at once, also backwards.
    pub fn steady(
        day: impl Fn() -> Timestamp + Send + Sync + 'static,
        running: impl Fn() -> Duration + Send + Sync + 'static,
    ) -> Self {
        Self::following(day, running, || false)
    }

    fn following(
        day: impl Fn() -> Timestamp + Send + Sync + 'static,
        running: impl Fn() -> Duration + Send + Sync + 'static,
        must_jump: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        let running = move || i64::try_from(running().as_micros()).unwrap_or(i64::MAX);
        let start = running();
        let ahead = AtomicI64::new(day().0.saturating_sub(start));
        let compared = AtomicI64::new(start);
        let jumped = Arc::new(Notify::new());
        let sleepers = jumped.clone();
        let now = move || {
            let now = running();
            let last = compared.load(Ordering::Relaxed);
            let passed = now.saturating_sub(last);
            let is_first = passed >= COMPARED_EVERY
                && compared
                    .compare_exchange(last, now, Ordering::Relaxed, Ordering::Relaxed)
                    .is_ok();
            if is_first {
                let (known, jumps) = (ahead.load(Ordering::Relaxed), must_jump());
                let off = day().0.saturating_sub(now).saturating_sub(known);
                // A pause of this thread between the two readings must not count as drift.
                let off = off - off.min(running() - now).max(0);
                if jumps || Duration::from_micros(off.unsigned_abs()) > JUMP {
                    ahead.store(known.saturating_add(off), Ordering::Relaxed);
                    sleepers.notify_waiters();
                } else {
                    let most = passed / CORRECTED;
                    ahead.fetch_add(off.clamp(-most, most), Ordering::Relaxed);
                }
            }
            Timestamp(now.saturating_add(ahead.load(Ordering::Relaxed)))
        };
        Self {
            now: Arc::new(now),
            jumped: Some(jumped),
            is_shared: false,
        }
    }

    /// A clock that calls `now`.
    pub fn new(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self {
            now: Arc::new(now),
            jumped: None,
            is_shared: false,
        }
    }

    /// The time of day.
    pub fn now(&self) -> Timestamp {
        (self.now)()
    }

    /// The time of day without regard to a shared store.
    pub(crate) fn machine_now(&self) -> Timestamp {
        if self.is_shared {
            machine()
        } else {
            self.now()
        }
    }

    /// Whether the store's time is far ahead of the machine's. It may be the wrong one, so nothing is deleted by it.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_shared && self.now().since(machine()) > JUMP
    }

    /// The time by which stored data expires.
    pub(crate) fn for_expiry(&self) -> Timestamp {
        if self.is_in_doubt() {
            machine()
        } else {
            self.now()
        }
    }

    /// Waits until a time of day, also if the clock jumps meanwhile.
    pub(crate) async fn sleep_until(&self, at: Timestamp) {
        let Some(jumped) = &self.jumped else {
            return tokio::time::sleep(at.since(self.now())).await;
        };
        loop {
            let (jump, left) = (jumped.notified(), at.since(self.now()));
            if left.is_zero() {
                return;
            }
            // The clock jumps only when it is read, and an idle node may have no other reader.
            let _ = tokio::time::timeout(left.min(JUMP), jump).await;
        }
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Clock({})", self.now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;

    /// A clock, the time of day that it follows, and the time that passes, both in microseconds.
    fn clock(day: i64) -> (Clock, Arc<AtomicI64>, Arc<AtomicI64>) {
        let (day, running) = (
            Arc::new(AtomicI64::new(day)),
            Arc::new(AtomicI64::new(5 * SECOND)),
        );
        let (of_day, runs) = (day.clone(), running.clone());
        let clock = Clock::steady(
            move || Timestamp(of_day.load(Ordering::Relaxed)),
            move || Duration::from_micros(runs.load(Ordering::Relaxed).unsigned_abs()),
        );
        (clock, day, running)
    }

    #[test]
    fn runs_on_when_the_time_of_day_is_set_back() {
        let hour = 3_600 * SECOND;
        let (clock, day, running) = clock(100 * hour);
        day.fetch_sub(50 * SECOND, Ordering::Relaxed);
        let mut before = clock.now();
        for _ in 0..60 {
            day.fetch_add(SECOND, Ordering::Relaxed);
            running.fetch_add(SECOND, Ordering::Relaxed);
            let now = clock.now();
            assert_eq!(now.since(before), Duration::from_millis(900));
            before = now;
        }
        for _ in 0..11 {
            day.fetch_add(hour, Ordering::Relaxed);
            running.fetch_add(hour, Ordering::Relaxed);
            clock.now();
        }
        assert_eq!(clock.now().0, day.load(Ordering::Relaxed), "agrees again");
    }

    #[test]
    fn follows_a_large_correction_at_once() {
        let (clock, day, running) = clock(0);
        for seconds in [365 * 24 * 3_600, -7_200, 90, -90] {
            day.fetch_add(seconds * SECOND, Ordering::Relaxed);
            running.fetch_add(SECOND, Ordering::Relaxed);
            assert_eq!(clock.now().0, day.load(Ordering::Relaxed));
        }
    }
}
