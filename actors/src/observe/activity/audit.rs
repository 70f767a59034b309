//! The audit log records restarts, takeovers, changes of breakers, and *orders*, which are the commands of people and
//! clients. Each entry is a row in a shared table, so that it outlives the node that wrote it.
//!
//! Nothing waits for these writes, and an entry is read from memory until it is stored. Each kind has its own bound, so
//! a tool that panics all day pushes out no order. Answers to questions have their own bound as well, since a chat has
//! many.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crane_core::{Json, NodeName, RunId, Timestamp, limits};
use crane_store::tables::AUDIT as TABLE;
use crane_store::{Error, RowQuery, RowWrite, RunStore, Table, Write, commit};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::clock::Clock;
use crate::support::supervised::{fail_point, supervised};

/// The action of an answer to a question.
pub(super) const ANSWER: &str = "answer";

/// What an entry is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditKind {
    /// A node has started, or an actor has failed.
    Restart,
    /// A node has taken the shards of one that is gone.
    Takeover,
    /// A breaker has changed its state.
    Breaker,
    /// A person or client has changed something.
    Order,
    /// A webhook was refused. Strangers can cause that, so these entries are listed apart from the others.
    Hook,
}

impl AuditKind {
    /// The kinds that the audit log lists.
    pub const ALL: [Self; 4] = [Self::Restart, Self::Takeover, Self::Breaker, Self::Order];

    /// The kind as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Restart => "restart",
            Self::Takeover => "takeover",
            Self::Breaker => "breaker",
            Self::Order => "order",
            Self::Hook => "hook",
        }
    }
}

fn key(section: &str, id: &str) -> String {
    format!("{section}/{id}")
}

fn rows_of(section: &str, limit: usize) -> RowQuery {
    RowQuery {
        prefix: key(section, ""),
        limit,
        ..RowQuery::shared(TABLE)
    }
}

/// What has happened. It is stored as JSON: new fields need a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditNote {
    /// Its kind.
    pub kind: AuditKind,
    /// One word, such as `cancel`.
    pub action: String,
    /// What it concerns, such as `tool http`.
    pub subject: String,
    /// A sentence.
    pub detail: String,
    /// The name of the token that ordered it.
    pub by: Option<Arc<str>>,
    /// The run that it concerns.
    pub run: Option<RunId>,
}

impl AuditNote {
    /// A note without a person and a run. Long strings are cut.
    pub fn new(kind: AuditKind, action: &str, subject: &str, detail: &str) -> Self {
        let cut = |text: &str| text.chars().take(limits::AUDIT_CHARS).collect();
        Self {
            kind,
            action: action.to_owned(),
            subject: cut(subject),
            detail: cut(detail),
            by: None,
            run: None,
        }
    }

    fn section(&self) -> &'static str {
        if self.action == ANSWER {
            ANSWER
        } else {
            self.kind.as_str()
        }
    }
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Unique in the cluster; newer entries sort first.
    pub id: String,
    /// When it was recorded.
    pub at: Timestamp,
    /// The node that has recorded it.
    pub node: NodeName,
    /// What has happened.
    pub note: AuditNote,
}

/// Which entries to read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditQuery {
    /// The kinds of entries to read.
    pub kinds: Vec<AuditKind>,
    /// Only those of this node.
    pub node: Option<NodeName>,
    /// Only older ones than that with this id.
    pub before: Option<String>,
    /// How many at most.
    pub limit: usize,
}

/// The audit log as one node writes and reads it.
#[derive(Debug)]
pub struct AuditLog {
    store: Arc<dyn RunStore>,
    clock: Clock,
    node: OnceLock<NodeName>,
    backlog: Mutex<Backlog>,
}

#[derive(Debug, Default)]
struct Backlog {
    /// Entries that are not stored yet, oldest first.
    records: Vec<AuditRecord>,
    is_writing: bool,
    last: Timestamp,
    /// For each section of the log, how many more entries are written before old ones are removed.
    until_pruned: BTreeMap<&'static str, usize>,
    /// The current minute and the number of failures in it, to limit how many are recorded.
    failures: (i64, usize),
}

