//! The stored queue (the *line*) of a concurrency key, in rows that all nodes share. The *head* row lists the
//! *holders*, the runs that have one of the key's slots (*places*), and each waiting run has an *entry*.
//!
//! ```text
//!   head/LINE               revision, holders, number of entries; deleted when the line is empty
//!   entry/LINE/TICKET       a run that waits; the ticket is the revision at which it joined
//!   ticket/LINE/RUN/ROUND   the ticket of a run
//! ```
//!
//! Every change is one write, and fails with [`Error::RowChanged`] unless the head and the first entries are as this
//! node has last seen them. So a write needs no read before it.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use crane_core::{Json, Round, RunId, Timestamp, limits};
use crane_store::tables::LINES;
use crane_store::{Error, Fence, RowQuery, RowWrite, Summary, Table, Write, commit};
use futures_util::future::try_join;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::OwnedMutexGuard;

use super::local::{RunRound, Seen};
use super::scope::{LineName, TABLES};
use crate::triggers::services::Services;

const HEADS: &str = "head/";
const ENTRIES: &str = "entry/";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    /// Grows with every change. It follows the clock, so it also grows when the line is deleted and made again.
    revision: i64,
    /// The runs that have a place, oldest first.
    pub(super) holders: Vec<RunRound>,
    /// The number of entries.
    pub(super) waiting: usize,
}

/// The entry of a run that waits, or is about to be created or retried.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LineEntry {
    pub(super) run: RunRound,
    since: Timestamp,
    /// The epoch of the run's shard at that time.
    epoch: Option<u64>,
}

/// The progress of a *round* (a run's first execution, or a retry), according to the run's durable events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::triggers) enum RoundState {
    /// The round has not begun, or the run was removed.
    Missing,
    Open,
    Ended,
}

impl RoundState {
    pub(super) fn of(summary: &Summary, round: Round) -> Self {
        match summary.round.cmp(&round) {
            Ordering::Less => Self::Missing,
            Ordering::Equal if !summary.status.is_ended() => Self::Open,
            Ordering::Equal | Ordering::Greater => Self::Ended,
        }
    }
}

pub(in crate::triggers) async fn state_of(
    services: &Services,
    (run, round): RunRound,
) -> Result<RoundState, Error> {
    let summary = services.store.summary(run).await?;
    Ok(summary.map_or(RoundState::Missing, |it| RoundState::of(&it, round)))
}

/// The head of a key's shared queue, as it was read in order to create a tenant's own queue for that key. `_turn` is
/// this node's lock on the shared queue.
struct SharedHead {
    id: RunId,
    stored: Option<Json>,
    _turn: Option<OwnedMutexGuard<()>>,
}

/// A key's queue as this node last saw it (`seen`). The lock `turn` keeps out other changes on this node. After an
/// error the queue has to be read again.
pub(super) struct Line<'a> {
    services: &'a Services,
    name: LineName,
    seen: Seen,
    pub(super) head: Head,
    /// Whether `seen` comes from the cache, and the store has not confirmed it yet.
    is_guess: bool,
    /// Whether holders have left since the last write.
    is_changed: bool,
    /// If set, the next write fails if this head of the shared queue has changed.
    shared: Option<SharedHead>,
    /// If set, the next write fails if this shard epoch is over.
    pub(super) fence: Option<Fence>,
    turn: OwnedMutexGuard<()>,
}

impl<'a> Line<'a> {
    pub(super) async fn read(services: &'a Services, name: &LineName) -> Result<Self, Error> {
        let mut line = Self::guess(services, name).await?;
        line.refresh().await?;
        Ok(line)
    }

    /// The line as this node remembers it, or an empty one. Nothing may rely on it before it [is saved](Self::is_saved).
    pub(super) async fn guess(services: &'a Services, name: &LineName) -> Result<Self, Error> {
        let turn = services.queues.turn(name.id).await;
        let seen = services.queues.recall(name.id);
        Ok(Self {
            services,
            name: name.clone(),
            head: head_of(&seen)?,
            seen,
            is_guess: true,
            is_changed: false,
            shared: None,
            fence: None,
            turn,
        })
    }

