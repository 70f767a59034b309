//! A writer task of the PostgreSQL store. It takes all queued writes as a *group*, sends their appends as one
//! statement, and determines the outcome of each write.
//!
//! ```text
//!   queue ──> group ──> append ──> inserted, or there already ─────────────> Ok
//!               ^          │ ├───> not owned ──────────────────────────────> Fenced
//!               │ again    │ ├───> other bytes, or another last event ─────> Conflict
//!               └──────────┘ └───> neither: several batches in one row are sent one by one;
//!                no answer         a repeat is compared with what is stored
//! ```
//!
//! An answer that is lost changes nothing: the same statement is sent again and returns what is there.
//! A shard has one writer at a time ([`super::lanes`]), so the writes of a run keep their order.

mod tables;
mod uploads;

use std::collections::VecDeque;
use std::sync::Arc;

use crane_core::{Seq, limits};

use super::batch::{Columns, Group, Row, Verdict};
use super::commits::Commit;
use super::connect::{Conn, Params, Purpose, within};
use super::lanes::Lanes;
use super::problem::Problem;
use super::queue::{Job, Queue, Task};
use super::shared::{Delays, Shared};
use super::types::{Uuid, big, unsigned};
use super::{batch, lock, rows, sql};
use crate::metrics::{self, Trouble};
use crate::{Append, Error, Write, codec, files};

/// Why a statement is not sent again.
pub(crate) enum Stop {
    /// The node's lease expired while the database was unreachable.
    LeaseOver,
    /// The database will never carry it out.
    Refused(Problem),
}

/// The writer of some of the shards, with its own connection.
pub(crate) struct Writer {
    shared: Arc<Shared>,
    queue: Arc<Queue>,
    conn: Option<Conn>,
    /// The commit number of the last statement that was sent, for detecting lost commits.
    commit: Commit,
    /// Uploads of large payloads in progress. They take turns with each other, and with all other writes.
    uploads: VecDeque<uploads::Upload>,
}

impl Writer {
    /// Works for `queue`; connects when there is something to write.
    pub(crate) fn new(shared: Arc<Shared>, queue: Arc<Queue>) -> Self {
        Self {
            shared,
            queue,
            conn: None,
            commit: Commit::default(),
            uploads: VecDeque::new(),
        }
    }

    /// Sends writes until the queue is closed and empty. It tells `lanes`, which spreads writes over the writers, when
    /// the writer with this `number` is busy.
    pub(crate) async fn run(mut self, lanes: Arc<Lanes>, number: usize) {
        let mut jobs = Vec::new();
        while !jobs.is_empty() || !self.uploads.is_empty() || self.queue.take(&mut jobs).await {
            let mut queued: VecDeque<Job> =
                jobs.drain(..).filter_map(|job| self.admit(job)).collect();
            while !queued.is_empty() {
                let mut group = Group::fill(&mut queued);
                let begun = self.shared.now();
                lanes.begin(number, crane_system::boot_time());
                self.carry_out(&mut group).await;
                lanes.end(number, crane_system::boot_time());
                let took = self.shared.now().since(begun);
                let metrics = &self.shared.metrics;
                metrics.append_seconds.record(took);
                metrics.batch_records.record(group.len() as f64);
                self.report(&group);
                crate::wake_together(|| group.tell());
            }
            if let Some(upload) = self.uploads.pop_front() {
                jobs = self.continue_upload(upload).await;
                self.queue.take_queued(&mut jobs);
            }
        }
    }

    async fn carry_out(&mut self, group: &mut Group) {
        if let Err(error) = self.shared.still_open() {
            group.settle_rest(|_| error.clone());
            return;
        }
        // A run's references to files must be durable no later than its events, so they go first.
        if let Err(stop) = self.rows(group, files::is_naming).await {
            self.give_up(group, stop);
            return;
        }
        if let Err(stop) = self.appends(group).await {
            self.give_up(group, stop);
            return;
        }
        if let Err(stop) = self.rows(group, |write| !files::is_naming(write)).await {
            self.give_up(group, stop);
            return;
        }
        if let Err(stop) = self.probe(group).await {
            self.give_up(group, stop);
        }
    }

