//! What decides when an endpoint may be called once more: its breaker, its permits, its rate, and the
//! pauses that it asks for. A value: no lock, no clock.
//!
//! ```text
//!   admit ──> pause? ──> breaker open? ──> a permit free? ──> rate used up? ──> Permit
//!               │ yes         │ yes             │ no               │ yes
//!               └─────────────┴───── Wait ──────┴──────────────────┘
//! ```
//!
//! An endpoint that comes back gets one call at first and one more at a time with each success: all
//! that have waited for it would otherwise come in the same moment.

use std::sync::Arc;
use std::time::Duration;

use crane_core::Timestamp;
use crane_core::breaker::{Breaker, CallOutcome, Mode, Permit, Snapshot, State};
use crane_core::tool::ToolSpec;
use serde::{Deserialize, Serialize};

use super::gates::EndpointView;
use super::quota::Quota;
use super::throttle::{Throttle, round_up};

/// Why a call has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// All permits are taken.
    Busy,
    /// The rate is used up.
    Rate,
    /// The endpoint has asked to be left alone for a while.
    Pause,
    /// The breaker is open, or half-open and on trial.
    Breaker,
}

/// A call that has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) cause: Cause,
    /// When that changes by time alone, as far as it is known.
    pub(crate) until: Option<Timestamp>,
}

/// The last failure of an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastError {
    /// When.
    pub at: Timestamp,
    /// What the call failed with.
    pub message: Arc<str>,
}

/// What a call means for the endpoint that it reached.
#[derive(Clone, Debug)]
pub(crate) struct Verdict {
    pub(crate) outcome: CallOutcome,
    /// For how long the endpoint has asked to be left alone, without having failed.
    pub(crate) pause: Option<Duration>,
    pub(crate) error: Option<Arc<str>>,
}

impl From<CallOutcome> for Verdict {
    fn from(outcome: CallOutcome) -> Self {
        Self {
            outcome,
            pause: None,
            error: None,
        }
    }
}

/// A token bucket that holds one second's worth of calls.
struct Bucket {
    per_second: f64,
    tokens: f64,
    filled_at: Timestamp,
}

/// The gate of one endpoint.
pub(super) struct Gate {
    pub(super) breaker: Breaker,
    /// Spreads the opening times of breakers that open together.
    seed: u64,
    /// Transitions of the breaker that were made known.
    known_changes: u64,
    /// The throttle that was last passed on to be stored.
    known_throttle: Throttle,
    /// Calls that may run at once.
    permits: usize,
    running: usize,
    pub(super) waiting: usize,
    bucket: Option<Bucket>,
    pub(super) quota: Option<Box<Quota>>,
    paused_until: Option<Timestamp>,
    /// Calls that may run at once while the endpoint comes back.
    ramp: Option<usize>,
    last_error: Option<LastError>,
    used_at: Timestamp,
    /// When a call was let through, or began to wait while none did.
    moved_at: Timestamp,
}

impl Gate {
    /// The gate of `endpoint`.
    pub(super) fn new(spec: &ToolSpec, endpoint: &str) -> Self {
        let seed = endpoint.bytes().fold(0, |sum: u64, byte| {
            sum.wrapping_mul(31).wrapping_add(u64::from(byte))
        });
        let bucket = spec.rate_limit.map(|per_second| Bucket {
            per_second: f64::from(per_second.max(1)),
            tokens: f64::from(per_second.max(1)),
            filled_at: Timestamp::default(),
        });
        Self {
            breaker: Breaker::new(spec.breaker.clone(), seed),
            seed,
            known_changes: 0,
            known_throttle: Throttle::default(),
            permits: spec.concurrency,
            running: 0,
            waiting: 0,
            bucket,
            quota: None,
            paused_until: None,
            ramp: None,
            last_error: None,
            used_at: Timestamp::default(),
            moved_at: Timestamp::default(),
        }
    }

