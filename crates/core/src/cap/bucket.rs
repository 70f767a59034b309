//! A token bucket in whole numbers, so that no rounding lets a call through early.

use std::time::Duration;

use super::Rate;
use crate::Timestamp;

/// A bucket that refills at a fixed rate, up to its capacity. Its level may be negative.
#[derive(Debug)]
pub(super) struct Bucket {
    /// The size of one call or token in the units of `level`. It equals the rate's period in microseconds.
    unit: i128,
    /// How much `level` rises each microsecond. It equals the rate's amount per period.
    gain: i128,
    capacity: i128,
    level: i128,
    /// The time of the last refill. It may be in the future, and then nothing is added until that time.
    filled_at: Timestamp,
}

impl Bucket {
    /// Creates a bucket that starts empty at `empty_at`, or full if that is `None`.
    pub(super) fn new(rate: &Rate, capacity: u64, empty_at: Option<Timestamp>) -> Self {
        let unit = i128::try_from(rate.period.as_micros()).unwrap_or(i128::MAX);
        let capacity = unit.saturating_mul(capacity.into());
        Self {
            unit,
            gain: rate.amount.into(),
            capacity,
            level: if empty_at.is_some() { 0 } else { capacity },
            filled_at: empty_at.unwrap_or_default(),
        }
    }

    /// Takes over the content of the bucket that this one replaces, so that a change of a cap gives no new burst.
    pub(super) fn continuing(mut self, mut old: Self, now: Timestamp) -> Self {
        old.fill(now);
        let (whole, part) = (old.level / old.unit, old.level % old.unit);
        let level = (whole.saturating_mul(self.unit)).saturating_add(part * self.unit / old.unit);
        self.level = level.min(self.capacity);
        self.filled_at = old.filled_at;
        self
    }

    /// Takes out `amount`, or puts it back if it is negative. A refund may exceed the capacity, but the excess lasts
    /// only for this instant, for the calls that were waiting for it.
    pub(super) fn take(&mut self, amount: i64, now: Timestamp) {
        self.fill(now);
        let amount = self.unit.saturating_mul(amount.into());
        self.level = self.level.saturating_sub(amount);
    }

    /// Checks that the bucket holds at least `amount`.
    ///
    /// # Errors
    /// The time at which it will hold that much, or `None` if `amount` exceeds its capacity.
    pub(super) fn holds(&mut self, amount: u64, now: Timestamp) -> Result<(), Option<Timestamp>> {
        self.fill(now);
        let needed = self.unit.saturating_mul(amount.into());
        if self.level >= needed {
            return Ok(());
        }
        let missing = needed.saturating_sub(self.level).unsigned_abs();
        let micros = u64::try_from(missing.div_ceil(self.gain.unsigned_abs()));
        let wait = Duration::from_micros(micros.unwrap_or(u64::MAX));
        Err((needed <= self.capacity).then(|| self.filled_at.after(wait)))
    }

    pub(super) fn is_full(&mut self, now: Timestamp) -> bool {
        self.fill(now);
        self.level >= self.capacity
    }

    fn fill(&mut self, now: Timestamp) {
        if now > self.filled_at {
            let passed = i128::from(now.0) - i128::from(self.filled_at.0);
            self.level = (self.level.saturating_add(passed * self.gain)).min(self.capacity);
            self.filled_at = now;
        }
    }
}
