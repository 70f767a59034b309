//! The three kinds of failure: of the replica, of one request, and of one message.

use std::io;

use crate::{ClusterId, MemberId, segment_file_name};

/// How each message about a damaged log begins.
pub const DAMAGED_LOG: &str = "the replicated log is damaged";

/// A failure after which a replica does nothing more. Open it again to continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk failed.
    #[error("cannot read or write the replicated log: {0}")]
    Io(#[from] io::Error),
    /// Bytes that were synced are damaged or missing.
    #[error(
        "{DAMAGED_LOG} in {} at offset {offset}: {detail}; \
         move the node's data directory aside and start it again, and it copies the runs of the other members",
        segment_file_name(*segment)
    )]
    Corrupt {
        /// The id of the segment.
        segment: u64,
        /// The position in the segment, in bytes.
        offset: u64,
        /// What is wrong there.
        detail: &'static str,
    },
    /// The disk has no log.
    #[error("missing replicated log; create a cluster or join one")]
    Missing,
    /// The disk already has a log.
    #[error("a replicated log already exists; open it, or empty the directory")]
    Exists,
    /// An option or an argument is invalid.
    #[error("invalid configuration of the replica: {0}")]
    Invalid(String),
    /// The state machine cannot make or restore a snapshot.
    #[error("cannot make or restore a snapshot: {0}")]
    Snapshot(#[source] io::Error),
    /// An earlier call has returned an error.
    #[error("the replica has stopped after an error; open it again")]
    Stopped,
}

/// Why a replica does not accept a request. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Only the leader accepts the request.
    #[error("this member is not the leader; send the request to the leader")]
    NotLeader,
    /// Too many commands wait, or a change of the leader or of the members is in progress.
    #[error("earlier requests are in progress; try again")]
    Busy,
    /// The learner lacks too much of the log to become a voter, or has not responded lately.
    #[error("member {0} is unreachable or still copying the log; try again")]
    Lagging(MemberId),
    /// The command is empty or too large.
    #[error("invalid command of {0} bytes; use 1 byte to 32 MiB")]
    Size(usize),
    /// The request is impossible with the current members.
    #[error("invalid request for member {0}: {1}")]
    Member(MemberId, &'static str),
}

impl Refusal {
    /// Whether the same request can succeed later, or at the leader.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotLeader | Self::Busy | Self::Lagging(_) => true,
            Self::Size(_) | Self::Member(..) => false,
        }
    }
}

/// Why a replica has dropped a message. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// No replica sends such a message.
    #[error("invalid message: {0}")]
    Invalid(&'static str),
    /// The sender belongs to another cluster, or to this one before a recovery.
    #[error("the message is for cluster {0}; empty the directory of the node that is outdated")]
    OtherCluster(ClusterId),
    /// The message is for an earlier member at this address.
    #[error("the message is for member {0}; remove that member if its disk is lost")]
    OtherMember(MemberId),
    /// This member has lost entries that it had confirmed, for example by a restore from a copy.
    #[error(
        "missing entry {0}, which this member has confirmed; \
         move the node's data directory aside and start it again, and it copies the runs of the other members"
    )]
    LostEntry(u64),
    /// The state machine cannot restore the leader's snapshot. The caller gets the state in another
    /// way, and then passes the same message again or waits for the leader to repeat it.
    #[error("missing state for the leader's snapshot; copy it from another member")]
    StateMissing,
}