impl AuditLog {
    pub(super) fn new(store: Arc<dyn RunStore>, clock: Clock) -> Arc<Self> {
        Arc::new(Self {
            store,
            clock,
            node: OnceLock::new(),
            backlog: Mutex::default(),
        })
    }

    /// Begins to record, under the name of this node.
    pub fn open(&self, node: NodeName) {
        self.node.get_or_init(|| node);
    }

    /// Adds an entry, which is stored in the background.
    pub fn record(self: &Arc<Self>, note: AuditNote) {
        if self.add(note) && !std::mem::replace(&mut self.backlog().is_writing, true) {
            let log = self.clone();
            supervised("audit writer", move || {
                let log = log.clone();
                async move {
                    fail_point("audit writer");
                    if let Err(error) = log.write_all().await {
                        log.backlog().is_writing = false;
                        tracing::debug!(%error, "audit entries will be stored with the next one");
                    }
                }
            });
        }
    }

    fn add(&self, note: AuditNote) -> bool {
        let Some(node) = self.node.get().cloned() else {
            return false;
        };
        let mut backlog = self.backlog();
        let at = self.clock.now().max(Timestamp(backlog.last.0 + 1));
        backlog.last = at;
        if note.kind == AuditKind::Restart {
            let (minute, (counted, count)) = (at.0 / 60_000_000, backlog.failures);
            backlog.failures = (minute, if counted == minute { count + 1 } else { 1 });
            if backlog.failures.1 > limits::AUDITED_FAILURES {
                return false;
            }
        }
        if backlog.records.len() < limits::AUDIT_BACKLOG {
            let id = format!(
                "{:016x}{:.8}",
                i64::MAX - at.0,
                RunId::from_key(TABLE, node.as_str()).to_string()
            );
            backlog.records.push(AuditRecord { id, at, node, note });
        } else {
            tracing::warn!(
                note.action,
                note.subject,
                "too many audit entries wait for the store; this one is dropped"
            );
        }
        true
    }

    /// Stores all entries that are left.
    pub(crate) async fn write_all(&self) -> Result<(), Error> {
        while let Some(batch) = self.next_batch() {
            let row = |record: &AuditRecord| {
                (
                    key(record.note.section(), &record.id),
                    Some(Json::from_value(&json!(record))),
                )
            };
            self.write(batch.iter().map(row).collect()).await?;
            for section in self.stored(&batch) {
                self.prune(section).await?;
            }
        }
        Ok(())
    }

    /// Removes the entries about something that is erased.
    pub(crate) async fn forget(&self, is_meant: impl Fn(&AuditNote) -> bool) -> Result<(), Error> {
        self.write_all().await?;
        let mut rows = self.store.rows(RowQuery::shared(TABLE)).await?;
        rows.retain(|row| {
            let record = serde_json::from_str::<AuditRecord>(row.value.as_str());
            record.is_ok_and(|record| is_meant(&record.note))
        });
        for some in rows.chunks(limits::AUDIT_BATCH) {
            self.write(some.iter().map(|row| (row.key.clone(), None)).collect())
                .await?;
        }
        Ok(())
    }

    fn next_batch(&self) -> Option<Vec<AuditRecord>> {
        let mut backlog = self.backlog();
        backlog.is_writing = !backlog.records.is_empty();
        backlog
            .records
            .chunks(limits::AUDIT_BATCH)
            .next()
            .map(<[_]>::to_vec)
    }

