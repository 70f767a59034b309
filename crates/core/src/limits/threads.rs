//! Limits of threads and of delayed runs.

/// Limit: bytes of the state of a thread.
pub const THREAD_STATE_BYTES: usize = 16 << 20;
/// A turn that sets a larger state gets a warning.
pub const THREAD_STATE_WARNING_BYTES: usize = 8 << 20;
/// How long a thread is kept after its last turn, unless its workflow says otherwise.
pub const THREAD_KEEP: std::time::Duration = std::time::Duration::from_secs(30 * 24 * 3600);
/// Limit: names in the `confirm` of a thread.
pub const THREAD_CONFIRMS: usize = 64;
/// Limit: messages of one inbox call. The rest stays in the line.
pub const INBOX_MESSAGES: usize = 1_000;
/// Limit: bytes of those messages.
pub const INBOX_BYTES: usize = 16 << 20;
/// How many runs an inbox call asks to join its turn at once.
pub const INBOX_JOINS: usize = 16;
/// The pause before an inbox call repeats a look into the line that has failed.
pub const INBOX_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);
/// How often an inbox call with a limit looks into the line when it hears of no arrival.
pub const INBOX_RECHECK: std::time::Duration = std::time::Duration::from_secs(30);
/// Bytes of the contents of files that a conversation in the state of a thread has inline. Older ones become notes.
pub const THREAD_FILE_BYTES: usize = 4 << 20;