    /// Decides about one call; one that may start has taken its permit.
    pub(super) fn admit(&mut self, tokens: u64, now: Timestamp) -> Result<Permit, Wait> {
        self.used_at = now;
        self.end_pause(now);
        self.breaker.advance(now);
        let is_open = self.breaker.state() == State::Open;
        if self.paused_until.is_some() || (!is_open && self.running >= self.places()) {
            return Err(self.obstacle(now));
        }
        let empty = self.bucket.as_mut().and_then(|bucket| bucket.empty(now));
        let empty = empty.or_else(|| self.quota.as_mut()?.full(tokens, now));
        if let (Some(until), false) = (empty, is_open) {
            return Err(Wait {
                cause: Cause::Rate,
                until: Some(until),
            });
        }
        let permit = self.breaker.admit(now).map_err(|denied| Wait {
            cause: Cause::Breaker,
            until: (self.breaker.mode() == Mode::Auto).then(|| now.after(denied.retry_after)),
        })?;
        if let Some(bucket) = &mut self.bucket {
            bucket.tokens -= 1.0;
        }
        self.running += 1;
        self.moved_at = now;
        Ok(permit)
    }

    /// Counts a call that begins to wait.
    pub(super) fn enqueue(&mut self, now: Timestamp) {
        if self.waiting == 0 {
            self.moved_at = now;
        }
        self.waiting += 1;
    }

    /// Why a call that has not got a permit waits.
    pub(super) fn obstacle(&mut self, now: Timestamp) -> Wait {
        self.breaker.advance(now);
        let (cause, until) = if self.breaker.state() == State::Open {
            (Cause::Breaker, self.breaker.open_until())
        } else if let Some(until) = self.paused_until.filter(|until| *until > now) {
            (Cause::Pause, Some(until))
        } else if self.running < self.places()
            && let Some(until) = self.bucket.as_mut().and_then(|bucket| bucket.empty(now))
        {
            (Cause::Rate, Some(until))
        } else if let Some(until) = self.quota.as_ref().and_then(|quota| quota.full_until)
            && until > now
        {
            (Cause::Rate, Some(until))
        } else {
            (Cause::Busy, None)
        };
        Wait { cause, until }
    }

    /// Calls that may run at once now.
    fn places(&self) -> usize {
        self.ramp.unwrap_or(self.permits).min(self.permits)
    }

    /// After a pause the endpoint is called carefully again.
    fn end_pause(&mut self, now: Timestamp) {
        if self.paused_until.is_some_and(|until| until <= now) {
            self.paused_until = None;
            self.ramp = Some(1);
        }
    }

    /// Takes a permit back. Returns whether the state of the breaker or the throttle has changed.
    pub(super) fn report(
        &mut self,
        permit: Permit,
        verdict: Verdict,
        took: Duration,
        now: Timestamp,
    ) -> bool {
        self.running = self.running.saturating_sub(1);
        let before = self.breaker.state();
        self.breaker.report(permit, verdict.outcome, took, now);
        let after = self.breaker.state();
        if before != after && after == State::Closed {
            self.ramp = Some(1);
        }
        if verdict.outcome == CallOutcome::Success {
            let ramp = self.ramp.map(|ramp| ramp + 1);
            self.ramp = ramp.filter(|ramp| *ramp < self.permits);
        }
        if let Some(pause) = verdict.pause {
            self.paused_until = self.paused_until.max(Some(now.after(pause)));
        }
        if let Some(message) = verdict.error {
            self.last_error = Some(LastError { at: now, message });
        }
        before != after || (verdict.pause.is_some() && self.has_new_throttle())
    }

    /// Forces the breaker, or gives it back to its own rules; that also ends a pause.
    pub(super) fn force(&mut self, mode: Mode, now: Timestamp) {
        self.breaker.force(mode, now);
        if mode == Mode::Auto {
            self.paused_until = self.paused_until.map(|until| until.min(now));
        }
    }

