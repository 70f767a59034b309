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
/// How long a node that stops waits for the collector.
pub const SPAN_FLUSH: Duration = Duration::from_secs(3);
