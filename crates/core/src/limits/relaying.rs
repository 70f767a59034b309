//! Limits and timeouts for relaying a request to the model proxy, and its response, between the node that receives it
//! and the node that owns the run.

use std::time::Duration;

/// How long a request waits for the entry that brings its key.
pub const PROXY_KEY_WAIT: Duration = Duration::from_secs(5);
/// The first pause before it asks its run again; each further one is twice as long.
pub const PROXY_KEY_PAUSE: Duration = Duration::from_millis(1);
/// Longest time for which a request is held when the breaker of its model is open, or the provider wants a pause.
pub const PROXY_GATE_WAIT: Duration = Duration::from_secs(60);
/// How long a node waits for the owner of a run to find or start the call of a request.
pub const PROXY_OPEN_WAIT: Duration = Duration::from_secs(60);
/// How long the owner keeps that node waiting for more of a response.
pub const PROXY_POLL: Duration = Duration::from_secs(10);
/// How long it keeps a response for a node that has stopped asking.
pub const PROXY_READER_SILENCE: Duration = Duration::from_secs(60);
/// Most bytes of a response that a reader takes at a time.
pub const PROXY_CHUNK_BYTES: usize = 256 << 10;
/// How long a request waits until the run has matched the one that it names in `x-crane-after`.
pub const PROXY_AFTER_WAIT: Duration = Duration::from_secs(2);
/// Ids of requests of which a node remembers that they are matched, or awaited.
pub const PROXY_REMEMBERED_REQUESTS: usize = 16_384;
/// Longest value of a header that a client has forwarded, in bytes.
pub const PROXY_HEADER_BYTES: usize = 16 << 10;
