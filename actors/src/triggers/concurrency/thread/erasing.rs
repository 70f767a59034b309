//! Removing what a thread keeps, for the job that erases and for the janitor. Each function can be repeated.
//!
//! ```text
//!   close: refuse messages ──> the job aborts its runs ──> clear ──> remains, purge: a page at a time ──> the head
//! ```

use std::collections::BTreeSet;

use crane_core::file::FileId;
use crane_core::{RunId, limits};
use crane_store::tables::THREADS;
use crane_store::{Error, RowQuery};

use super::line::{Line, change};
use super::rows::{self, Head, Numbered, Turn};
use crate::support::error::ReadError;
use crate::triggers::services::Services;

/// The files that deleted rows have named.
pub(crate) type Released = BTreeSet<FileId>;

/// A page of what a thread that was cleared has left.
#[derive(Debug, Default)]
pub(crate) struct Remains {
    turns: Vec<(u64, RunId)>,
    gone: Vec<RunId>,
}

impl Remains {
    pub(crate) fn runs(&self) -> Vec<RunId> {
        let turns = self.turns.iter().map(|(_, run)| run);
        turns.chain(&self.gone).copied().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.turns.is_empty() && self.gone.is_empty()
    }
}

/// Whether the store has any thread.
pub(crate) async fn has_threads(services: &Services) -> Result<bool, Error> {
    Ok(!first_keys(services, rows::LINES, 1).await?.is_empty())
}

/// The first lines of a tenant.
pub(crate) async fn lines_of(services: &Services, tenant: &str) -> Result<Vec<RunId>, Error> {
    let keys = first_keys(services, &rows::listing(Some(tenant)), limits::THREAD_PAGE).await?;
    Ok(keys.iter().filter_map(|key| rows::id_in(key)).collect())
}

async fn first_keys(services: &Services, prefix: &str, limit: usize) -> Result<Vec<String>, Error> {
    if !services.store.keeps_large_tables().await? {
        return Ok(Vec::new());
    }
    let query = RowQuery::page(THREADS, prefix, None, limit);
    let rows = services.store.rows(query).await?;
    Ok(rows.into_iter().map(|row| row.key).collect())
}

/// Lets a thread refuse messages and admit none until `job` has ended. If it is idle, it is cleared. Otherwise this
/// fails with its open runs, which are none if one is still on its way.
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

/// Deletes a page of remains. An empty one deletes the head, unless the thread lives on. `job` is the one that erases.
pub(crate) async fn purge(
    services: &Services,
    (line, job): (RunId, Option<RunId>),
    remains: &Remains,
) -> Result<Option<Released>, ReadError> {
    change(|| async {
        let mut line = Line::read(services, line).await?;
        // The job finds the runs by these rows.
        if line.erasing().await?.is_some() && job.is_none() || !line.head.exists() {
            return Ok(None);
        }
        for (number, _) in &remains.turns {
            if *number <= line.head.cleared {
                line.delete_turn(*number).await?;
                line.make_room().await?;
            }
        }
        for run in &remains.gone {
            line.delete(line.gone_key(*run));
        }
        if remains.is_empty() && line.remains().await?.is_empty() {
            let later = services.clock.now().after(line.head.keep());
            match line.is_over() {
                true => line.head = Head::default(),
                false => line.head.due = later.0,
            }
        }
        line.commit().await?;
        Ok(Some(line.released))
    })
    .await
}

/// Removes the turn of a run that is about to be erased. `None` if no thread keeps one.
pub(crate) async fn forget(services: &Services, run: RunId) -> Result<Option<Released>, ReadError> {
    let line = match services.load(run).await.map_err(ReadError::from) {
        Err(error) if error.is_damage() => None,
        loaded => loaded?.and_then(|run| Some(run.thread()?.line())),
    };
    let Some(line) = line else { return Ok(None) };
    let forgotten = change(|| async {
        let mut line = Line::read(services, line).await?;
        if let Some(place) = line.place_of(run).await? {
            line.check(&place).await?;
        }
        line.advance().await?;
        // It was retried meanwhile. The job stops it, and comes again.
        if line.place_of(run).await?.is_some() || !line.head.exists() {
            return Ok(None);
        }
        let numbers = line.numbers_of(run).await?;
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
        // It cannot be settled. Once it is erased, its place is given up.
        Err(error) if error.is_damage() => Ok(None),
        other => other,
    }
}

impl Line<'_> {
    /// Whether nothing of the thread is to stay.
    fn is_over(&self) -> bool {
        let head = &self.head;
        head.is_blank() && (head.erasing.is_some() || head.has_expired(self.services.clock.now()))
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

    /// The numbers of the turns with this id, which can be used again after retention. This reads all turns, so that
    /// no turn needs a second row.
    async fn numbers_of(&self, run: RunId) -> Result<Vec<u64>, Error> {
        let (mut numbers, mut after) = (Vec::new(), self.head.cleared);
        loop {
            let page = self.numbered::<Turn>(Numbered::Turn, after, limits::THREAD_PAGE_MAX);
            let page = page.await?;
            let own = page.iter().filter(|(_, turn)| turn.run == run);
            numbers.extend(own.map(|(number, _)| *number));
            match page.last() {
                Some((last, _)) => after = *last,
                None => return Ok(numbers),
            }
        }
    }
}
