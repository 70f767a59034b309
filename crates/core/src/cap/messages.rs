//! The messages between a node and the owner of the caps (cluster-wide limits). The node sends a `Report`, one at a
//! time, and the owner's `Reply` contains *grants*: short-lived permits for calls.
//!
//! Concurrency slots in use (*places*) are reported as totals, so a lost message cannot leak one. Refunds to the
//! buckets of calls and tokens are sent as differences, and losing one errs toward fewer calls. Clocks differ, so times
//! are sent as durations.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Shortage;
use crate::tenant::{Priority, Tenant};
use crate::{NodeName, ShardId, Timestamp};

/// Identifies a claim on its node. A claim covers one tenant's running calls, grants and requests for one resource
/// there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClaimId(pub(super) u64);

/// Names a claim in the cluster: the session of its node, and its id there.
pub(super) type ClaimKey = (u64, ClaimId);

/// What a node tells the owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The node; `None` for the owner itself.
    pub node: Option<NodeName>,
    /// How long ago it last saw a node fail.
    pub lost_ago: Option<Duration>,
    /// Identifies the reporting process; no other process has the same number.
    pub(super) session: u64,
    /// Grows with each report.
    pub(super) seq: u64,
    /// Whether it has all claims, and not only those that have changed.
    pub(super) is_complete: bool,
    pub(super) claims: Vec<ClaimState>,
    /// The shards whose worker tasks are counted in the claims, with their epochs. It is set if they changed or the
    /// report is complete. Earlier releases never set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) shards: Option<Vec<(ShardId, u64)>>,
}

/// One claim in a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClaimState {
    pub(super) id: ClaimId,
    pub(super) caps: Vec<Arc<str>>,
    pub(super) tenant: Tenant,
    /// Calls that run.
    pub(super) running: u32,
    /// Grants that it may still use.
    pub(super) spare: u32,
    /// Grants that it has given up since the last report.
    pub(super) unused: u32,
    /// Tokens that it has used beyond its grants since the last report; negative if it has used fewer.
    pub(super) extra_tokens: i64,
    pub(super) want: Option<Want>,
    /// The caps under which the claim's calls run in places that others have lent them. An owner of an earlier version
    /// counts places for these calls anyway.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) lent: Vec<Arc<str>>,
}

impl ClaimState {
    /// Whether the claim has and wants nothing, so that both sides forget it.
    pub(super) fn is_over(&self) -> bool {
        self.running == 0 && self.spare == 0 && self.want.is_none()
    }
}

/// The grants that a claim asks for. Any grant ends the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Want {
    pub(super) count: u32,
    /// The tokens needed by each call.
    pub(super) tokens: u64,
    pub(super) priority: Priority,
    /// The tenant's weight in the fair queue.
    pub(super) weight: u32,
}

/// What the owner responds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The sequence number of the report that this reply answers.
    pub(super) seq: u64,
    /// The epoch in which it owns the caps.
    pub(super) epoch: u64,
    /// Whether the next report has to be complete.
    pub(super) wants_all: bool,
    pub(super) grants: Vec<Grant>,
    pub(super) refusals: Vec<Refusal>,
}

impl Reply {
    /// Whether the owner needs another report at once, even of a node that has nothing.
    pub fn wants_all(&self) -> bool {
        self.wants_all
    }
}

/// Lets calls pass all caps of a claim, for a short time after the report was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grant {
    pub(super) claim: ClaimId,
    pub(super) count: u32,
    /// The total tokens of all these calls.
    pub(super) tokens: u64,
}

/// Why a claim waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Refusal {
    pub(super) claim: ClaimId,
    pub(super) cap: Arc<str>,
    pub(super) shortage: Shortage,
    pub(super) wait: Option<Duration>,
}

/// What keeps calls from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The name of the cap.
    pub cap: Arc<str>,
    /// What it has too little of.
    pub shortage: Shortage,
    /// When it has room for one more call, if time alone decides that. Others may be ahead.
    pub until: Option<Timestamp>,
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let state = match self.shortage {
            Shortage::Places => "is at its limit of parallel calls",
            Shortage::Rate => "is at its rate",
            Shortage::Tokens => "is at its limit of tokens",
            Shortage::Owner => "waits for the node that owns the caps",
        };
        write!(f, "the cap \"{}\" {state}", self.cap)
    }
}

/// Converts a number of tokens for signed arithmetic.
pub(super) fn signed(tokens: u64) -> i64 {
    i64::try_from(tokens).unwrap_or(i64::MAX)
}