    /// Forgets entries that are stored, and returns the sections to be pruned.
    fn stored(&self, batch: &[AuditRecord]) -> Vec<&'static str> {
        let mut backlog = self.backlog();
        backlog
            .records
            .retain(|record| batch.last().is_none_or(|last| record.at > last.at));
        let is_due = |section: &&'static str| {
            let left = backlog.until_pruned.entry(*section).or_default();
            *left = left.checked_sub(1).unwrap_or(limits::AUDIT_PRUNE_EVERY);
            *left == limits::AUDIT_PRUNE_EVERY
        };
        batch
            .iter()
            .map(|record| record.note.section())
            .filter(is_due)
            .collect()
    }

    async fn prune(&self, section: &str) -> Result<(), Error> {
        let rows = self
            .store
            .rows(rows_of(section, 2 * limits::AUDIT_ENTRIES))
            .await?;
        for old in rows
            .get(limits::AUDIT_ENTRIES..)
            .unwrap_or_default()
            .chunks(limits::AUDIT_BATCH)
        {
            self.write(old.iter().map(|row| (row.key.clone(), None)).collect())
                .await?;
        }
        Ok(())
    }

    async fn write(&self, rows: BTreeMap<String, Option<Json>>) -> Result<(), Error> {
        // On a full disk, the reserved space is kept for runs.
        self.store.refusing().map_or(Ok(()), Err)?;
        commit(
            &*self.store,
            Write::Rows(RowWrite::new(Table::shared(TABLE), rows)),
        )
        .await
    }

    /// The entries that this node knows, newest first.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn read(&self, query: &AuditQuery) -> Result<Vec<AuditRecord>, Error> {
        // Memory first: an entry that leaves it meanwhile is in the store.
        let mut records = self.backlog().records.clone();
        let limit = query
            .node
            .as_ref()
            .map_or(query.limit, |_| limits::AUDIT_ENTRIES);
        let answers = query.kinds.contains(&AuditKind::Order).then_some(ANSWER);
        let sections: Vec<_> = query
            .kinds
            .iter()
            .map(|kind| kind.as_str())
            .chain(answers)
            .collect();
        for section in sections {
            let after = query.before.as_ref().map(|id| (None, key(section, id)));
            let rows = self
                .store
                .rows(RowQuery {
                    after,
                    ..rows_of(section, limit)
                })
                .await?;
            records.extend(
                rows.iter()
                    .filter_map(|row| serde_json::from_str(row.value.as_str()).ok()),
            );
        }
        Ok(query.select(records))
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AuditQuery {
    /// Filters `records` by this query, removes duplicates, and sorts them newest first.
    pub fn select(&self, mut records: Vec<AuditRecord>) -> Vec<AuditRecord> {
        records.retain(|record| {
            self.kinds.contains(&record.note.kind)
                && self.node.as_ref().is_none_or(|node| *node == record.node)
                && self
                    .before
                    .as_ref()
                    .is_none_or(|before| record.id > *before)
        });
        records.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        records.dedup();
        records.truncate(self.limit);
        records
    }
}

#[cfg(test)]
mod tests {
    use crane_store::memory::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn stores_the_newest_entries_of_each_kind() {
        let (store, clock) = (Arc::new(MemoryStore::new()), Clock::new(|| Timestamp(1)));
        let log = AuditLog::new(store.clone(), clock.clone());
        log.open(NodeName::new("a"));
        for (kind, count) in [
            (AuditKind::Order, 1),
            (AuditKind::Restart, 500),
            (AuditKind::Breaker, 3_500),
        ] {
            for number in 1..=count {
                log.add(AuditNote::new(kind, "", &number.to_string(), ""));
            }
        }
        log.write_all().await.unwrap();
        for _ in 0..3_500 {
            log.add(AuditNote::new(AuditKind::Order, ANSWER, "", ""));
        }
        log.write_all().await.unwrap();
        let restarted = AuditLog::new(store, clock);
        let read = async |kind| {
            let query = AuditQuery {
                kinds: vec![kind],
                node: None,
                before: None,
                limit: 9_999,
            };
            restarted.read(&query).await.unwrap()
        };
        let orders = read(AuditKind::Order).await;
        assert_eq!(orders.last().unwrap().note.subject, "1");
        assert!((limits::AUDIT_ENTRIES..3_500).contains(&orders.len()));
        assert_eq!(
            read(AuditKind::Restart).await.len(),
            limits::AUDITED_FAILURES
        );
        let breakers = read(AuditKind::Breaker).await;
        assert_eq!(breakers[0].note.subject, "3500");
        assert!(breakers.len() - limits::AUDIT_ENTRIES <= limits::AUDIT_PRUNE_EVERY);
    }
}
