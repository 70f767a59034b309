//! The policy for a call that waits for a permit of its tool: how long it may wait, for which causes (a breaker, a
//! pause, the rate, a busy tool), and at which position in the queue. A cause *cuts off* the tool if the tool then
//! takes no calls at all. Such a wait is limited even if the step sets no limit of its own.

use std::time::Duration;

use crane_core::{Timestamp, limits};

use crate::admission::{Blocked, Cause};

/// How long a call may wait before it has a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitLimit {
    pub(super) limit: Duration,
    /// Whether the limit also holds for a call that waits for nothing but a free permit or the rate.
    for_all: bool,
    /// Whether another model can take the call, so that it waits for neither a breaker nor a pause.
    has_fallback: bool,
    /// Puts a call that returns to the queue ahead of those that have come after this time.
    pub(super) since: Option<Timestamp>,
}

impl WaitLimit {
    /// The limit of a one-off call, such as a dry run, which waits for permits but not for breakers.
    pub(crate) const TRY: Self = Self {
        limit: Duration::ZERO,
        for_all: false,
        has_fallback: false,
        since: None,
    };

    /// The wait limit of a step with the given `start_within`.
    pub(crate) fn of_step(start_within: Option<Duration>) -> Self {
        Self {
            limit: start_within.unwrap_or(limits::BREAKER_WAIT),
            for_all: start_within.is_some(),
            has_fallback: false,
            since: None,
        }
    }

    /// Sets the place in the queue; with `None` the call joins at the end.
    #[must_use]
    pub(crate) fn queued_since(self, since: Option<Timestamp>) -> Self {
        Self { since, ..self }
    }

    /// The limit that remains after the call has `waited`.
    #[must_use]
    pub(crate) fn after(self, waited: Duration) -> Self {
        Self {
            limit: self.limit.saturating_sub(waited),
            ..self
        }
    }

    /// Shortens the longest time of some other wait to the step's own limit, if it has one.
    pub(crate) fn cap(self, longest: Duration) -> Duration {
        match self.for_all {
            true => longest.min(self.limit),
            false => longest,
        }
    }

    /// Whether a call that has already `waited` may also wait for this pause. If the step has no limit of its own, the
    /// pause may be of any length, as long as the default limit has not passed yet.
    pub(crate) fn allows(self, waited: Duration, pause: Duration) -> bool {
        let pause = if self.for_all { pause } else { Duration::ZERO };
        waited + pause < self.limit
    }

    #[must_use]
    pub(crate) fn with_fallback(self, has_fallback: bool) -> Self {
        Self {
            has_fallback,
            ..self
        }
    }

    /// The limit for a call that is blocked for this reason. A call that a cap (a cluster-wide limit) blocks gets a
    /// minimum wait, since the node may need a moment to fetch a permit from the cap's owner.
    #[must_use]
    pub(super) fn behind(self, blocked: &Blocked) -> Self {
        match blocked.cap.is_some() && self.for_all {
            true => Self {
                limit: self.limit.max(limits::UNRECORDED_WAIT),
                ..self
            },
            false => self,
        }
    }

    /// Whether the call waits at all for this cause.
    pub(super) fn waits_for(self, cause: Cause) -> bool {
        let is_over = self.limit.is_zero() && self.ends_with(cause);
        !(is_over || (self.has_fallback && cause.is_cut_off()))
    }

    pub(super) fn ends_with(self, cause: Cause) -> bool {
        self.for_all || cause.is_cut_off()
    }
}