    fn throttle(&self) -> Throttle {
        Throttle {
            paused_until: self.paused_until.map(round_up),
            quota: self.quota.as_ref().and_then(|quota| quota.used_up()),
        }
    }

    /// Whether the throttle has changed since [`Self::take_change`].
    pub(super) fn has_new_throttle(&self) -> bool {
        self.throttle() != self.known_throttle
    }

    /// How many transitions were known, if there are others by now or the throttle has changed.
    pub(super) fn take_change(&mut self, now: Timestamp) -> Option<u64> {
        self.breaker.advance(now);
        let changes = self.breaker.changes();
        let known = std::mem::replace(&mut self.known_changes, changes);
        let is_new = known != changes || self.has_new_throttle();
        self.known_throttle = self.throttle();
        is_new.then_some(known)
    }

    /// Whether nothing would be lost if the gate was forgotten.
    pub(super) fn is_idle(&self, now: Timestamp) -> bool {
        self.running == 0
            && self.waiting == 0
            && self.breaker.state() == State::Closed
            && self.breaker.mode() == Mode::Auto
            && self.paused_until.is_none_or(|until| until <= now)
    }

    pub(super) fn used_at(&self) -> Timestamp {
        self.used_at
    }

    pub(super) fn view(&mut self, now: Timestamp) -> EndpointView {
        self.breaker.advance(now);
        EndpointView {
            breaker: self.breaker.snapshot(),
            running: self.running,
            waiting: self.waiting,
            standstill: match self.waiting {
                0 => Duration::ZERO,
                _ => now.since(self.moved_at),
            },
            last_error: self.last_error.clone(),
            paused_until: self.paused_until.filter(|until| *until > now),
            throttle: self.throttle(),
        }
    }

    /// The tokens that are left of its rate, if it has one.
    pub(super) fn tokens(&mut self, now: Timestamp) -> Option<f64> {
        let bucket = self.bucket.as_mut()?;
        bucket.empty(now);
        Some(bucket.tokens)
    }

    /// Sets the tokens that are left of its rate, up to one second's worth.
    pub(super) fn set_tokens(&mut self, tokens: f64, now: Timestamp) {
        if let Some(bucket) = &mut self.bucket {
            bucket.tokens = tokens.min(bucket.per_second);
            bucket.filled_at = now;
        }
    }

    /// Puts back a breaker and a throttle that were stored.
    pub(super) fn restore(
        &mut self,
        spec: &ToolSpec,
        breaker: &Snapshot,
        last_error: Option<LastError>,
        throttle: Throttle,
        now: Timestamp,
    ) {
        self.breaker = Breaker::restore(spec.breaker.clone(), self.seed, breaker, now);
        self.known_changes = self.breaker.changes();
        let paused_until = throttle.paused_until.filter(|until| *until > now);
        // The clock may have been set back: a pause lasts no longer than it did from the last error on.
        let failed_at = last_error.as_ref().map_or(now, |error| error.at);
        self.paused_until = paused_until
            .map(|until| until.min(now.after(until.since(failed_at))))
            .filter(|until| *until > now);
        self.last_error = last_error.map(|error| LastError {
            at: error.at.min(now),
            ..error
        });
        if let (Some(quota), Some(used)) = (&mut self.quota, throttle.quota) {
            quota.restore(used, now);
        }
        // A time that was cut short differs from this one, so it is stored again.
        self.known_throttle = Throttle {
            paused_until,
            ..throttle
        };
        self.used_at = now;
    }
}

impl Bucket {
    /// Fills up. Returns when there is a token again, if it is empty now.
    fn empty(&mut self, now: Timestamp) -> Option<Timestamp> {
        let passed = now.since(self.filled_at).as_secs_f64();
        self.tokens = (self.tokens + passed * self.per_second).min(self.per_second);
        self.filled_at = now;
        let missing = 1.0 - self.tokens;
        let wait = || Duration::from_secs_f64(missing.max(0.001) / self.per_second);
        (missing > 0.0).then(|| now.after(wait()))
    }
}
