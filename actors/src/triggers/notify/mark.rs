//! The outbox row (`Mark`) for a *turn*, one batch of a run's events, that causes notifications. It is written before
//! the batch is appended, and deleted once the runs that deliver the notifications exist, so none is lost in a crash.
//!
//! The row contains no data of the run. Whoever finds one reads the batch from the journal.

use crane_core::{Epoch, Json, Record, RunId, Seq, Timestamp};
use crane_store::tables::OUTBOX;
use crane_store::{Error, RowWrite, RunStore, Table, Write};
use serde::{Deserialize, Serialize};

use crate::support::term::ShardTerm;

/// An outbox row, which locates one batch of events in its run's journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    pub(super) run: RunId,
    /// The last event before the turn.
    pub(super) after: Seq,
    /// The last event of the turn.
    pub(super) until: Seq,
    /// The time of all its events.
    pub(super) at: Timestamp,
    /// The epoch in which it is appended.
    pub(super) epoch: u64,
}

/// What has become of a marked turn.
#[derive(Debug, PartialEq)]
pub(super) enum Fate<'a> {
    /// The turn is durable. These are the events before it, and its own events.
    Appended(&'a [Record], &'a [Record]),
    /// The turn will never become durable.
    Lost,
    /// The turn's append may still succeed.
    Open,
}

impl Mark {
    /// The mark of the turn with these records, if it has any.
    pub(super) fn of(run: RunId, records: &[Record], epoch: Epoch) -> Option<Self> {
        let (first, last) = records.first().zip(records.last())?;
        Some(Self {
            run,
            after: Seq(first.seq.0.saturating_sub(1)),
            until: last.seq,
            at: first.at,
            epoch: epoch.0,
        })
    }

    /// The row's key. A turn that replaces a lost one gets a different key, so that deleting either row leaves the
    /// other.
    pub(super) fn key(&self) -> String {
        format!("{}/{}/{}/{}", self.run, self.until, self.at.0, self.epoch)
    }

    /// Compares the mark with the `journal` of its run, as the shard's owner in `epoch` has read it.
    pub(super) fn fate<'a>(&self, journal: &'a [Record], epoch: Epoch) -> Fate<'a> {
        let place = |seq: Seq| usize::try_from(seq.0).unwrap_or(usize::MAX);
        let (after, until) = (place(self.after), place(self.until));
        match journal.get(after..until) {
            Some(turn) if turn.iter().all(|record| record.at == self.at) => {
                Fate::Appended(&journal[..after], turn)
            }
            None if journal.len() <= after && self.epoch >= epoch.0 => Fate::Open,
            Some(_) | None => Fate::Lost,
        }
    }

    pub(super) async fn write(&self, store: &dyn RunStore, term: &ShardTerm) -> Result<(), Error> {
        let row = Json::from_value(&serde_json::json!(self));
        self.change(store, term, Some(row)).await
    }

    pub(super) async fn delete(&self, store: &dyn RunStore, term: &ShardTerm) -> Result<(), Error> {
        self.change(store, term, None).await
    }

    async fn change(
        &self,
        store: &dyn RunStore,
        term: &ShardTerm,
        row: Option<Json>,
    ) -> Result<(), Error> {
        let write = RowWrite {
            fence: Some(term.fence()),
            ..RowWrite::new(Table::of(term.shard(), OUTBOX), [(self.key(), row)].into())
        };
        let written = crane_store::commit(store, Write::Rows(write)).await;
        term.note(&written);
        written
    }
}
