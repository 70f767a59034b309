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
/// How long a chat pass is valid by default.
pub const PASS_TTL: Duration = Duration::from_secs(15 * 60);
/// Limit: the life of a chat pass.
pub const LONGEST_PASS_TTL: Duration = Duration::from_secs(24 * 3600);
/// Limit: bytes of the token of a chat pass, which holds its fixed inputs and its labels.
pub const PASS_BYTES: usize = 4 << 10;
/// Limit: files in one message of a page.
pub const POSTED_FILES: usize = 32;
/// Limit: answers to approvals in one request of a page.
pub const POSTED_DECISIONS: usize = 256;
/// How often a page's request looks at its thread again when another request has changed that meanwhile.
pub const POSTED_TRIES: usize = 5;
