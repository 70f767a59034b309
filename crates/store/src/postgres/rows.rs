//! Turns writes to key-value tables into PostgreSQL statements, and decodes their outcomes. A write may carry a *fence*
//! (a shard and its ownership epoch) and a *receipt* (an idempotency key and the result to save under it). The *large
//! table*, which holds the rows of threads, has a database function of its own.
//!
//! Checks that must be exact across nodes (shard ownership, expected values, idempotency keys and the limits of a
//! table) are made by the database function `row_writes` or `large_writes`. Checks that need only the write itself are
//! made here.

use crane_core::{Epoch, ShardId, limits};
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::problem::Problem;
use super::types::{Uuid, big, to_text, unsigned};
use super::{large, shards, sql};
use crate::rows::{check_size, needs_upgrade};
use crate::{Error, RowWrite};

/// The shard number stored for a table that all nodes share.
const SHARED: i16 = -1;

/// The index of a write among those that are committed together, and its result.
pub(crate) type Outcome = (usize, Result<(), Error>);

/// The row writes of one group commit, divided into statements.
pub(crate) struct Calls<'a> {
    /// Writes that are invalid in themselves, so any earlier attempt at them was refused too.
    pub(crate) refused: Vec<Outcome>,
    /// The statements that carry the valid writes.
    pub(crate) statements: Vec<Call<'a>>,
}

impl<'a> Calls<'a> {
    /// The statements for these writes.
    pub(crate) fn of(mut writes: Vec<(usize, &'a RowWrite)>) -> Self {
        let mut calls = Self {
            refused: Vec::new(),
            statements: Vec::new(),
        };
        // By table, so that two nodes lock tables in the same order; writes to a table stay in order.
        writes.sort_by(|(_, a), (_, b)| a.table.cmp(&b.table));
        let mut call = Call::default();
        for (job, write) in writes {
            if let Err(refusal) = write.valid_fence().and_then(|_| check_size(write)) {
                calls.refused.push((job, Err(refusal)));
                continue;
            }
            let names = call.names.len() + call.checks.len();
            let is_full =
                names + write.rows.len() + write.expected.len() > limits::STATEMENT_TABLE_ROWS;
            if !call.jobs.is_empty() && (is_full || call.is_large != write.table.is_large()) {
                calls.statements.push(std::mem::take(&mut call));
            }
            call.push(job, write);
        }
        if !call.jobs.is_empty() {
            calls.statements.push(call);
        }
        calls
    }
}

/// The array parameters of one call of `row_writes` or `large_writes`.
#[derive(Default)]
pub(crate) struct Call<'a> {
    jobs: Vec<(usize, &'a RowWrite)>,
    fences: Vec<Option<i16>>,
    epochs: Vec<Option<i64>>,
    tables: Vec<String>,
    shards: Vec<i16>,
    keys: Vec<Option<String>>,
    runs: Vec<Option<Uuid>>,
    results: Vec<Option<String>>,
    ends: Vec<i32>,
    names: Vec<String>,
    values: Vec<Option<String>>,
    check_ends: Vec<i32>,
    checks: Vec<String>,
    expected: Vec<Option<String>>,
    /// Whether the writes are those of the large table, and which of its rows they lock.
    is_large: bool,
    locks: Vec<String>,
}

/// The limits of a table, as the function takes them.
const LIMITS: [i64; 3] = [
    limits::TABLE_ROWS as i64,
    limits::TABLE_BYTES as i64,
    limits::LOOSE_RECEIPTS as i64,
];

impl<'a> Call<'a> {
    fn push(&mut self, job: usize, write: &'a RowWrite) {
        self.jobs.push((job, write));
        let fence = write.fence;
        self.fences
            .push(fence.map(|fence| shards::number(fence.shard)));
        self.epochs.push(fence.map(|fence| big(fence.epoch.0)));
        self.tables.push(to_text(&write.table.name).into_owned());
        self.shards.push(number(write.table.shard));
        let receipt = write.receipt.as_ref();
        let text = |text: &str| to_text(text).into_owned();
        self.keys.push(receipt.map(|receipt| text(&receipt.key)));
        self.runs
            .push(receipt.and_then(|receipt| receipt.run).map(Uuid));
        self.results
            .push(receipt.map(|receipt| text(receipt.result.as_str())));
        for (name, value) in &write.rows {
            self.names.push(text(name));
            self.values
                .push(value.as_ref().map(|value| text(value.as_str())));
        }
        for (name, value) in &write.expected {
            self.checks.push(text(name));
            self.expected
                .push(value.as_ref().map(|value| text(value.as_str())));
        }
        self.is_large = write.table.is_large();
        if self.is_large {
            let locked = match write.expected.is_empty() {
                true => &write.rows,
                false => &write.expected,
            };
            self.locks.extend(locked.keys().map(|key| text(key)));
        }
        let end = |names: &[String]| i32::try_from(names.len()).unwrap_or(i32::MAX);
        self.ends.push(end(&self.names));
        self.check_ends.push(end(&self.checks));
    }

