//! What a worker knows about its lease, so that it begins no task which the node may have given up.
//!
//! The node keeps a task for one lease after it has handed the task out, and after each later request. A worker does
//! not know when either happened, since a response can lie in a buffer while the process is paused. So it counts from
//! when it *sent* a request that was answered.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use crane_core::limits;
use tokio::time::Instant;

/// A reading of a [`Lease`]'s clock, which also runs while the machine is suspended.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Moment(Duration);

/// The lease of one session.
pub(super) struct Lease(Mutex<(Clock, Renewals)>);

impl Lease {
    pub(super) fn new() -> Self {
        Self(Mutex::new((Clock::at(read_clocks()), Renewals::default())))
    }

    pub(super) fn now(&self) -> Moment {
        Moment(self.state().0.advance(read_clocks()))
    }

    /// Notes the response to a request that was sent at `sent_at`.
    pub(super) fn renew(&self, sent_at: Moment, heartbeat: Duration) {
        let (now, length) = (self.now(), heartbeat.saturating_mul(limits::HEARTBEATS));
        self.state().1.renew(sent_at.0, length, now.0);
    }

    /// Whether the lease has certainly not run out for a task whose poll was sent at `asked_at`.
    pub(super) fn covers(&self, asked_at: Moment) -> bool {
        let now = self.now();
        self.state().1.covers(asked_at.0, now.0)
    }

    fn state(&self) -> MutexGuard<'_, (Clock, Renewals)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
struct Renewals {
    length: Duration,
    /// When the last request was sent that the node has answered.
    renewed_at: Duration,
    /// When a response last came too late to prove that the lease had lasted.
    resumed_at: Duration,
}

impl Renewals {
    fn renew(&mut self, sent_at: Duration, length: Duration, now: Duration) {
        self.length = length;
        if now.saturating_sub(self.renewed_at) >= length {
            self.resumed_at = now;
        }
        self.renewed_at = self.renewed_at.max(sent_at);
    }

    fn covers(&self, asked_at: Duration, now: Duration) -> bool {
        let is_within = |from, to: Duration| to.saturating_sub(from) < self.length;
        is_within(asked_at, now)
            || is_within(asked_at, self.resumed_at) && is_within(self.renewed_at, now)
    }
}

/// The monotonic clock stands still in a suspension, and the time of day can be set back. This clock goes by whichever
/// has moved further since it was last read.
struct Clock {
    last: (Instant, SystemTime),
    elapsed: Duration,
}

impl Clock {
    fn at(last: (Instant, SystemTime)) -> Self {
        let elapsed = Duration::ZERO;
        Self { last, elapsed }
    }

    fn advance(&mut self, (steady, wall): (Instant, SystemTime)) -> Duration {
        let by_wall = wall.duration_since(self.last.1).unwrap_or_default();
        self.elapsed += by_wall.max(steady - self.last.0);
        self.last = (steady, wall);
        self.elapsed
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "no other portable clock counts a suspension"
)]
fn read_clocks() -> (Instant, SystemTime) {
    (Instant::now(), SystemTime::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// With a lease of 15 seconds, after requests that were sent and answered at these times.
    fn covers(requests: &[(u32, u32)], asked_at: u32, now: u32) -> bool {
        let mut renewals = Renewals::default();
        for &(sent_at, answered_at) in requests {
            renewals.renew(SECOND * sent_at, SECOND * 15, SECOND * answered_at);
        }
        renewals.covers(SECOND * asked_at, SECOND * now)
    }

    #[test]
    fn counts_from_when_the_poll_was_sent() {
        assert!(covers(&[(100, 110)], 100, 114));
        assert!(!covers(&[(100, 110)], 100, 115));
        assert!(!covers(&[(100, 160)], 100, 160));
    }

    #[test]
    fn heartbeats_keep_a_task_only_if_they_leave_no_gap() {
        assert!(covers(&[(100, 101), (110, 112), (120, 122)], 100, 130));
        let paused = [(100, 101), (160, 161)];
        assert!(!covers(&paused, 100, 161));
        assert!(covers(&paused, 160, 161));
    }

    #[test]
    fn the_clock_counts_a_suspension_and_never_goes_back() {
        let (steady, wall) = read_clocks();
        let mut clock = Clock::at((steady, wall));
        let suspended = (steady + SECOND, wall + SECOND * 60);
        assert_eq!(clock.advance(suspended), SECOND * 60);
        let set_back = (steady + SECOND * 3, wall);
        assert_eq!(clock.advance(set_back), SECOND * 62);
    }
}
