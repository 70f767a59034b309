//! A *throttle* is the state of a gate that survives a restart: the pause that its endpoint asked for, and a used-up
//! quota. It is stored in the row of the gate's circuit breaker.
//!
//! The journal cannot replace that row: a start does not load the runs that sleep through a pause, and other runs may
//! call before a waiting one is loaded.

use std::time::Duration;

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};

/// Until when a gate lets no call through after a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Throttle {
    /// The end of the pause that the endpoint has asked for.
    pub(crate) paused_until: Option<Timestamp>,
    pub(crate) quota: Option<UsedQuota>,
}

/// A quota that has refused a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct UsedQuota {
    /// When the requests that have used it up are all a minute old.
    pub(super) until: Timestamp,
    /// The quota's limits on requests and tokens per minute.
    pub(super) limits: (u64, u64),
}

/// Rounds up to a whole second, so that a flood of refused calls costs about one write a second.
pub(super) fn round_up(time: Timestamp) -> Timestamp {
    let missing = (-time.0).rem_euclid(1_000_000);
    time.after(Duration::from_micros(missing.unsigned_abs()))
}
