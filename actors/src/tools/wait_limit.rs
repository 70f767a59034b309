//! How long a call may wait for its permit, for which causes, and where in the queue.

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
    /// A try waits for permits and not for breakers.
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

    /// What is left of it after a time.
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

    /// Whether a call that has waited for so long may wait for this pause. Without a limit of its own a
    /// step waits for one more, however long.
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

    /// The limit for a call that is blocked like this. A cap may only need a moment to get a permit from its owner.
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
