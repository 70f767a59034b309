//! The metrics of the store, each named once. Handles are looked up once and kept.

use metrics::{
    Counter, Gauge, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram,
    gauge, histogram,
};

const APPEND_SECONDS: &str = "crane_journal_append_seconds";
const BATCH_RECORDS: &str = "crane_journal_batch_records";
const JOURNAL_BYTES: &str = "crane_journal_bytes_total";
const PAYLOAD_BYTES: &str = "crane_payload_bytes_total";
const CHECKPOINT_SECONDS: &str = "crane_checkpoint_seconds";
const SNAPSHOT_BYTES: &str = "crane_snapshot_bytes_total";
const RECOVERY_SECONDS: &str = "crane_recovery_seconds";
const RECOVERED_RUNS: &str = "crane_recovered_runs_total";
const ERRORS: &str = "crane_store_errors_total";
const STORAGE_BYTES: &str = "crane_storage_bytes";
const FENCED_WRITES: &str = "crane_fenced_writes_total";
const HISTORY_OLDEST: &str = "crane_history_oldest_timestamp_seconds";
const CLOCK_OFFSET: &str = "crane_clock_offset_seconds";
const STANDBYS: &str = "crane_store_standbys";
const IS_LEADER: &str = "crane_replication_leader";
const HAS_LEADER: &str = "crane_replication_has_leader";
const TERM: &str = "crane_replication_term";
const MEMBERS: &str = "crane_replication_members";
const LAG_ENTRIES: &str = "crane_replication_lag_entries";
const LOG_ENTRIES: &str = "crane_replication_log_entries";
const COPY_BYTES: &str = "crane_replication_copy_bytes_total";

/// What went wrong, as a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// The journal or a payload waits for space on the disk.
    JournalSpace,
    /// Checkpoints wait for space on the disk.
    CheckpointSpace,
    /// The snapshots did not open and were rebuilt.
    SnapshotsRebuilt,
    /// Something damaged was passed over, as an operator asked.
    CorruptionAccepted,
    /// The database did not take an append (yet).
    Append,
    /// The database has not accepted a write of rows (yet).
    RowWrite,
    /// The database did not renew the lease (yet).
    Renew,
    /// The database did not answer a query, or did not change the owner of a shard.
    Read,
    /// Background maintenance on PostgreSQL failed (for now): preparing ended runs for the SQL views, merging a run's
    /// rows of events, or retention.
    History,
    /// The store has stopped.
    Fatal,
}

impl Trouble {
    const ALL: [Self; 10] = [
        Self::JournalSpace,
        Self::CheckpointSpace,
        Self::SnapshotsRebuilt,
        Self::CorruptionAccepted,
        Self::Append,
        Self::RowWrite,
        Self::Renew,
        Self::Read,
        Self::History,
        Self::Fatal,
    ];

    fn as_str(self) -> &'static str {
        match self {
            Self::JournalSpace => "journal_space",
            Self::CheckpointSpace => "checkpoint_space",
            Self::SnapshotsRebuilt => "snapshots_rebuilt",
            Self::CorruptionAccepted => "corruption_accepted",
            Self::Append => "append",
            Self::RowWrite => "row_write",
            Self::Renew => "renew",
            Self::Read => "read",
            Self::History => "history",
            Self::Fatal => "fatal",
        }
    }
}

/// Registers the descriptions of the metrics; to be called once a recorder is installed.
pub fn describe() {
    describe_replication();
    describe_histogram!(
        APPEND_SECONDS,
        Unit::Seconds,
        "Time to write and sync a batch."
    );
    describe_histogram!(BATCH_RECORDS, Unit::Count, "Records per batch.");
    describe_counter!(
        JOURNAL_BYTES,
        Unit::Bytes,
        "Bytes written to the journal, without large values."
    );
    describe_counter!(
        PAYLOAD_BYTES,
        Unit::Bytes,
        "Bytes of large values stored; a shared value counts for each run."
    );
    describe_histogram!(
        CHECKPOINT_SECONDS,
        Unit::Seconds,
        "Time to move runs out of the journal."
    );
    describe_counter!(SNAPSHOT_BYTES, Unit::Bytes, "Bytes of snapshots written.");
    describe_histogram!(
        RECOVERY_SECONDS,
        Unit::Seconds,
        "Time to open the store at startup."
    );
    describe_counter!(
        RECOVERED_RUNS,
        Unit::Count,
        "Unfinished runs found at startup."
    );
    describe_counter!(
        ERRORS,
        Unit::Count,
        "Errors of the store. Labels: op (journal_space, checkpoint_space, snapshots_rebuilt, \
         corruption_accepted, append, row_write, renew, read, history, fatal)."
    );
    describe_counter!(
        FENCED_WRITES,
        Unit::Count,
        "Writes refused because another node has taken the shard."
    );
    describe_gauge!(
        STORAGE_BYTES,
        Unit::Bytes,
        "Space used in the data directory. Labels: class (journal, snapshots, export, history, \
         payloads, threads, log)."
    );
    describe_gauge!(
        HISTORY_OLDEST,
        Unit::Seconds,
        "When the oldest stored run ended, or 0."
    );
}

