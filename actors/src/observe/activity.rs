//! The logs that a node keeps for operators: a change feed of runs, statistics, and an audit log, which includes the
//! commands of people and clients (*orders*). Nothing here has a timer or an actor, and no run depends on it.
//!
//! ```text
//!   durable events ─┬─> changes   which runs have changed; only while a stream asks
//!                   ├─> stats     counts by second, durations by tool; in memory
//!                   └─> audit <── supervisors, breakers, ownership, the API; in rows of the store
//! ```

mod audit;
mod changes;
mod orders;
mod stats;

use std::sync::Arc;

use crane_core::{Event, Record, Run};
use crane_store::RunStore;

use crate::support::clock::Clock;
pub use audit::{AuditKind, AuditLog, AuditNote, AuditQuery, AuditRecord};
pub use changes::{ChangeLog, ChangedRuns};
pub use stats::{CallStats, StatsLog, StatsRange, StatsReport, Totals};

/// The recent activity of a node.
#[derive(Debug)]
pub struct Activity {
    /// Which runs have changed.
    pub changes: ChangeLog,
    /// Statistics over time.
    pub stats: StatsLog,
    /// Restarts, takeovers, changes of breakers, and the commands of people.
    pub audit: Arc<AuditLog>,
}

impl Activity {
    pub(crate) fn new(store: Arc<dyn RunStore>, clock: Clock) -> Self {
        Self {
            changes: ChangeLog::default(),
            stats: StatsLog::new(clock.now()),
            audit: AuditLog::new(store, clock),
        }
    }

    /// Notes events of a run that have become durable.
    pub(crate) fn note(&self, run: &Run, records: &[Record]) {
        let Some(last) = records.last() else {
            return;
        };
        self.changes.note(run.id, last.at);
        if run.traits().unlisted.is_none() {
            self.stats.note(run, records, last.at);
        }
        // Skip a command that came from a parent run. It was logged for the parent, and may have been passed on to
        // thousands of children.
        let is_passed_on = records
            .iter()
            .any(|record| matches!(record.event, Event::ParentOrdered(_)));
        let own = records
            .iter()
            .filter(|record| !is_passed_on || record.by.is_some() || record.step.is_some());
        for order in own.filter_map(|record| orders::of(run, record, records)) {
            self.audit.record(order);
        }
    }
}
