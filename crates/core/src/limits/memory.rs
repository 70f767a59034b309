//! Bounds of the memory that large values take.

use std::time::Duration;

/// A value up to this many bytes is small: it never waits for memory, and is not counted. The inputs that the
/// task queues keep in memory are small.
pub const UNCOUNTED_BYTES: usize = super::TASK_INPUT_BYTES;
/// A list or object of at least this many bytes gets an index when an expression first looks into it.
pub const INDEXED_BYTES: usize = 2 << 10;
/// Bytes of the inputs of steps that one turn makes, after which the next turn continues.
pub const TURN_INPUT_BYTES: usize = 4 << 20;
/// How long a run keeps its large values in memory while other work waits for room.
pub const MEMORY_TURN: Duration = Duration::from_secs(1);
/// How long nothing may be at work or be released before the first waiter goes beyond the limit.
pub const MEMORY_STALL: Duration = Duration::from_secs(1);
/// Work that a client waits for goes ahead of other work that has waited for less than this.
pub const MEMORY_HEAD_START: Duration = Duration::from_secs(120);
/// The timeout of a task moves by this much at a time while its input or output waits for memory.
pub const MEMORY_EXTENSION: Duration = Duration::from_secs(5);
/// For so many bytes of the limit, one large response is made of a thread or a chat at a time. The copies of the largest
/// values then take half of the limit.
pub const READER_BYTES: usize = 8 * super::RESOLVED_BYTES;
/// For so many bytes of the limit, one row of unknown size is read for a client at a time.
pub const PROBE_BYTES: usize = 4 * super::RESOLVED_BYTES;
/// Pieces of a response of HTTP/2 that wait for the window of its stream.
pub const WINDOW_PIECES: usize = 2;
