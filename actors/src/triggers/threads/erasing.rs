//! Deletes the stored data of a thread, for a job that erases it and for the *janitor*, which removes expired threads.
//! Every function is idempotent. A `Line` is a thread's rows, and the *head* is its main row. *Clearing* a thread
//! deletes its state and marks its turns as dead, and their rows (the *remains*) are deleted later.
//!
//! ```text
//!   close: refuse messages ──> the job aborts its runs ──> clear ──> remains, purge: a page at a time ──> the head
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use crane_core::file::FileId;
use crane_core::{Run, RunId, Timestamp, limits};
use crane_store::tables::THREADS;
use crane_store::{ClusterFeature, Error, RowQuery};

use super::line::{Line, change};
use super::rows::{self, Head, Numbered, Turn};
use crate::support::error::ReadError;
use crate::triggers::services::Services;

/// The files to which deleted rows referred.
pub(crate) type Released = BTreeSet<FileId>;

/// One page of the dead rows of a cleared thread.
#[derive(Debug, Default)]
pub(crate) struct Remains {
    turns: Vec<(u64, RunId)>,
    gone: Vec<RunId>,
}

impl Remains {
    pub(crate) fn runs(&self) -> Vec<RunId> {
        let turns = self.turns.iter().map(|(_, run)| run);
        Vec::from_iter(BTreeSet::from_iter(turns.chain(&self.gone).copied()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.turns.is_empty() && self.gone.is_empty()
    }
}

/// Whether the store has any thread.
pub(crate) async fn has_threads(services: &Services) -> Result<bool, Error> {
    Ok(!first_keys(services, rows::LINES, 1).await?.is_empty())
}

/// The ids of the first page of a tenant's threads.
pub(crate) async fn lines_of(services: &Services, tenant: &str) -> Result<Vec<RunId>, Error> {
    let keys = first_keys(services, &rows::listing(Some(tenant)), limits::THREAD_PAGE).await?;
    Ok(keys.iter().filter_map(|key| rows::id_in(key)).collect())
}

async fn first_keys(services: &Services, prefix: &str, limit: usize) -> Result<Vec<String>, Error> {
    if !services.store.supports(ClusterFeature::LargeTables).await? {
        return Ok(Vec::new());
    }
    let query = RowQuery::page(THREADS, prefix, None, limit);
    let rows = services.store.rows(query).await?;
    Ok(rows.into_iter().map(|row| row.key).collect())
}

/// Makes a thread refuse messages and admit none until `job` has ended, and clears it if it is idle. Otherwise the
/// inner error lists its open runs. That list can be empty if a run has a place but was not created yet.
pub(crate) async fn close(
    services: &Services,
    line: RunId,
    job: RunId,
) -> Result<Result<Released, Vec<RunId>>, ReadError> {
    change(|| async {
        let mut line = Line::read(services, line).await?;
        if !line.head.exists() {
            return Ok(Ok(Released::new()));
        }
        line.head.erasing = Some(job);
        let open = line.check_all().await?;
        let is_idle = line.head.is_idle();
        if is_idle {
            line.clear().await?;
        }
        line.ask_for_missing();
        line.commit().await?;
        Ok(match is_idle {
            true => Ok(line.released),
            false => Err(open.iter().map(|place| place.run).collect()),
        })
    })
    .await
}

/// The first page of the rows that are dead.
pub(crate) async fn remains(services: &Services, line: RunId) -> Result<Remains, Error> {
    Line::peek(services, line).await?.remains().await
}

/// Deletes a page of remains. An empty page deletes the head, unless the thread is still in use. `job` is the erasing
/// job. The janitor passes none, and then the id of each run that still exists is kept for a later job. Returns `None`
/// if the caller has to wait.
pub(crate) async fn purge(
    services: &Services,
    (line, job): (RunId, Option<RunId>),
    remains: &Remains,
) -> Result<Option<Released>, ReadError> {
    change(|| async {
        let mut line = Line::read(services, line).await?;
        // Leave the rows to the erasing job, which needs them to find the runs.
        if line.erasing().await?.is_some() && job.is_none() || !line.head.exists() {
            return Ok(None);
        }
        let mut must_wait = false;
        for run in &remains.gone {
            match job.is_none() && services.store.summary(*run).await?.is_some() {
                true => must_wait = remains.turns.is_empty(),
                false => line.delete(line.gone_key(*run)),
            }
        }
        for (number, run) in &remains.turns {
            if *number <= line.head.cleared {
                line.delete_turn(*number).await?;
                if job.is_none() && services.store.summary(*run).await?.is_some() {
                    line.put(line.gone_key(*run), &())?;
                }
                line.make_room().await?;
            }
        }
        if must_wait {
            line.look_again(limits::THREAD_RUNS_CHECK);
        } else if remains.is_empty() && line.remains().await?.is_empty() {
            match line.is_over() {
                true => line.head = Head::default(),
                false => line.look_again(line.head.keep()),
            }
        }
        line.commit().await?;
        Ok((!must_wait).then_some(line.released))
    })
    .await
}

/// The id of a run's thread. `None` if the run has no thread, is gone or cannot be read.
pub(crate) async fn line_of(services: &Services, run: RunId) -> Result<Option<RunId>, ReadError> {
    let run = readable(services, run).await?;
    Ok(run.and_then(|run| Some(run.thread()?.line())))
}

async fn readable(services: &Services, run: RunId) -> Result<Option<Run>, ReadError> {
    match services.load(run).await.map_err(ReadError::from) {
        Err(error) if error.is_damage() => Ok(None),
        run => run,
    }
}

/// Whether a thread keeps an ended turn with this run.
pub(crate) async fn keeps(services: &Services, line: RunId, run: RunId) -> Result<bool, Error> {
    let line = Line::peek(services, line).await?;
    Ok(!line.turns_that(0, |turn| turn.run == run).await?.is_empty())
}

/// What one pass over a thread's turns has found of a turn that is to be erased.
#[derive(Debug)]
pub(crate) struct Scan {
    /// The turn, and the messages that have ended with it, as far as the thread or their runs still say so.
    pub(crate) runs: BTreeSet<RunId>,
    /// The numbers of these runs.
    numbers: Vec<(u64, RunId)>,
    /// The line and when its thread was created. A thread that is deleted and made again reuses its numbers.
    thread: (RunId, Timestamp),
    /// The highest number up to which all turns had their rows before the pass.
    settled: u64,
}

/// Finds a turn and the messages that have joined it.
pub(crate) async fn scan(services: &Services, line: RunId, turn: RunId) -> Result<Scan, ReadError> {
    let mut runs = BTreeSet::from([turn]);
    let taken = (readable(services, turn).await?).map(|run| run.taken_messages());
    for id in taken.unwrap_or_default() {
        let run = readable(services, id).await?;
        runs.extend((run.and_then(|run| run.joined()) == Some(turn)).then_some(id));
    }
    let line = Line::peek(services, line).await?;
    let belongs = |kept: &Turn| {
        runs.extend((kept.joined == Some(turn)).then_some(kept.run));
        runs.contains(&kept.run)
    };
    let numbers = line.turns_that(0, belongs).await?;
    Ok(Scan {
        runs,
        numbers,
        thread: (line.id, line.head.created_at),
        settled: line.head.admitted,
    })
}

/// Removes the turn of a run that is gone, or is about to be erased. `None` if the thread keeps none.
pub(crate) async fn forget(
    services: &Services,
    line: RunId,
    run: RunId,
    scan: Option<&Scan>,
) -> Result<Option<Released>, ReadError> {
    let forgotten = change(|| async {
        let mut line = Line::read(services, line).await?;
        line.recheck(run).await?;
        // It was retried meanwhile. The job stops it, and comes again.
        if line.place_of(run).await?.is_some() || !line.head.exists() {
            return Ok(None);
        }
        let numbers = line.numbers_of(run, scan).await?;
        for number in &numbers {
            line.delete_turn(*number).await?;
            line.head.turns = line.head.turns.saturating_sub(1);
        }
        if line.text(&line.gone_key(run)).await?.is_some() {
            line.delete(line.gone_key(run));
        }
        line.commit().await?;
        Ok((!numbers.is_empty()).then_some(line.released))
    });
    match forgotten.await {
        // The damaged run cannot be settled. Its place is given up once the run is erased.
        Err(error) if error.is_damage() => Ok(None),
        other => other,
    }
}

impl Line<'_> {
    /// Whether nothing of the thread is to stay.
    fn is_over(&self) -> bool {
        let head = &self.head;
        head.is_blank()
            && (head.erasing.is_some() || head.has_expired(self.services.clock.for_expiry()))
    }

    /// Schedules the janitor's next visit: when the thread expires, or else after a pause.
    fn look_again(&mut self, pause: Duration) {
        let now = self.services.clock.now();
        let expiry = self.head.expires_at().filter(|at| *at > now);
        self.head.due = expiry.unwrap_or_else(|| now.after(pause)).0;
    }

    async fn remains(&self) -> Result<Remains, Error> {
        let mut remains = Remains::default();
        if self.head.cleared > 0 {
            let turns = self.numbered::<Turn>(Numbered::Turn, 0, limits::THREAD_PAGE);
            let turns = turns.await?.into_iter();
            let dead = turns.filter(|(number, _)| *number <= self.head.cleared);
            remains.turns = dead.map(|(number, turn)| (number, turn.run)).collect();
        }
        if self.is_over() {
            let prefix = self.key("gone/");
            let gone = self.page(&prefix, "", limits::THREAD_PAGE).await?;
            remains.gone = Vec::from_iter(gone.iter().filter_map(|row| rows::id_in(&row.0)));
        }
        Ok(remains)
    }

    /// The numbers of a run's turns: an id can be used again after retention. With a scan that has looked for this run,
    /// only the turns that may have been settled since are read.
    async fn numbers_of(&self, run: RunId, scan: Option<&Scan>) -> Result<BTreeSet<u64>, Error> {
        let thread = (self.id, self.head.created_at);
        let scan = scan.filter(|scan| scan.thread == thread && scan.runs.contains(&run));
        let (known, after) = scan.map_or((&[][..], 0), |scan| (&scan.numbers, scan.settled));
        let later = self.turns_that(after, |turn| turn.run == run).await?;
        let mut numbers = BTreeSet::from_iter(later.into_iter().map(|(number, _)| number));
        for &(number, id) in known {
            if id == run && number > self.head.cleared {
                // Another job may have removed the turn.
                let kept = self.text(&Numbered::Turn.key(self.id, number)).await?;
                numbers.extend(kept.map(|_| number));
            }
        }
        Ok(numbers)
    }

    /// The numbers and runs of the turns above `after` for which `fits` is true. It scans all those turns, so that no
    /// index row is needed for each turn.
    async fn turns_that(
        &self,
        after: u64,
        mut fits: impl FnMut(&Turn) -> bool,
    ) -> Result<Vec<(u64, RunId)>, Error> {
        let (mut numbers, mut after) = (Vec::new(), after.max(self.head.cleared));
        loop {
            let page = self.numbered::<Turn>(Numbered::Turn, after, limits::THREAD_PAGE_MAX);
            let page = page.await?;
            let own = page.iter().filter(|(_, turn)| fits(turn));
            numbers.extend(own.map(|(number, turn)| (*number, turn.run)));
            match page.last() {
                Some((last, _)) => after = *last,
                None => return Ok(numbers),
            }
        }
    }
}
