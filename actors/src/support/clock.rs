//! The one place where this crate asks for the time of day.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use crane_core::Timestamp;

/// How often the difference to the machine's time of day is looked at, in microseconds.
const COMPARED_EVERY: i64 = 10_000;
/// Which part of the time that has passed is corrected at most: the clock runs so much faster or slower
/// until it agrees again.
const CORRECTED: i64 = 10;
/// A machine that is ahead by more than this did not know the time before; the clock follows at once.
const UNKNOWN_BEFORE: i64 = 24 * 3_600 * 1_000_000;

/// Reads the time of day; durations are measured with tokio's clock instead.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> Timestamp + Send + Sync>);

impl Clock {
    /// The time of day, as [`Clock::steady`] follows it.
    pub fn system() -> Self {
        let day = || {
            #[allow(
                clippy::disallowed_methods,
                reason = "this is the runtime's clock, the only reader of the machine's"
            )]
            let now = std::time::SystemTime::now();
            let since = now.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
            Timestamp::default().after(since)
        };
        Self::steady(day, crane_system::boot_time)
    }

    /// A clock that starts at the time of day and runs with `running`, the time since some point in the
    /// past. When the time of day is set, it neither jumps nor stands still, but runs a tenth faster or
    /// slower until it agrees again. So what waits for a point in time waits as long as it was meant to.
    pub fn steady(
        day: impl Fn() -> Timestamp + Send + Sync + 'static,
        running: impl Fn() -> Duration + Send + Sync + 'static,
    ) -> Self {
        let running = move || i64::try_from(running().as_micros()).unwrap_or(i64::MAX);
        let start = running();
        let ahead = AtomicI64::new(day().0.saturating_sub(start));
        let compared = AtomicI64::new(start);
        Self::new(move || {
            let now = running();
            let last = compared.load(Ordering::Relaxed);
            let passed = now.saturating_sub(last);
            let is_first = passed >= COMPARED_EVERY
                && compared
                    .compare_exchange(last, now, Ordering::Relaxed, Ordering::Relaxed)
                    .is_ok();
            if is_first {
                let known = ahead.load(Ordering::Relaxed);
                let off = day().0.saturating_sub(now).saturating_sub(known);
                let most = passed / CORRECTED;
                let correction = match off > UNKNOWN_BEFORE {
                    true => off,
                    false => off.clamp(-most, most),
                };
                ahead.fetch_add(correction, Ordering::Relaxed);
            }
            Timestamp(now.saturating_add(ahead.load(Ordering::Relaxed)))
        })
    }

    /// A clock that calls `now`.
    pub fn new(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    /// The time of day.
    pub fn now(&self) -> Timestamp {
        (self.0)()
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
        day.fetch_sub(hour, Ordering::Relaxed);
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
    fn follows_at_once_when_the_machine_learns_the_time() {
        let (clock, day, running) = clock(0);
        let year = 365 * UNKNOWN_BEFORE;
        day.fetch_add(year, Ordering::Relaxed);
        running.fetch_add(SECOND, Ordering::Relaxed);
        assert_eq!(clock.now(), Timestamp(year));
    }
}
