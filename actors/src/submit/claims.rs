//! The places that a new run needs: that of its schedule, and that of its concurrency key.

use crane_core::concurrency::Claim;
use crane_core::{Json, Plan, Timestamp};
use serde::{Deserialize, Serialize};

/// How a schedule starts a run. Sent to other nodes as it stands here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// The tick; `None` if a user starts the run.
    pub tick: Option<Timestamp>,
    /// Whether it is one of several late ticks, whose runs start one after the other.
    pub is_backlog: bool,
}

/// The claims of a run, or why its input gives no key. `trigger` comes with the name of the schedule.
pub(super) fn of(
    plan: Option<&Plan>,
    input: &Json,
    tenant: Option<&str>,
    trigger: Option<(&str, Trigger)>,
) -> Result<Vec<Claim>, String> {
    let overlap = trigger
        .and_then(|(name, trigger)| plan?.schedule.as_ref()?.claim(name, trigger.is_backlog));
    let key = plan
        .and_then(|plan| plan.concurrency.as_ref())
        .map(|concurrency| concurrency.claim_of(input, tenant));
    Ok(overlap.into_iter().chain(key.transpose()?).collect())
}
