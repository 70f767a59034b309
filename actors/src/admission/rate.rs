//! The rate limit of a gate: a token bucket per second for a tool, or a quota per minute for a model. It is a plain
//! value, without a lock or a clock.

use std::time::Duration;

use crane_core::Timestamp;

use super::quota::Quota;

/// How fast one node may start the calls to an endpoint.
pub(super) enum Rate {
    Unlimited,
    /// The `rate_limit` of a tool.
    PerSecond(Bucket),
    /// The requests and tokens of a model.
    PerMinute(Box<Quota>),
}

/// A token bucket that holds one second's worth of calls.
pub(super) struct Bucket {
    per_second: f64,
    tokens: f64,
    filled_at: Timestamp,
}

impl Rate {
    pub(super) fn per_second(calls: Option<u32>) -> Self {
        calls.map_or(Self::Unlimited, |calls| {
            Self::PerSecond(Bucket {
                per_second: f64::from(calls.max(1)),
                tokens: f64::from(calls.max(1)),
                filled_at: Timestamp::default(),
            })
        })
    }

    pub(super) fn per_minute(requests: Option<u64>, tokens: Option<u64>) -> Self {
        Quota::new(requests, tokens).map_or(Self::Unlimited, Self::PerMinute)
    }

    /// When to try again, if a call with so many tokens does not fit now.
    pub(super) fn refuses(&mut self, tokens: u64, now: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Unlimited => None,
            Self::PerSecond(bucket) => bucket.empty(now),
            Self::PerMinute(quota) => quota.full(tokens, now),
        }
    }

    /// Until when the rate limit is the reason why calls wait. If the gate `is_busy`, a bucket is not reported as the
    /// reason, because it refills too soon.
    pub(super) fn obstacle(&mut self, is_busy: bool, now: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Unlimited => None,
            Self::PerSecond(bucket) => bucket.empty(now).filter(|_| !is_busy),
            Self::PerMinute(quota) => quota.full_until.filter(|until| *until > now),
        }
    }

    /// Counts a call. Returns its number, if its tokens can be corrected later.
    pub(super) fn take(&mut self, tokens: u64, now: Timestamp) -> Option<usize> {
        match self {
            Self::Unlimited => None,
            Self::PerSecond(bucket) => {
                bucket.tokens -= 1.0;
                None
            }
            Self::PerMinute(quota) => Some(quota.take(tokens, now)),
        }
    }

    pub(super) fn quota(&self) -> Option<&Quota> {
        match self {
            Self::PerMinute(quota) => Some(quota),
            Self::Unlimited | Self::PerSecond(_) => None,
        }
    }

    pub(super) fn quota_mut(&mut self) -> Option<&mut Quota> {
        match self {
            Self::PerMinute(quota) => Some(quota),
            Self::Unlimited | Self::PerSecond(_) => None,
        }
    }

    /// The calls that are left in its bucket, if it has one.
    pub(super) fn left(&mut self, now: Timestamp) -> Option<f64> {
        let Self::PerSecond(bucket) = self else {
            return None;
        };
        bucket.empty(now);
        Some(bucket.tokens)
    }

    /// Sets the calls that are left in its bucket, up to one second's worth.
    pub(super) fn set_left(&mut self, calls: f64, now: Timestamp) {
        if let Self::PerSecond(bucket) = self {
            bucket.tokens = calls.min(bucket.per_second);
            bucket.filled_at = now;
        }
    }
}

impl Bucket {
    /// Refills the bucket. If it is still empty, returns when it will have a token again.
    fn empty(&mut self, now: Timestamp) -> Option<Timestamp> {
        let passed = now.since(self.filled_at).as_secs_f64();
        self.tokens = (self.tokens + passed * self.per_second).min(self.per_second);
        self.filled_at = now;
        let missing = 1.0 - self.tokens;
        let wait = || Duration::from_secs_f64(missing.max(0.001) / self.per_second);
        (missing > 0.0).then(|| now.after(wait()))
    }
}
