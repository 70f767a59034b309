//! Bounds of erasing runs.

use std::time::Duration;

/// Runs that a store erases with one write.
pub const ERASED_RUNS: usize = 1_000;
/// After this time the job that erases begins no further page, and records how far it is.
pub const ERASURE_TURN: Duration = Duration::from_secs(10);
/// Such turns of one job.
pub const ERASURE_TURNS: u32 = 8_640;
/// Attempts of one turn.
pub const ERASURE_ATTEMPTS: u32 = 50;
/// How long a tenant counts as being erased while its job does not exist yet.
pub const ERASURE_START: Duration = Duration::from_secs(60);
/// How long a request to erase one run waits for its job, unless it names another time.
pub const ERASURE_WAIT: Duration = Duration::from_secs(10);
/// Bytes of the first segment of the journal after a scrub.
pub const SCRUBBED_SEGMENT_BYTES: usize = 256 << 10;
/// Unfinished runs that the job aborts at a time.
pub const ABORTED_RUNS: usize = 64;
/// How long the job waits after it has aborted runs.
pub const ABORT_PAUSE: Duration = Duration::from_millis(250);