    /// Updates the metrics, and queues follow-up work for the maintenance task (the *historian*).
    fn report(&self, group: &Group) {
        let (mut bytes, mut payload_bytes) = (0, 0);
        for (job, outcome) in group.outcomes.iter().enumerate() {
            match (group.append(job), outcome) {
                (Some(append), Some(Ok(()))) => {
                    bytes += append.events.bytes.len();
                    payload_bytes += append.payload_bytes() as u64;
                    self.shared.jobs.written(append);
                }
                (_, Some(Err(Error::Fenced { .. }))) => {
                    self.shared.metrics.fenced_writes.increment(1);
                }
                _ => {}
            }
        }
        self.shared.metrics.journal_bytes.increment(bytes as u64);
        self.shared.metrics.payload_bytes.increment(payload_bytes);
    }

    fn give_up(&self, group: &mut Group, stop: Stop) {
        match stop {
            Stop::LeaseOver => {
                let lost = self.shared.lease.none();
                group.settle_rest(|task| match task {
                    Task::Write(Write::Append(append)) => fenced(append, None),
                    Task::Write(Write::Rows(write)) if write.fence.is_some() => {
                        rows::fenced(write, None)
                    }
                    Task::Write(Write::Rows(_)) | Task::Probe => lost.clone(),
                });
            }
            Stop::Refused(problem) => {
                metrics::error(Trouble::Append);
                let detail = problem.detail();
                // The fault is not in the values but, for example, in the schema or the permissions, so no write can
                // succeed any more.
                self.shared
                    .fail(&format!("the database refuses to write: {detail}"));
                let error = self.shared.stopped();
                group.settle_rest(|_| error.clone());
            }
        }
    }

    async fn appends(&mut self, group: &mut Group) -> Result<(), Stop> {
        self.append_briefly(group).await?;
        if group.outcomes.iter().all(Option::is_some) {
            return Ok(());
        }
        let (mut rows, odd) = group.rows();
        rows.retain(|row| row.members.iter().any(|job| group.outcomes[*job].is_none()));
        let mut settled = Vec::new();
        let mut again = Vec::new();
        if !rows.is_empty() {
            match self.append(&rows).await {
                Ok(verdicts) => {
                    for (row, verdict) in rows.iter().zip(verdicts) {
                        let done = verdict.inserted || verdict.same;
                        if verdict.owned && done {
                            settled.extend(row.members.iter().copied());
                        } else {
                            again.push(row.members.clone());
                        }
                    }
                }
                Err(Stop::Refused(problem)) if problem.is_of_values() => {
                    again.extend(rows.iter().map(|row| row.members.clone()));
                }
                Err(stop) => return Err(stop),
            }
        }
        drop(rows);
        for job in settled {
            group.settle(job, Ok(()));
        }
        for job in again.into_iter().flatten().chain(odd) {
            let Some(append) = group.append(job) else {
                continue;
            };
            let outcome = self.alone(append).await?;
            group.settle(job, outcome);
        }
        Ok(())
    }

    /// Tries the cheaper form of the append statement, and completes the batches that it inserts, which are nearly all.
    async fn append_briefly(&mut self, group: &mut Group) -> Result<(), Stop> {
        let has_payloads = |job| {
            group
                .append(job)
                .is_some_and(|one| !one.payloads.is_empty())
        };
        if (0..group.len()).any(has_payloads) {
            return Ok(());
        }
        let (rows, _) = group.rows();
        if rows.is_empty() {
            return Ok(());
        }
        let (statement, columns) = (
            append_statement(self.shared.fenced).brief,
            Columns::of(&rows),
        );
        let answer = self.send(statement, &columns, &[], inserted_runs).await;
        drop(columns);
        let inserted = match answer {
            Ok(mut answer) => answer.pop().unwrap_or_default(),
            Err(Stop::Refused(problem)) if problem.is_of_values() => return Ok(()),
            Err(stop) => return Err(stop),
        };
        let are_all = inserted.len() == rows.len();
        let settled: Vec<usize> = rows
            .into_iter()
            .filter(|row| are_all || inserted.iter().any(|run| run.0 == row.run))
            .flat_map(|row| row.members)
            .collect();
        for job in settled {
            group.settle(job, Ok(()));
        }
        Ok(())
    }

