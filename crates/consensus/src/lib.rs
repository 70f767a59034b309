//! A replicated log: Raft replicas that apply the same commands in the same sequence.
//!
//! ```text
//!   tick ─────┐                        ┌──> Disk           one frame and one sync for each batch
//!   receive ──┼──> Replica ── flush ───┼──> send           encoded messages for other members
//!   propose ──┘    (raft-rs)           └──> StateMachine   committed commands, snapshots
//! ```
//!
//! One thread drives a [`Replica`]: it passes in everything that has arrived and then calls
//! [`Replica::flush`]. The same inputs and the same [`Options::seed`] give the same outputs.
//!
//! Guarantees:
//! * A command is applied only when a majority of the voters has synced it.
//! * All members apply the same sequence. A *proposal* may be lost or enter the log twice, so a
//!   command carries what the state machine needs to refuse a repeated or outdated one.
//! * A read through [`Replica::read_index`] sees each command that any member had applied when the
//!   read began. That does not depend on clocks.
//! * A [`MemberId`] is stored with the log. A member that loses its disk returns as a new member.
//! * No bytes that are passed to [`Replica::receive`] cause a panic. Members trust each other, though:
//!   the transport must authenticate them.
//!
//! What never lives here: threads, clocks, sockets, and the meaning of commands.

mod codec;
mod disk;
mod error;
mod inspect;
pub mod limits;
mod log;
mod machine;
mod members;
mod options;
mod random;
mod replica;
#[cfg(test)]
mod tests;
mod wire;

pub use disk::{Disk, FileDisk, segment_file_name};
pub use error::{DAMAGED_LOG, Error, MessageError, Refusal};
pub use inspect::{LogInfo, inspect};
pub use machine::StateMachine;
pub use members::{ClusterId, Identity, Member, MemberChange, MemberId, Members};
pub use options::Options;
pub use replica::{Replica, ReplicaStatus, Role};
