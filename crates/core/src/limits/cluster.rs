//! Bounds of gossip, and of the connections between nodes.

use std::time::Duration;

/// How long a node that starts waits for what is not there yet: its database, its own name.
pub const START_WAIT: Duration = Duration::from_secs(30);
/// Pause between two looks for it.
pub const START_PAUSE: Duration = Duration::from_millis(500);
/// Ports that a node of a cluster on one machine tries after the first, until one is free.
pub const PORT_TRIES: u32 = 32;
/// First wait before work of a node that should never end is started again; it doubles each time up
/// to [`RESTART_PAUSE_MAX`].
pub const RESTART_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait before such work is started again.
pub const RESTART_PAUSE_MAX: Duration = Duration::from_secs(5);
/// Other nodes whose datagrams are remembered, so that a copy of one is known; past that the one that
/// was silent for longest is forgotten.
pub const GOSSIP_SENDERS: usize = 4_096;
/// Breakers that a node reports to others, and accepts from each.
pub const TOLD_BREAKERS: usize = 64;
/// Requests of other nodes that a node works on at the same time; further ones are answered
/// with "busy".
pub const PEER_REQUESTS: usize = 1_024;
/// Requests of other nodes that a node keeps open at the same time, of the kind whose answer may be held back on
/// purpose.
pub const PEER_WAITING: usize = 16_384;
/// Calls to one other node at the same time; more wait their turn until their deadline.
pub const PEER_CALLS: usize = 256;
/// Calls to one other node at the same time, of the kind whose answer may be held back on purpose.
pub const PEER_WAITING_CALLS: usize = 4_096;
/// Requests, and replies, of a node that are on their way in pieces.
pub const TRANSFERS: usize = 64;
/// Their bytes, of each of the two.
pub const TRANSFER_BYTES: usize = 256 << 20;
/// Largest request or reply between nodes, in bytes: a run as JSON, whose payloads and plan may be in
/// it twice, at the largest that can be set for a request or for what is stored of a run (64 MiB).
pub const MESSAGE_BYTES: usize = (2 * 64 + 1) << 20;
/// Connections of a gateway in the middle of their handshake; at so many it accepts no more, and they
/// wait in the kernel.
pub const HANDSHAKES: usize = 256;
/// News of sessions that wait for the gateway.
pub const GATEWAY_EVENTS: usize = 4_096;
/// First wait after dialing a node led to nothing; it doubles each time up to [`DIAL_PAUSE_MAX`].
pub const DIAL_PAUSE: Duration = Duration::from_millis(200);
/// Longest wait before a node is dialed again.
pub const DIAL_PAUSE_MAX: Duration = Duration::from_secs(5);
/// How often the address of a node that is down is tried, to learn whether somebody listens there.
pub const PROBES: u32 = 10;
/// Processes of other nodes that were found gone and not taken note of yet.
pub const GONE_PROCESSES: usize = 64;
/// Lives of other nodes that are remembered as gone; further ones end with their lease.
pub const GONE_LIVES: usize = 1_024;
/// Events that wait for the ownership machine of a node.
pub const OWNERSHIP_EVENTS: usize = 4_096;
/// Shards or runs that one message between ownership machines names.
pub const OWNERSHIP_NAMES: usize = 4_096;

/// Open writes of a connection to PostgreSQL at which the next one helps. Below that, a statement costs more than its rows.
pub const WRITER_LOAD: usize = 64;
/// Bytes of a write that count as one more write.
pub const WRITER_LOAD_BYTES: usize = 4 << 10;
/// When commits to PostgreSQL take this long, a write takes a free connection rather than wait for a busy one.
pub const SLOW_COMMIT: Duration = Duration::from_millis(4);