    /// Writes one batch alone and finds out its outcome.
    async fn alone(&mut self, append: &Append) -> Result<Result<(), Error>, Stop> {
        let conflict = |stored| {
            Ok(Err(Error::Conflict {
                run: append.run,
                stored,
                expected: append.expected,
            }))
        };
        if append.fence.shard != append.run.shard() {
            return Ok(Err(fenced(append, None)));
        }
        if !batch::is_sane(append) {
            return conflict(self.head(append).await?);
        }
        let row = [Row::of(append, 0)];
        for _ in 0..limits::UNCLEAR_TRIES {
            let verdict = match self.append(&row).await {
                Ok(verdicts) => verdicts.into_iter().next(),
                Err(Stop::Refused(problem)) if problem.is_of_values() => {
                    metrics::error(Trouble::Append);
                    return Ok(Err(problem.into_error("the database refuses these events")));
                }
                Err(stop) => return Err(stop),
            };
            let Some(verdict) = verdict else { continue };
            if !verdict.owned {
                return Ok(Err(fenced(append, verdict.current)));
            }
            if verdict.inserted || verdict.same {
                return Ok(Ok(()));
            }
            if verdict.stored == append.expected {
                if append.expected == Seq(0) && self.is_erased(append).await? {
                    return Ok(Err(Error::Erased(append.run)));
                }
                tokio::time::sleep(limits::LAZY_DELAY).await;
                continue;
            }
            if append.summary.seq > verdict.stored {
                return conflict(verdict.stored);
            }
            return match self.holds(append).await? {
                Ok(true) => Ok(Ok(())),
                Ok(false) => conflict(verdict.stored),
                Err(error) => Ok(Err(error)),
            };
        }
        conflict(self.head(append).await?)
    }

    /// Sends rows with their payloads, and finds out what has become of each.
    async fn append(&mut self, rows: &[Row<'_>]) -> Result<Vec<Verdict>, Stop> {
        let mut columns = Columns::of(rows);
        self.cut(&mut columns.payloads).await;
        let statement = append_statement(self.shared.fenced).full;
        let payloads = columns.payloads.params();
        self.send(statement, &columns, &payloads, Verdict::read)
            .await
    }

    /// Sends one form of the append statement, and retries until the database answers.
    async fn send<T: Send>(
        &mut self,
        statement: &'static str,
        columns: &Columns<'_>,
        payloads: Params<'_>,
        read: fn(&tokio_postgres::Row) -> Result<T, tokio_postgres::Error>,
    ) -> Result<Vec<T>, Stop> {
        let mut delays = Delays::new(self.shared.lease.ttl());
        loop {
            let me = match self.shared.incarnation() {
                Some(me) => me,
                // With fencing switched off, as in the tests' negative control, continue without a lease.
                None if !self.shared.fenced => 0,
                None => return Err(Stop::LeaseOver),
            };
            let usages = &columns.usages;
            let params: Params<'_> = &[
                &columns.shards,
                &columns.epochs,
                &columns.runs,
                &columns.afters,
                &columns.seqs,
                &columns.events,
                &columns.statuses,
                &columns.rounds,
                &columns.created,
                &columns.completed,
                &columns.wakes,
                &columns.labels,
                &me,
                &columns.wait_kinds,
                &columns.waits,
                &columns.certain,
                &usages.tokens,
                &usages.input_tokens,
                &usages.output_tokens,
                &usages.cost,
                &usages.plan,
                &usages.model,
                &usages.models,
                &columns.code_versions,
            ];
            let answer = self.write(statement, &[params, payloads].concat()).await;
            let answer =
                answer.and_then(|rows| Ok(rows.iter().map(read).collect::<Result<Vec<_>, _>>()?));
            if let Some(rows) = self.endure(answer, &mut delays).await? {
                return Ok(rows);
            }
        }
    }

    /// Makes an empty commit, if the group contains a health probe.
    async fn probe(&mut self, group: &mut Group) -> Result<(), Stop> {
        let probes = group.probes();
        if probes.is_empty() {
            return Ok(());
        }
        let mut delays = Delays::new(self.shared.lease.ttl());
        loop {
            let answer = self.query(sql::PROBE, &[]).await;
            if self.endure(answer, &mut delays).await?.is_some() {
                break;
            }
        }
        for job in probes {
            group.settle(job, Ok(()));
        }
        Ok(())
    }

