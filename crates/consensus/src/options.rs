//! The settings of a replica. Members of one cluster may differ in them.

use crate::{Error, MemberId, limits};

/// The settings of a replica. Times are counted in calls of [`tick`](crate::Replica::tick).
#[derive(Clone, Debug)]
pub struct Options {
    /// A random number, new for each start and never shown. Election timeouts and the marker of a new
    /// log's frames are derived from it. With the seed of an earlier start, a late response to that
    /// start could confirm a read too early.
    pub seed: u64,
    /// A follower starts an election after this many ticks without a leader, or up to twice as many.
    pub election_ticks: usize,
    /// Ticks between two heartbeats.
    pub heartbeat_ticks: usize,
    /// Ticks after which a snapshot without a response is sent again.
    pub snapshot_retry_ticks: usize,
    /// Bytes of entries in one message; a single larger entry is sent alone.
    pub batch_bytes: u64,
    /// Messages with entries that may be on their way to one member.
    pub inflight_messages: usize,
    /// Bytes of commands that may wait for a leader, and at the leader for a majority.
    pub pending_bytes: u64,
    /// Bytes of a segment. The first segments of a log are smaller.
    pub segment_bytes: u64,
    /// Bytes of applied entries after which a snapshot is made.
    pub snapshot_after_bytes: u64,
    /// Bytes of entries before the snapshot that are kept for members that lag.
    pub keep_bytes: u64,
    /// Bytes of entries in memory above which applied ones are read from the disk instead.
    pub cache_bytes: u64,
}

impl Options {
    /// The defaults for a tick of 100 ms.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            election_ticks: 10,
            heartbeat_ticks: 1,
            snapshot_retry_ticks: 100,
            batch_bytes: limits::BATCH_BYTES,
            inflight_messages: 64,
            pending_bytes: 64 << 20,
            segment_bytes: 64 << 20,
            snapshot_after_bytes: 64 << 20,
            keep_bytes: 256 << 20,
            cache_bytes: 32 << 20,
        }
    }

    /// The checked configuration of raft-rs.
    pub(crate) fn raft_config(&self, member: MemberId) -> Result<raft::Config, Error> {
        if self.batch_bytes > limits::BATCH_BYTES {
            return Err(Error::Invalid(format!(
                "batch_bytes is {}; use {} at most",
                self.batch_bytes,
                limits::BATCH_BYTES
            )));
        }
        let config = raft::Config {
            id: member.get(),
            election_tick: self.election_ticks,
            heartbeat_tick: self.heartbeat_ticks,
            max_size_per_msg: self.batch_bytes,
            max_inflight_msgs: self.inflight_messages,
            max_uncommitted_size: self.pending_bytes,
            check_quorum: true,
            pre_vote: true,
            ..raft::Config::default()
        };
        config
            .validate()
            .map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(config)
    }
}
