//! The line of a concurrency key, in rows that all nodes share.
//!
//! ```text
//!   head/LINE               revision, holders, number of entries; deleted when the line is empty
//!   entry/LINE/TICKET       a run that waits; the ticket is the revision at which it joined
//!   ticket/LINE/RUN/ROUND   the ticket of a run
//! ```
//!
//! Every change is one write, and fails with [`Error::RowChanged`] unless the head is as it was read.

use std::collections::BTreeMap;

use crane_core::{Json, RunId, Timestamp, limits};
use crane_store::tables::LINES;
use crane_store::{Error, RowQuery, RowWrite, Table, Write, commit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::OwnedMutexGuard;

use super::local::RunRound;
use super::scope::{LineName, TABLES};
use crate::triggers::services::Services;

const HEADS: &str = "head/";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    /// Grows with every change. It follows the clock, so it also grows when the line is deleted and made again.
    revision: i64,
    /// The runs that have a place, oldest first.
    pub(super) holders: Vec<RunRound>,
    /// The number of entries.
    pub(super) waiting: usize,
}

/// A run that waits, or is about to be created or opened again.
#[derive(Debug, Serialize, Deserialize)]
struct LineEntry {
    run: RunRound,
    since: Timestamp,
    /// The epoch of the run's shard at that time.
    epoch: Option<u64>,
}

/// How far a round of a run is, by its durable events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::triggers) enum RoundState {
    /// It has not begun, or the run was removed.
    Missing,
    Open,
    Ended,
}

pub(in crate::triggers) async fn state_of(
    services: &Services,
    (run, round): RunRound,
) -> Result<RoundState, Error> {
    Ok(
        match services
            .store
            .summary(run)
            .await?
            .filter(|summary| summary.round >= round)
        {
            None => RoundState::Missing,
            Some(summary) if summary.round == round && !summary.status.is_ended() => {
                RoundState::Open
            }
            Some(_) => RoundState::Ended,
        },
    )
}

/// The head of the shared line, as a line of a tenant that does not exist yet has read it.
struct SharedHead {
    id: RunId,
    stored: Option<Json>,
    _turn: Option<OwnedMutexGuard<()>>,
}

/// A line as it was read. After an error it has to be read again.
pub(super) struct Line<'a> {
    services: &'a Services,
    name: LineName,
    stored: Option<Json>,
    pub(super) head: Head,
    /// The next write fails if this has changed.
    shared: Option<SharedHead>,
    turn: OwnedMutexGuard<()>,
}

impl<'a> Line<'a> {
    pub(super) async fn read(services: &'a Services, name: &LineName) -> Result<Self, Error> {
        let turn = services.queues.turn(name.id).await;
        let stored = services
            .store
            .row(&table(name.table), &head_key(name.id))
            .await?;
        let head = stored.as_ref().map(parse).transpose()?.unwrap_or_default();
        Ok(Self {
            services,
            name: name.clone(),
            stored,
            head,
            shared: None,
            turn,
        })
    }

    /// Lets a new line of a tenant begin with that tenant's runs that hold the shared line, or are about to get one of
    /// its first `places`. It stores nothing.
    pub(super) async fn inherit(&mut self, places: usize) -> Result<(), Error> {
        let is_new = self.stored.is_none() && self.shared.is_none();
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
                // It may still come, and must not wait here for a run that waits for it there.
                break;
            }
        }
        self.shared = Some(SharedHead {
            id,
            // Tenants need not take turns for a line that nobody uses.
            _turn: shared.stored.is_some().then_some(shared.turn),
            stored: shared.stored,
        });
        Ok(())
    }

    /// The number of runs that hold a place or wait.
    pub(super) fn len(&self) -> usize {
        self.head.holders.len() + self.head.waiting
    }

    pub(super) async fn contains(&self, run: RunRound) -> Result<bool, Error> {
        Ok(self.head.holders.contains(&run) || self.ticket(run).await?.is_some())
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
        let query = RowQuery {
            prefix: format!("entry/{}/", self.name.id),
            limit,
            ..RowQuery::shared(self.table().name)
        };
        self.services
            .store
            .rows(query)
            .await?
            .iter()
            .map(|row| parse(&row.value))
            .collect()
    }

    /// Adds a run at the end, or renews its entry.
    pub(super) async fn join(&mut self, run: RunRound) -> Result<(), Error> {
        self.inherit(0).await?;
        if self.head.holders.contains(&run) {
            return Ok(());
        }
        let known = self.ticket(run).await?;
        self.head.waiting += usize::from(known.is_none());
        let ticket = known.unwrap_or(self.head.revision);
        let entry = LineEntry {
            run,
            since: self.services.clock.now(),
            epoch: self.epoch(run),
        };
        self.write(
            [
                (self.entry_key(ticket), Some(row(&entry))),
                (self.ticket_key(run), Some(row(&ticket))),
            ]
            .into(),
        )
        .await
    }

    /// Makes a waiting run a holder.
    pub(super) async fn grant(&mut self, run: RunRound) -> Result<(), Error> {
        let rows = self.without_entry(run).await?;
        self.head.holders.push(run);
        self.write(rows).await
    }

    /// Removes a run that is not active.
    pub(super) async fn remove(&mut self, run: RunRound) -> Result<(), Error> {
        let rows = self.without_entry(run).await?;
        self.head.holders.retain(|holder| *holder != run);
        self.write(rows).await
    }

    /// Removes the holders that have ended, in case their own nodes have not.
    pub(super) async fn remove_ended(&mut self) -> Result<(), Error> {
        for holder in self.head.holders.clone() {
            if state_of(self.services, holder).await? != RoundState::Open {
                self.remove(holder).await?;
            }
        }
        Ok(())
    }

    /// The first run that waits. Entries before it, whose runs have ended or never came, are removed.
    pub(super) async fn first(&mut self) -> Result<Option<RunRound>, Error> {
        while let Some(entry) = self.entries(1).await?.pop() {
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
        let Some(ticket) = self.ticket(run).await? else {
            return Ok(BTreeMap::new());
        };
        self.head.waiting -= 1;
        Ok([(self.entry_key(ticket), None), (self.ticket_key(run), None)].into())
    }

    async fn ticket(&self, run: RunRound) -> Result<Option<i64>, Error> {
        if self.head.waiting == 0 {
            return Ok(None);
        }
        let stored = self
            .services
            .store
            .row(&self.table(), &self.ticket_key(run))
            .await?;
        stored.as_ref().map(parse).transpose()
    }

    async fn write(&mut self, mut rows: BTreeMap<String, Option<Json>>) -> Result<(), Error> {
        self.head.revision = self.services.clock.now().0.max(self.head.revision + 1);
        let (key, head) = (
            head_key(self.name.id),
            (self.len() > 0).then(|| row(&self.head)),
        );
        rows.insert(key.clone(), head.clone());
        let mut expected = BTreeMap::from([(key, std::mem::replace(&mut self.stored, head))]);
        let shared = self.shared.take();
        expected.extend(shared.iter().map(|it| (head_key(it.id), it.stored.clone())));
        let write = RowWrite {
            expected,
            ..RowWrite::new(self.table(), rows)
        };
        commit(self.services.store.as_ref(), Write::Rows(write)).await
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
        format!("entry/{}/{ticket:020}", self.name.id)
    }

    fn ticket_key(&self, (run, round): RunRound) -> String {
        format!("ticket/{}/{run}/{round}", self.name.id)
    }
}

/// All lines, for removing runs from them. The names do not say which are those of tenants.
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