    /// The statement and its parameters; `me` is the node's incarnation.
    pub(crate) fn statement<'p>(
        &'p self,
        me: &'p i64,
    ) -> (&'static str, Vec<&'p (dyn ToSql + Sync)>) {
        if self.is_large {
            let params: Vec<&(dyn ToSql + Sync)> = vec![
                me,
                &self.fences,
                &self.epochs,
                &self.ends,
                &self.names,
                &self.values,
                &self.check_ends,
                &self.checks,
                &self.expected,
                &self.locks,
            ];
            return (large::WRITES, params);
        }
        let params: Vec<&(dyn ToSql + Sync)> = vec![
            me,
            &self.fences,
            &self.epochs,
            &self.tables,
            &self.shards,
            &self.keys,
            &self.runs,
            &self.results,
            &self.ends,
            &self.names,
            &self.values,
            &self.check_ends,
            &self.checks,
            &self.expected,
            &LIMITS[0],
            &LIMITS[1],
            &LIMITS[2],
        ];
        (sql::ROW_WRITES, params)
    }

    /// Whether one of the writes needs an owner of a shard.
    pub(crate) fn is_fenced(&self) -> bool {
        self.epochs.iter().any(Option::is_some)
    }

    /// Decodes the statement's result into an outcome for each write.
    pub(crate) fn outcomes(&self, rows: &[Row]) -> Result<Vec<Outcome>, Problem> {
        let mut outcomes = Vec::with_capacity(self.jobs.len());
        for ((job, write), row) in self.jobs.iter().zip(rows) {
            let size = unsigned(row.try_get(1)?);
            let outcome = match row.try_get::<_, i16>(0)? {
                2 => past(write, "the number of rows", size, limits::TABLE_ROWS),
                3 => past(write, "all rows", size, limits::TABLE_BYTES),
                4 => Err(fenced(write, Some(Epoch(size)))),
                5 => Err(changed(write, size)),
                6 => Err(needs_upgrade()),
                _ => Ok(()),
            };
            outcomes.push((*job, outcome));
        }
        Ok(outcomes)
    }

    /// The outcomes in which every write of this call fails with `error`.
    pub(crate) fn all(&self, error: &Error) -> Vec<Outcome> {
        let each = |(job, _): &(usize, &RowWrite)| (*job, Err(error.clone()));
        self.jobs.iter().map(each).collect()
    }
}

/// The shard of a table as a number.
pub(crate) fn number(shard: Option<ShardId>) -> i16 {
    shard.map_or(SHARED, shards::number)
}

/// The error of a write whose fence does not hold.
pub(crate) fn fenced(write: &RowWrite, current: Option<Epoch>) -> Error {
    let shard = write.fence.map(|fence| fence.shard);
    Error::Fenced {
        shard: shard.or(write.table.shard).unwrap_or_default(),
        current,
    }
}

fn past(write: &RowWrite, what: &str, size: u64, limit: usize) -> Result<(), Error> {
    Err(Error::Limit {
        what: format!("{what} of table {}", write.table.name),
        size: usize::try_from(size).unwrap_or(usize::MAX),
        limit,
    })
}

/// The error for an expected row that has another value. `place` is its position among the expected rows, from 1.
fn changed(write: &RowWrite, place: u64) -> Error {
    let place = usize::try_from(place).unwrap_or(usize::MAX);
    let key = write.expected.keys().nth(place.saturating_sub(1));
    Error::RowChanged {
        table: write.table.name.to_string(),
        key: key.cloned().unwrap_or_default(),
    }
}
