//! The bounds of proxied model calls in a run.

use std::time::Duration;

/// How long no recorded answer must have been claimed before the first request with an edited prompt takes one.
pub const PROXY_QUIET: Duration = Duration::from_secs(1);
/// Tokens that are reserved for an answer whose limit neither the request nor the model's entry names.
pub const PROXY_ANSWER_TOKENS: u64 = 8_192;
/// Tokens that are reserved for a continued response that the run does not know, if the model has no `context`.
pub const PROXY_EARLIER_TOKENS: u64 = 32_768;
/// Requests of one workflow that wait for a place, or for room in a budget.
pub const PROXY_WAITING: usize = 4_096;
/// By how many milliseconds a time in a request may be ahead of the worker's clock as the node knows it.
pub const PROXY_CLOCK_SLACK_MS: i64 = 2_000;
/// Recorded calls with which one request is compared time by time, or piece by piece.
pub const PROXY_CANDIDATES: usize = 64;
/// Pairs of a program and a model for which a node remembers a fallback.
pub const PROXY_KNOWN_FALLBACKS: usize = 4_096;
/// Bytes of a provider's error response that a replay gets as they came. It gets a summary of a longer one.
pub const PROXY_NOTED_ERROR_BYTES: usize = 4 << 10;
/// The last messages of a conversation's first request in a run, whose hashes the run always records.
pub const PROXY_LINKED_MESSAGES: usize = 16;
/// Calls behind a model's answer among which the steps for the results of its tools are looked for.
pub const PROXY_TOOL_WINDOW: usize = 512;
/// Names that a run lists in `unrecorded_tools`.
pub const UNRECORDED_TOOLS: usize = 100;
/// Bytes that a held run shows on each side of the first difference between two requests.
pub const SHOWN_DIFFERENCE_BYTES: usize = 60;
/// Differences between new and recorded requests that are kept for each caller, until its attempt ends.
pub const PROXY_DIFFERENCES: usize = 8;
/// Bytes of a request from which the node keeps what it has read of it, for the next request of its conversation.
pub const PROXY_PREFIX_FROM_BYTES: usize = 32 << 10;
/// Conversations of which a node keeps that.
pub const PROXY_PREFIXES: usize = 1_024;
/// Bytes of memory for all of them.
pub const PROXY_PREFIX_BYTES: usize = 128 << 20;
/// The last messages of a request, which are not kept: clients move the marks for the provider's cache among them.
pub const PROXY_OPEN_MESSAGES: usize = 4;
