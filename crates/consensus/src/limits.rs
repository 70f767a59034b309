//! The limits that are part of the formats, and so are the same on all members.

/// Most bytes of a command.
pub const COMMAND_BYTES: usize = 32 << 20;
/// Most bytes that a state machine returns as its snapshot.
pub const SNAPSHOT_BYTES: usize = 32 << 20;
/// Largest value of [`Options::batch_bytes`](crate::Options::batch_bytes).
pub const BATCH_BYTES: u64 = 1 << 20;
/// Most bytes of a message: the largest command or snapshot, and room for headers and members.
pub const MESSAGE_BYTES: usize = 33 << 20;
/// Most entries of a message. raft-rs counts at least four bytes for each entry of a batch.
pub const MESSAGE_ENTRIES: usize = BATCH_BYTES as usize / 4;
/// Most members, voters and learners together.
pub const MEMBERS: usize = 32;
/// Most bytes of a member's address.
pub const ADDRESS_BYTES: usize = 512;
/// Largest term or index in a message, so that adding to one cannot overflow.
pub const COUNTER: u64 = 1 << 62;
/// Most reads that wait at one member.
pub const READS: usize = 1 << 16;
/// Most committed entries that a learner may lack when it becomes a voter.
pub const PROMOTION_LAG: u64 = 1024;
