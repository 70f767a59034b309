//! Bounds of incoming webhooks and of follow links.

use std::time::Duration;

/// Limit: how far the signed time of a webhook may be from the node's clock, in both directions.
pub const HOOK_TOLERANCE: Duration = Duration::from_secs(5 * 60);
/// Limit: secrets of one hook.
///
/// Each costs a pass over the body of a request that nobody has signed.
pub const HOOK_SECRETS: usize = 8;
/// Refusals of one hook for one reason that a node logs and lists in a minute. Further ones are only counted.
pub const HOOK_REFUSALS: usize = 20;

/// How long a follow link is valid by default.
pub const FOLLOW_TTL: Duration = Duration::from_secs(15 * 60);
/// Limit: the life of a follow link.
pub const LONGEST_FOLLOW_TTL: Duration = Duration::from_secs(24 * 3600);
/// Limit: steps that a follow link names.
pub const FOLLOWED_STEPS: usize = 16;
/// Longest address of such a step, in bytes.
pub const FOLLOWED_STEP_BYTES: usize = 200;
/// Open questions that a follow link shows at a time.
pub const FOLLOWED_QUESTIONS: usize = 20;
/// The reader of a follow link keeps the values of calls only up to this size, in bytes.
pub const FOLLOWED_VALUE_BYTES: usize = 256;
/// The pause of a browser before it opens a follow link again.
pub const FOLLOW_RETRY: Duration = Duration::from_secs(1);
