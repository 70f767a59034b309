//! The bounds of searches, drawings, statistics and the audit log.

use std::time::Duration;

/// Responses up to this size are not compressed, in bytes.
pub const UNCOMPRESSED_BYTES: u64 = 16 << 10;
/// Characters of a step's error in the list of all steps of a run.
pub const OUTLINE_ERROR_CHARS: usize = 500;
/// Attempts that are shown of one step.
pub const SHOWN_ATTEMPTS: usize = 100;
/// Most events of a window.
pub const WINDOW_EVENTS: usize = 1_000;

/// Steps inside of groups and plans that one drawing shows, and items of one loop.
pub const DRAWN_INNER_STEPS: usize = 1_000;
/// Frames inside of each other in a drawing.
pub const DRAWN_DEPTH: u32 = 8;
/// Most boxes of a list for which room is left for long edges.
pub const BOXES_WITH_LANES: usize = 400;
/// Longest edge that gets such room, in layers.
pub const LANE_LAYERS: usize = 30;

/// Limit: runs that a search reads for one page.
pub const SEARCHED_RUNS: usize = 20_000;
/// Once its page is full, a search counts matches among so many runs.
pub const COUNTED_RUNS: usize = 5_000;
/// How long a node reads runs to find those that only wait for their tools.
pub const HELD_UP_TIME: Duration = Duration::from_millis(250);
/// A list by status looks for those among so many runs.
pub const HELD_UP_RUNS: usize = 5_000;
/// How long a read waits for the owner of a run, before it returns the run as it is stored.
pub const OWNER_VIEW_WAIT: Duration = Duration::from_secs(1);
/// For how long reads then leave that owner out, so that a list does not wait for each of its runs.
pub const OWNER_VIEW_PAUSE: Duration = Duration::from_secs(10);
/// How long a page of whole runs is read with their owners' views. The rest of it is returned as it is stored.
pub const OWNER_VIEW_PAGE: Duration = Duration::from_secs(5);
/// Characters of a question in the views without payloads.
pub const BRIEF_QUESTION_CHARS: usize = 500;
/// Runs that a search lists at a time.
pub const SEARCH_BATCH: usize = 500;
/// After this time a search returns what it has found.
pub const SEARCH_TIME: Duration = Duration::from_secs(3);
/// Runs that a search or a stream of summaries reads at once.
pub const PARALLEL_READS: usize = 4;
/// From this many events on, an ended run gets a digest for lists and searches.
pub const DIGEST_EVENTS: u64 = 64;
/// Bytes of digests that a store keeps in memory; those of the runs that ended first are dropped.
pub const DIGESTS_BYTES: usize = 32 << 20;

/// Changed runs that a node remembers for streams of summaries.
pub const CHANGED_RUNS: usize = 4_096;
/// Changed runs that such a stream takes from one node at a time.
pub const CHANGE_BATCH: usize = 200;
/// Shortest pause between two of its batches.
pub const CHANGE_PAUSE: Duration = Duration::from_millis(250);
/// How long a node notes changes after a stream has last asked for them.
pub const CHANGES_KEPT: Duration = Duration::from_secs(60);
/// How long another node may take to report its changes, statistics, audit log or actors.
pub const REPORT_WAIT: Duration = Duration::from_secs(2);

/// Longest window of statistics, in seconds.
pub const STATS_SECONDS: i64 = 24 * 3_600;
/// Statistics that are older than this have a lower resolution, in seconds.
pub const FINE_STATS_SECONDS: i64 = 3_600;
/// Most points of one request for statistics.
pub const STATS_POINTS: i64 = 3_600;
/// Most tools that statistics list.
pub const STATS_TOOLS: usize = 512;

/// Limit: entries of each kind that the audit log keeps.
pub const AUDIT_ENTRIES: usize = 2_500;
/// A node removes old entries after so many new ones of a kind.
pub const AUDIT_PRUNE_EVERY: usize = 250;
/// Entries that are not stored yet; further ones are dropped.
pub const AUDIT_BACKLOG: usize = 4_096;
/// Failures of actors that a node records in a minute.
pub const AUDITED_FAILURES: usize = 100;
/// Characters of an entry's subject, and of its detail.
pub const AUDIT_CHARS: usize = 500;
/// Entries of one write.
pub const AUDIT_BATCH: usize = 100;
/// How long a node that stops waits until its last entries are stored.
pub const AUDIT_FLUSH: Duration = Duration::from_millis(500);

/// How long a scrape of the metrics waits for the store, before it shows the figures that were read last.
pub const SCRAPE_WAIT: Duration = Duration::from_millis(500);
/// How many times its own duration a count of all calls in doubt is not repeated.
#[doc(hidden)]
pub const DOUBT_COUNT_PAUSE_FACTOR: u32 = 20;
/// Shortest pause between two checks of a node for unowned shards and nodes that it cannot reach.
pub const CLUSTER_CHECK_PAUSE: Duration = Duration::from_millis(250);
/// How long a node reports its health as degraded after it has lost a lease.
pub const LOST_LEASE_SHOWN: Duration = Duration::from_secs(60);
