//! Bounds of the export of traces.

use std::time::Duration;

/// Most spans that wait for the collector; further ones are dropped.
pub const SPAN_QUEUE: usize = 65_536;
/// Most spans in one request.
pub const SPAN_BATCH: usize = 512;
/// How long a span waits for others. It is short, since a node that is killed loses what it has not sent.
pub const SPAN_DELAY: Duration = Duration::from_millis(20);
/// Longest time of a request to the collector.
pub const COLLECTOR_TIMEOUT: Duration = Duration::from_secs(10);
/// First pause before that request is repeated; it doubles each time.
pub const COLLECTOR_PAUSE: Duration = Duration::from_millis(250);
/// Longest such pause.
pub const COLLECTOR_PAUSE_MAX: Duration = Duration::from_secs(10);
/// Longest pause that a collector can ask for with `Retry-After`.
pub const COLLECTOR_RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// Most bytes that are read of a collector's response.
pub const COLLECTOR_RESPONSE_BYTES: usize = 64 << 10;
/// Most characters of a collector's message in the log.
pub const COLLECTOR_MESSAGE_CHARS: usize = 500;
/// Most warnings about the collector in a minute.
pub const COLLECTOR_WARNINGS: u32 = 10;
/// How long a node that stops waits for the collector.
pub const SPAN_FLUSH: Duration = Duration::from_secs(3);