    /// Replaces a guess by what is stored.
    pub(super) async fn refresh(&mut self) -> Result<(), Error> {
        let (table, key) = (self.table(), head_key(self.name.id));
        let head = self.services.store.row(&table, &key);
        let (head, front) = try_join(head, self.entry_rows(limits::LINE_FRONT)).await?;
        self.seen = Seen { head, front };
        (self.head, self.is_guess) = (head_of(&self.seen)?, false);
        self.services.queues.remember(self.name.id, &self.seen);
        Ok(())
    }

    /// Whether the store has confirmed this state of the queue, and it has no unwritten changes.
    pub(super) fn is_saved(&self) -> bool {
        !self.is_guess && !self.is_changed
    }

    /// Writes what has changed, or else makes sure that a guess was right.
    pub(super) async fn save(&mut self) -> Result<(), Error> {
        if self.is_changed {
            return self.write(BTreeMap::new()).await;
        }
        if self.is_guess {
            let Seen { head, front } = self.seen.clone();
            self.refresh().await?;
            if head != self.seen.head || !self.seen.front.iter().take(front.len()).eq(&front) {
                let (table, key) = (self.table().name.to_string(), head_key(self.name.id));
                return Err(Error::RowChanged { table, key });
            }
        }
        Ok(())
    }

    /// Initializes a tenant's new queue with that tenant's runs that hold a slot of the shared queue, or are about to
    /// get one of its first `places` slots. This writes nothing.
    pub(super) async fn inherit(&mut self, places: usize) -> Result<(), Error> {
        let is_new = self.seen.head.is_none() && self.shared.is_none();
        let Some((tenant, id)) = self.name.within.clone().filter(|_| is_new) else {
            return Ok(());
        };
        let shared = Self::read(self.services, &LineName::shared(id)).await?;
        let mut runs = shared.head.holders.clone();
        if places > runs.len() {
            let next = shared.entries(places - runs.len()).await?;
            runs.extend(next.iter().map(|entry| entry.run));
        }
        for (position, run) in runs.into_iter().enumerate() {
            if state_of(self.services, run).await? == RoundState::Open {
                let owner = self.services.tenants.of_stored(run.0).await?;
                let is_own = owner.as_ref() == Some(&tenant);
                self.head.holders.extend(is_own.then_some(run));
            } else if position >= shared.head.holders.len() {
                // That run may still be created. It must not wait in the tenant's queue for a run that waits for it in
                // the shared one.
                break;
            }
        }
        self.shared = Some(SharedHead {
            id,
            // Keep the shared queue locked only if it exists, so that tenants do not wait for each other over an unused
            // one.
            _turn: shared.seen.head.is_some().then_some(shared.turn),
            stored: shared.seen.head,
        });
        Ok(())
    }

    /// The number of runs that hold a place or wait.
    pub(super) fn len(&self) -> usize {
        self.head.holders.len() + self.head.waiting
    }

    pub(super) async fn contains(&self, run: RunRound) -> Result<bool, Error> {
        Ok(self.head.holders.contains(&run) || self.entry_of(run).await?.is_some())
    }

    /// The holders, and then the runs that wait.
    pub(super) async fn runs(&self) -> Result<Vec<RunRound>, Error> {
        let entries = self.entries(self.head.waiting).await?;
        let waiting = entries.iter().map(|entry| entry.run);
        Ok(self.head.holders.iter().copied().chain(waiting).collect())
    }

    /// The first entries.
    async fn entries(&self, limit: usize) -> Result<Vec<LineEntry>, Error> {
        if self.head.waiting == 0 {
            return Ok(Vec::new());
        }
        self.entry_rows(limit).await?.values().map(parse).collect()
    }