    /// Whether the run has a tombstone, because it was erased.
    async fn is_erased(&mut self, append: &Append) -> Result<bool, Stop> {
        let mut delays = Delays::new(self.shared.lease.ttl());
        loop {
            let answer = self.query(super::erasure::MARK, &[&Uuid(append.run)]).await;
            if let Some(rows) = self.endure(answer, &mut delays).await? {
                return Ok(!rows.is_empty());
            }
        }
    }

    /// The run's last stored event.
    async fn head(&mut self, append: &Append) -> Result<Seq, Stop> {
        let mut delays = Delays::new(self.shared.lease.ttl());
        loop {
            let answer = self.query(sql::HEAD, &[&Uuid(append.run)]).await;
            let answer = answer.and_then(|rows| match rows.first() {
                Some(row) => Ok(Seq(unsigned(row.try_get(0)?))),
                None => Ok(Seq(0)),
            });
            if let Some(seq) = self.endure(answer, &mut delays).await? {
                return Ok(seq);
            }
        }
    }

    /// Whether the events of `append` are stored, byte by byte.
    async fn holds(&mut self, append: &Append) -> Result<Result<bool, Error>, Stop> {
        let mut delays = Delays::new(self.shared.lease.ttl());
        let (after, seq) = (big(append.expected.0), big(append.summary.seq.0));
        let rows = loop {
            let answer = self
                .query(sql::RANGE, &[&Uuid(append.run), &after, &seq])
                .await;
            if let Some(rows) = self.endure(answer, &mut delays).await? {
                break rows;
            }
        };
        let same = || {
            let chain = super::reads::chain(append.run, &rows, 0)?;
            let stored = codec::slice(&chain.bytes, append.expected, append.events.count)?;
            Ok(stored.is_some_and(|stored| stored == append.events.bytes))
        };
        Ok(same())
    }

    /// Sends a statement with the next commit number. The statement records that number only if it returns a row.
    async fn write(
        &mut self,
        statement: &'static str,
        params: Params<'_>,
    ) -> Result<Vec<tokio_postgres::Row>, Problem> {
        let commit = self.commit.advance();
        let noted: Params<'_> = &[&commit.series, &commit.number];
        let rows = self.query(statement, &[params, noted].concat()).await?;
        if !rows.is_empty() {
            lock(&self.shared.connector.confirmed).note(commit);
        }
        Ok(rows)
    }

    async fn query(
        &mut self,
        statement: &'static str,
        params: Params<'_>,
    ) -> Result<Vec<tokio_postgres::Row>, Problem> {
        let longest = self.shared.connector.longest(Purpose::Write);
        let conn = match &mut self.conn {
            Some(conn) if !conn.is_closed() => conn,
            other => other.insert(
                self.shared
                    .connector
                    .connect_checked(Purpose::Write)
                    .await?,
            ),
        };
        within(longest, conn.query(statement, params)).await
    }

    /// `Some` when there is an answer; `None`, after a pause, when the statement is to be sent again.
    async fn endure<T>(
        &mut self,
        answer: Result<T, Problem>,
        delays: &mut Delays,
    ) -> Result<Option<T>, Stop> {
        let problem = match answer {
            Ok(answer) => {
                self.shared.outage.end();
                return Ok(Some(answer));
            }
            Err(problem) => problem,
        };
        match problem {
            Problem::Refused { .. } => return Err(Stop::Refused(problem)),
            Problem::Busy { .. } => {}
            // After a failover, treat an unsuitable server like a lost connection.
            Problem::Lost(_) | Problem::Other(_) => self.conn = None,
        }
        metrics::error(Trouble::Append);
        let detail = problem.detail();
        self.shared.outage.begin(Arc::clone(&detail));
        if self.shared.lease.lose_if_over(&detail) {
            return Err(Stop::LeaseOver);
        }
        tokio::time::sleep(delays.next()).await;
        Ok(None)
    }
}

fn fenced(append: &Append, current: Option<crane_core::Epoch>) -> Error {
    Error::Fenced {
        shard: append.run.shard(),
        current,
    }
}

fn inserted_runs(answer: &tokio_postgres::Row) -> Result<Vec<Uuid>, tokio_postgres::Error> {
    answer.try_get(0)
}

fn append_statement(fenced: bool) -> sql::AppendSql {
    #[cfg(any(test, debug_assertions))]
    if !fenced {
        return sql::APPEND_UNFENCED;
    }
    let _ = fenced;
    sql::APPEND
}
