//! Limits of threads and of delayed runs.

/// Limit: bytes of the state of a thread.
pub const THREAD_STATE_BYTES: usize = 16 << 20;
/// A turn that sets a larger state gets a warning.
pub const THREAD_STATE_WARNING_BYTES: usize = 8 << 20;
/// How long a thread is kept after its last turn, unless its workflow says otherwise.
pub const THREAD_KEEP: std::time::Duration = std::time::Duration::from_secs(30 * 24 * 3600);
/// Limit: names in the `confirm` of a thread.
pub const THREAD_CONFIRMS: usize = 64;