    async fn entry_rows(&self, limit: usize) -> Result<BTreeMap<String, Json>, Error> {
        let query = RowQuery {
            prefix: format!("{ENTRIES}{}/", self.name.id),
            limit,
            ..RowQuery::shared(self.table().name)
        };
        let rows = self.services.store.rows(query).await?;
        Ok(rows.into_iter().map(|row| (row.key, row.value)).collect())
    }

    /// Adds a run at the end, or renews its entry.
    pub(super) async fn join(&mut self, run: RunRound) -> Result<(), Error> {
        self.inherit(0).await?;
        if self.head.holders.contains(&run) {
            return Ok(());
        }
        let entry = LineEntry {
            run,
            since: self.services.clock.now(),
            epoch: self.epoch(run),
        };
        let (entry, ticket) = (Some(row(&entry)), self.head.revision);
        if let Some(key) = self.entry_of(run).await? {
            return self.write([(key, entry)].into()).await;
        }
        self.head.waiting += 1;
        let rows = [
            (self.entry_key(ticket), entry),
            (self.ticket_key(run), Some(row(&ticket))),
        ];
        self.write(rows.into()).await
    }

    /// Makes a waiting run a holder.
    pub(super) async fn grant(&mut self, run: RunRound) -> Result<(), Error> {
        let rows = self.without_entry(run).await?;
        self.head.holders.push(run);
        self.write(rows).await
    }

    /// Removes a run that is not active, if it is in the queue. A holder is removed only by the next write, which may
    /// also give its slot to another run.
    pub(super) async fn remove(&mut self, run: RunRound) -> Result<(), Error> {
        if self.head.holders.contains(&run) {
            self.head.holders.retain(|holder| *holder != run);
            self.is_changed = true;
            return Ok(());
        }
        let rows = self.without_entry(run).await?;
        if !rows.is_empty() {
            self.write(rows).await?;
        }
        Ok(())
    }

    /// Removes the holders that have ended, in case their own nodes have not.
    pub(super) async fn remove_ended(&mut self) -> Result<(), Error> {
        for holder in self.head.holders.clone() {
            if state_of(self.services, holder).await? != RoundState::Open {
                self.remove(holder).await?;
            }
        }
        self.save().await
    }

    /// The first entry, whatever has become of its run.
    pub(super) async fn front(&mut self) -> Result<Option<LineEntry>, Error> {
        if self.head.waiting == 0 {
            return Ok(None);
        }
        if self.seen.front.is_empty() {
            self.seen.front = self.entry_rows(limits::LINE_FRONT).await?;
        }
        self.seen.front.values().next().map(parse).transpose()
    }

    /// The first waiting run. Earlier entries, whose runs have ended or were never created, are removed.
    pub(super) async fn first(&mut self) -> Result<Option<RunRound>, Error> {
        while let Some(entry) = self.front().await? {
            let may_come = self.services.clock.now().since(entry.since) < limits::LINE_ENTRY_WAIT
                && self
                    .epoch(entry.run)
                    .is_none_or(|epoch| Some(epoch) == entry.epoch);
            match state_of(self.services, entry.run).await? {
                RoundState::Open => return Ok(Some(entry.run)),
                RoundState::Missing if may_come => return Ok(Some(entry.run)),
                RoundState::Missing | RoundState::Ended => self.remove(entry.run).await?,
            }
        }
        Ok(None)
    }

    async fn without_entry(
        &mut self,
        run: RunRound,
    ) -> Result<BTreeMap<String, Option<Json>>, Error> {
        let Some(key) = self.entry_of(run).await? else {
            return Ok(BTreeMap::new());
        };
        self.head.waiting -= 1;
        Ok([(key, None), (self.ticket_key(run), None)].into())
    }

