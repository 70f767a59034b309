//! A *gate* decides whether one more call to an endpoint may start. It combines the circuit breaker, the concurrency
//! limit (permits), the rate limit and any pause that the endpoint asked for. It is a plain value, without a lock or a
//! clock. A *cap* is a cluster-wide limit, and a *quota* is a rate limit per minute. The `Throttle` is the pause and
//! the used-up quota, which are saved across restarts.
//!
//! ```text
//!   admit ──> pause? ──> breaker open? ──> a permit free? ──> rate used up? ──> a cap reached? ──> Passed
//!               │ yes         │ yes             │ no               │ yes              │ yes
//!               └─────────────┴──── Blocked ────┴──────────────────┴──────────────────┘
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

use super::rate::Rate;
use super::request::{Blocked, Cause};
use super::throttle::{Throttle, round_up};
use crate::admission::caps::{CapBlocked, CapPermit};

/// The permits that a call took when it passed a gate.
#[derive(Debug)]
pub(super) struct Passed {
    pub(super) permit: Permit,
    /// The call's sequence number in the gate's quota, if there is one, by which its token count is corrected later.
    pub(super) number: Option<usize>,
    pub(super) caps: Option<CapPermit>,
}

/// An endpoint of a tool as operators see it.
#[derive(Clone, Debug)]
pub struct EndpointView {
    /// Its breaker: state, counts, last transitions.
    pub breaker: Snapshot,
    /// Calls in progress.
    pub running: usize,
    /// Calls that wait for a permit, for the rate or for the breaker.
    pub waiting: usize,
    /// For how long calls have been waiting while none was let through; zero when none waits.
    pub standstill: Duration,
    /// Its last failure.
    pub last_error: Option<LastError>,
    /// The end of the pause that it has asked for, while that lasts.
    pub paused_until: Option<Timestamp>,
    pub(crate) throttle: Throttle,
}

/// The last failure of an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastError {
    /// When the call failed.
    pub at: Timestamp,
    /// What the call failed with.
    pub message: Arc<str>,
}

/// The outcome of a call, as it affects the gate of its endpoint.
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

/// The gate of one endpoint.
pub(super) struct Gate {
    pub(super) breaker: Breaker,
    /// Spreads the opening times of breakers that open together.
    seed: u64,
    /// The number of breaker transitions that `take_change` has already reported.
    known_changes: u64,
    /// The pause and used-up quota that were last reported for saving.
    known_throttle: Throttle,
    /// Calls that may run at once.
    permits: usize,
    running: usize,
    pub(super) waiting: usize,
    pub(super) rate: Rate,
    paused_until: Option<Timestamp>,
    /// A lower concurrency limit while the endpoint recovers. It grows by one with each success.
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
        Self {
            breaker: Breaker::new(spec.breaker.clone(), seed),
            seed,
            known_changes: 0,
            known_throttle: Throttle::default(),
            permits: spec.concurrency,
            running: 0,
            waiting: 0,
            rate: Rate::per_second(spec.rate_limit),
            paused_until: None,
            ramp: None,
            last_error: None,
            used_at: Timestamp::default(),
            moved_at: Timestamp::default(),
        }
    }

    /// Decides about one call. It asks `caps` only if nothing else is in the way, and a refused call has taken nothing.
    pub(super) fn admit(
        &mut self,
        tokens: u64,
        now: Timestamp,
        caps: impl FnOnce() -> Result<Option<CapPermit>, CapBlocked>,
    ) -> Result<Passed, Blocked> {
        self.note_use(now);
        self.end_pause(now);
        self.breaker.advance(now);
        let is_open = self.breaker.state() == State::Open;
        if self.paused_until.is_some() || (!is_open && self.running >= self.places()) {
            return Err(self.obstacle(now));
        }
        let caps = match self.rate.refuses(tokens, now) {
            _ if is_open => None,
            Some(until) => return Err(Blocked::at_gate(Cause::Rate, Some(until))),
            None => caps()?,
        };
        let permit = self.breaker.admit(now).map_err(|denied| {
            if let Some(caps) = &caps {
                caps.used(None);
            }
            let is_timed = self.breaker.mode() == Mode::Auto;
            let until = is_timed.then(|| now.after(denied.retry_after));
            Blocked::at_gate(Cause::Breaker, until)
        })?;
        self.running += 1;
        self.moved_at = now;
        Ok(Passed {
            permit,
            number: self.rate.take(tokens, now),
            caps,
        })
    }

    /// Records the time of a call. If the clock was set back since the last one, all deadlines move back by the same
    /// amount.
    fn note_use(&mut self, now: Timestamp) {
        let back = std::mem::replace(&mut self.used_at, now).since(now);
        // Callers read the clock before they get the lock, so their times are not quite in order.
        if back < Duration::from_secs(10) {
            return;
        }
        let mut snapshot = self.breaker.snapshot();
        for time in [
            &mut self.paused_until,
            &mut snapshot.open_until,
            &mut snapshot.asked_until,
        ] {
            *time = time.map(|time| time.before(back));
        }
        self.breaker = Breaker::restore(self.breaker.policy().clone(), self.seed, &snapshot, now);
        if let Some(quota) = self.rate.quota_mut() {
            quota.set_back(back);
        }
    }

    /// Counts a call that begins to wait.
    pub(super) fn enqueue(&mut self, now: Timestamp) {
        if self.waiting == 0 {
            self.moved_at = now;
        }
        self.waiting += 1;
    }

    /// Why a call that has not got a permit waits.
    pub(super) fn obstacle(&mut self, now: Timestamp) -> Blocked {
        self.breaker.advance(now);
        let is_busy = self.running >= self.places();
        let (cause, until) = if self.breaker.state() == State::Open {
            (Cause::Breaker, self.breaker.open_until())
        } else if let Some(until) = self.paused_until.filter(|until| *until > now) {
            (Cause::Pause, Some(until))
        } else if let Some(until) = self.rate.obstacle(is_busy, now) {
            (Cause::Rate, Some(until))
        } else {
            (Cause::Busy, None)
        };
        Blocked::at_gate(cause, until)
    }

    /// The current concurrency limit, which is lower while the endpoint recovers.
    fn places(&self) -> usize {
        self.ramp.unwrap_or(self.permits).min(self.permits)
    }

    /// Ends a pause that has expired, and ramps up again from one call at a time.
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

    /// Forces the breaker open or closed, or returns it to automatic mode, which also ends a pause.
    pub(super) fn force(&mut self, mode: Mode, now: Timestamp) {
        self.breaker.force(mode, now);
        if mode == Mode::Auto {
            self.paused_until = self.paused_until.map(|until| until.min(now));
        }
    }

    fn throttle(&self) -> Throttle {
        Throttle {
            paused_until: self.paused_until.map(round_up),
            quota: self.rate.quota().and_then(|quota| quota.used_up()),
        }
    }

    /// Whether the throttle has changed since [`Self::take_change`].
    pub(super) fn has_new_throttle(&self) -> bool {
        self.throttle() != self.known_throttle
    }

    /// Marks the changes of the breaker and the throttle as reported. If there were any, returns the number of
    /// transitions that had been reported before.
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

    /// Replaces the message of the last error, unless it is newer than `until`.
    pub(super) fn replace_error(&mut self, until: Timestamp, message: &str) {
        if let Some(error) = self.last_error.as_mut().filter(|error| error.at <= until) {
            error.message = message.into();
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
        if let (Some(quota), Some(used)) = (self.rate.quota_mut(), throttle.quota) {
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
