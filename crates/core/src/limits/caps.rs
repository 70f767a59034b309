//! Limits on caps (cluster-wide limits on calls), and the timings of the protocol between the node that owns them and
//! the other nodes.

use std::time::Duration;

/// Limit: caps of a cluster.
pub const CAPS: usize = 1_000;
/// Limit: entries of `on` in one cap.
pub const CAP_TARGETS: usize = 100;
/// Bytes of one such entry.
pub const CAP_TARGET_BYTES: usize = 300;
/// The largest number in a cap.
pub const CAP_AMOUNT: u64 = 1_000_000_000_000;
/// How long a node may use a grant.
pub const CAP_GRANT_LIFE: Duration = Duration::from_millis(100);
/// How long the owner keeps a grant for a node that does not fetch it, or does not say what became of it.
pub const CAP_SETTLE: Duration = Duration::from_millis(250);
/// Most grants that a node asks for at once, for one resource and tenant.
pub const CAP_BATCH: u32 = 256;
/// How often a node reports while it has calls under caps, and how long it waits for the owner's reply.
pub const CAP_HEARTBEAT: Duration = Duration::from_secs(1);
/// The pause after a report that has not reached the owner.
pub const CAP_RETRY: Duration = Duration::from_millis(100);
/// How often a call may find one of its caps full when another has room, before it keeps its room while it waits.
pub const CAP_MISSES: u32 = 3;
/// How long it keeps that room the first time. Each further miss doubles the time.
pub const CAP_RESERVE: Duration = Duration::from_secs(1);
/// How long the place of a task stays counted on a node that has handed its run over.
pub const CAP_HAND_OVER: Duration = Duration::from_secs(5);
/// How long caps and `max_parallel` wait for the runs of a restored shard, whose tasks may have places.
pub const CAP_ADOPTION: Duration = Duration::from_secs(30);
/// How often a node looks for calls that wait for each other's places.
pub const CAP_CIRCLE_CHECK: Duration = Duration::from_secs(2);