/// Handles of a replicated store.
pub(crate) struct ReplicationMetrics {
    pub(crate) is_leader: Gauge,
    pub(crate) has_leader: Gauge,
    pub(crate) term: Gauge,
    pub(crate) voters: Gauge,
    pub(crate) learners: Gauge,
    pub(crate) unreachable: Gauge,
    pub(crate) log_entries: Gauge,
    pub(crate) storage_log: Gauge,
}

impl Default for ReplicationMetrics {
    fn default() -> Self {
        copied(0);
        let members = |state: &'static str| gauge!(MEMBERS, "state" => state);
        Self {
            is_leader: gauge!(IS_LEADER),
            has_leader: gauge!(HAS_LEADER),
            term: gauge!(TERM),
            voters: members("voter"),
            learners: members("learner"),
            unreachable: members("unreachable"),
            log_entries: gauge!(LOG_ENTRIES),
            storage_log: gauge!(STORAGE_BYTES, "class" => "log"),
        }
    }
}

/// The gauge of how many log entries a member is behind.
pub(crate) fn lag(member: &str) -> Gauge {
    gauge!(LAG_ENTRIES, "member" => member.to_owned())
}

/// Counts bytes that were copied from another member.
pub(crate) fn copied(bytes: u64) {
    counter!(COPY_BYTES).increment(bytes);
}

/// Reports by how much the machine's clock is ahead of the store's.
pub(crate) fn clock_offset(seconds: f64) {
    gauge!(CLOCK_OFFSET).set(seconds);
}

/// Reports the connected standbys of PostgreSQL.
pub(crate) fn standbys(synchronous: i64, asynchronous: i64) {
    gauge!(STANDBYS, "mode" => "synchronous").set(synchronous as f64);
    gauge!(STANDBYS, "mode" => "asynchronous").set(asynchronous as f64);
}

fn describe_replication() {
    describe_gauge!(
        CLOCK_OFFSET,
        Unit::Seconds,
        "How far this machine's clock is ahead of the shared store's."
    );
    describe_gauge!(
        STANDBYS,
        Unit::Count,
        "Connected standbys of PostgreSQL. Labels: mode (synchronous, asynchronous)."
    );
    describe_gauge!(IS_LEADER, "1 on the leader.");
    describe_gauge!(HAS_LEADER, "1 while this node knows a leader.");
    describe_gauge!(TERM, "The Raft term, which grows with each election.");
    describe_gauge!(
        MEMBERS,
        Unit::Count,
        "Members of the store. Labels: state (voter, learner, unreachable)."
    );
    describe_gauge!(
        LAG_ENTRIES,
        Unit::Count,
        "Committed entries that a member lacks; reported by the leader. Labels: member."
    );
    describe_gauge!(LOG_ENTRIES, Unit::Count, "Entries in this node's log.");
    describe_counter!(
        COPY_BYTES,
        Unit::Bytes,
        "Bytes copied for new or lagging members."
    );
}

/// Handles of one store.
pub(crate) struct Metrics {
    pub(crate) append_seconds: Histogram,
    pub(crate) batch_records: Histogram,
    pub(crate) journal_bytes: Counter,
    pub(crate) payload_bytes: Counter,
    pub(crate) checkpoint_seconds: Histogram,
    pub(crate) snapshot_bytes: Counter,
    pub(crate) recovery_seconds: Histogram,
    pub(crate) recovered_runs: Counter,
    pub(crate) fenced_writes: Counter,
    pub(crate) storage_journal: Gauge,
    pub(crate) storage_snapshots: Gauge,
    pub(crate) storage_export: Gauge,
    pub(crate) storage_history: Gauge,
    pub(crate) storage_payloads: Gauge,
    pub(crate) storage_threads: Gauge,
    pub(crate) history_oldest: Gauge,
}

impl Default for Metrics {
    fn default() -> Self {
        for trouble in Trouble::ALL {
            counter!(ERRORS, "op" => trouble.as_str()).increment(0);
        }
        let storage = |class: &'static str| gauge!(STORAGE_BYTES, "class" => class);
        Self {
            append_seconds: histogram!(APPEND_SECONDS),
            batch_records: histogram!(BATCH_RECORDS),
            journal_bytes: counter!(JOURNAL_BYTES),
            payload_bytes: counter!(PAYLOAD_BYTES),
            checkpoint_seconds: histogram!(CHECKPOINT_SECONDS),
            snapshot_bytes: counter!(SNAPSHOT_BYTES),
            recovery_seconds: histogram!(RECOVERY_SECONDS),
            recovered_runs: counter!(RECOVERED_RUNS),
            fenced_writes: counter!(FENCED_WRITES),
            storage_journal: storage("journal"),
            storage_snapshots: storage("snapshots"),
            storage_export: storage("export"),
            storage_history: storage("history"),
            storage_payloads: storage("payloads"),
            storage_threads: storage("threads"),
            history_oldest: gauge!(HISTORY_OLDEST),
        }
    }
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Metrics")
    }
}

/// Counts an error.
pub(crate) fn error(op: Trouble) {
    counter!(ERRORS, "op" => op.as_str()).increment(1);
}