    /// The key of a run's entry.
    async fn entry_of(&self, run: RunRound) -> Result<Option<String>, Error> {
        if self.head.waiting == 0 {
            return Ok(None);
        }
        for (key, entry) in &self.seen.front {
            if parse::<LineEntry>(entry)?.run == run {
                return Ok(Some(key.clone()));
            }
        }
        // The cached entries may be older than the head. If the cache was full, it may lack entries however few are
        // left.
        let has_seen_all = (self.head.waiting..limits::LINE_FRONT).contains(&self.seen.front.len());
        if has_seen_all {
            return Ok(None);
        }
        let (table, key) = (self.table(), self.ticket_key(run));
        let stored = self.services.store.row(&table, &key).await?;
        let ticket = stored.as_ref().map(parse).transpose()?;
        Ok(ticket.map(|ticket| self.entry_key(ticket)))
    }

    async fn write(&mut self, mut rows: BTreeMap<String, Option<Json>>) -> Result<(), Error> {
        self.head.revision = self.services.clock.now().0.max(self.head.revision + 1);
        let (key, head) = (
            head_key(self.name.id),
            (self.len() > 0).then(|| row(&self.head)),
        );
        rows.insert(key.clone(), head.clone());
        let mut expected = BTreeMap::from([(key, std::mem::replace(&mut self.seen.head, head))]);
        // The entries were not read at the same moment as the head.
        let front = &mut self.seen.front;
        expected.extend(
            front
                .iter()
                .map(|(key, it)| (key.clone(), Some(it.clone()))),
        );
        for (key, entry) in rows.iter().filter(|(key, _)| key.starts_with(ENTRIES)) {
            let is_next = front.len() + 1 == self.head.waiting && front.len() < limits::LINE_FRONT;
            if front.remove(key).is_some() || is_next {
                front.extend(entry.clone().map(|entry| (key.clone(), entry)));
            }
        }
        let shared = self.shared.take();
        expected.extend(shared.iter().map(|it| (head_key(it.id), it.stored.clone())));
        let write = RowWrite {
            expected,
            fence: self.fence.take(),
            ..RowWrite::new(self.table(), rows)
        };
        commit(self.services.store.as_ref(), Write::Rows(write)).await?;
        (self.is_guess, self.is_changed) = (false, false);
        self.services.queues.remember(self.name.id, &self.seen);
        Ok(())
    }

    fn epoch(&self, (run, _): RunRound) -> Option<u64> {
        self.services
            .terms
            .get(run.shard())
            .map(|term| term.epoch().0)
    }

    fn table(&self) -> Table {
        table(self.name.table)
    }

    fn entry_key(&self, ticket: i64) -> String {
        format!("{ENTRIES}{}/{ticket:020}", self.name.id)
    }

    fn ticket_key(&self, (run, round): RunRound) -> String {
        format!("ticket/{}/{run}/{round}", self.name.id)
    }
}

/// All queues, for removing runs from them. The returned names do not tell which queues belong to tenants.
pub(super) async fn all(services: &Services) -> Result<Vec<LineName>, Error> {
    let mut lines = Vec::new();
    for number in 0..TABLES {
        let query = RowQuery {
            prefix: HEADS.to_owned(),
            ..RowQuery::shared(table(number).name)
        };
        let heads = services.store.rows(query).await?;
        lines.extend(heads.iter().filter_map(|head| {
            Some(LineName {
                id: head.key.strip_prefix(HEADS)?.parse().ok()?,
                table: number,
                within: None,
            })
        }));
    }
    Ok(lines)
}

fn table(number: u16) -> Table {
    Table::shared(format!("{LINES}{number}"))
}

fn head_of(seen: &Seen) -> Result<Head, Error> {
    seen.head
        .as_ref()
        .map_or_else(|| Ok(Head::default()), parse)
}

fn head_key(line: RunId) -> String {
    format!("{HEADS}{line}")
}

pub(super) fn row(value: &impl Serialize) -> Json {
    Json::from_value(&json!(value))
}

pub(super) fn parse<T: DeserializeOwned>(row: &Json) -> Result<T, Error> {
    serde_json::from_str(row.as_str())
        .map_err(|error| Error::Fatal(format!("invalid row of a concurrency key: {error}").into()))
}

#[cfg(test)]
mod tests;
