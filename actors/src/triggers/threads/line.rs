//! A change of one thread: reads that see what it has staged, and one write that expects the head as it was read.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::file::{FileId, files_in};
use crane_core::{Json, RunId, limits};
use crane_store::rows::Conflicts;
use crane_store::tables::{FILE_PREFIX, THREADS};
use crane_store::{Error, RowQuery, RowWrite, Write, commit};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedMutexGuard;

use super::rows::{self, Head, Numbered, parse, row};
use super::updates::Writing;
use crate::mail::runs::Hint;
use crate::support::error::ReadError;
use crate::support::memory::clients;
use crate::triggers::services::Services;

type Rows = BTreeMap<String, Option<Json>>;

/// A thread as it was read, with the changes that are not written yet. After an error it has to be read again.
pub(super) struct Line<'a> {
    pub(super) services: &'a Services,
    pub(super) id: RunId,
    pub(super) head: Head,
    /// The head in the store, as a row and as a value.
    stored: (Option<Json>, Head),
    staged: Rows,
    /// What the next write expects beside the head.
    expected: Rows,
    /// The runs whose nodes get a hint after the next write.
    pub(super) told: Vec<RunId>,
    /// The runs that have a place, and were found not to exist yet.
    pub(super) missing: Vec<RunId>,
    /// The files that deleted rows have named.
    pub(super) released: BTreeSet<FileId>,
    turn: Option<OwnedMutexGuard<()>>,
}

/// Repeats an attempt that reads and changes a line, as long as another node comes first.
pub(super) async fn change<T, F>(attempt: impl Fn() -> F) -> Result<T, ReadError>
where
    F: Future<Output = Result<T, ReadError>>,
{
    let mut conflicts = Conflicts::default();
    loop {
        if let Some(done) = checked(&mut conflicts, clients::apart(attempt()).await)? {
            return Ok(done);
        }
    }
}

/// As [`Conflicts::check`].
pub(super) fn checked<T>(
    conflicts: &mut Conflicts,
    attempt: Result<T, ReadError>,
) -> Result<Option<T>, ReadError> {
    match attempt {
        Err(ReadError::Store(error)) => Ok(conflicts.check(Err(error))?),
        other => other.map(Some),
    }
}

impl<'a> Line<'a> {
    /// Reads a line in order to change it. The changes of one node wait for each other.
    pub(super) async fn read(services: &'a Services, id: RunId) -> Result<Self, Error> {
        let turn = Some(services.queues.turn(id).await);
        let line = Self::peek(services, id).await?;
        Ok(Self { turn, ..line })
    }

    /// Reads a line without waiting for anybody.
    pub(super) async fn peek(services: &'a Services, id: RunId) -> Result<Self, Error> {
        let (table, key) = (rows::table(), rows::key(id, "head"));
        let stored = services.store.row(&table, &key).await?;
        let head: Head = stored.as_ref().map(parse).transpose()?.unwrap_or_default();
        Ok(Self {
            services,
            id,
            stored: (stored, head.clone()),
            head,
            staged: Rows::new(),
            expected: Rows::new(),
            told: Vec::new(),
            missing: Vec::new(),
            released: BTreeSet::new(),
            turn: None,
        })
    }

    /// Lets others change the line, while this one goes on reading.
    pub(super) fn unlock(&mut self) {
        self.turn = None;
    }

    pub(super) fn key(&self, rest: &str) -> String {
        rows::key(self.id, rest)
    }

    pub(super) async fn text(&self, key: &str) -> Result<Option<Json>, Error> {
        if let Some(staged) = self.staged.get(key) {
            return Ok(staged.clone());
        }
        let table = rows::table();
        let read = || self.services.store.row(&table, key);
        let stored = match key.split('/').nth(2) {
            Some("state" | "input" | "result") => Box::pin(clients::row(read)).await?,
            _ => read().await?,
        };
        Ok(stored.inspect(|value| self.services.memory.count(value)))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, Error> {
        self.text(key).await?.as_ref().map(parse).transpose()
    }

    /// The first rows with a prefix whose keys are above `after`.
    pub(super) async fn page(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<(String, Json)>, Error> {
        let is_meant = |key: &String| key.starts_with(prefix) && key.as_str() > after;
        let staged: Vec<_> = self.staged.iter().filter(|row| is_meant(row.0)).collect();
        let most = limit.saturating_add(staged.len());
        let query = RowQuery::page(THREADS, prefix, after.strip_prefix(prefix), most);
        let stored = self.services.store.rows(query).await?.into_iter();
        let mut all: Rows = stored.map(|row| (row.key, Some(row.value))).collect();
        for (key, value) in staged {
            all.insert(key.clone(), value.clone());
        }
        let present = all.into_iter().filter_map(|(key, row)| Some((key, row?)));
        Ok(present.take(limit).collect())
    }

    /// The first rows of a kind whose numbers are above `after`.
    pub(super) async fn numbered<T: DeserializeOwned>(
        &self,
        kind: Numbered,
        after: u64,
        limit: usize,
    ) -> Result<Vec<(u64, T)>, Error> {
        let (prefix, after) = (kind.prefix(self.id), kind.key(self.id, after));
        let page = self.page(&prefix, &after, limit).await?;
        let number = |key: &str| key[prefix.len()..].parse().unwrap_or_default();
        let read = |(key, row): &(String, Json)| Ok((number(key), parse(row)?));
        page.iter().map(read).collect()
    }

    /// Lets the next write fail if a row that was found missing exists by then.
    pub(super) fn expect_absent(&mut self, key: String) {
        if !self.staged.contains_key(&key) {
            self.expected.insert(key, None);
        }
    }

    /// Stages a row that has no data of users.
    pub(super) fn put(&mut self, key: String, value: &impl Serialize) -> Result<(), Error> {
        self.staged.insert(key, Some(row(value)?));
        Ok(())
    }

    pub(super) fn delete(&mut self, key: String) {
        self.staged.insert(key, None);
    }

    /// Stages a row with data of users, or its deletion. Files are kept for as long as such a row names them.
    pub(super) async fn set(&mut self, key: String, value: Option<Json>) -> Result<(), Error> {
        let files = |row: Option<&Json>| row.map(|row| files_in(row.as_str())).unwrap_or_default();
        let old = match self.head.has_files {
            true => files(self.text(&key).await?.as_ref()),
            false => BTreeSet::new(),
        };
        let new = files(value.as_ref());
        self.head.has_files |= !new.is_empty();
        for file in old.symmetric_difference(&new) {
            let claim = new.contains(file).then(Json::null);
            self.released.extend(claim.is_none().then_some(*file));
            self.staged
                .insert(format!("{FILE_PREFIX}{file}/{key}"), claim);
        }
        self.staged.insert(key, value);
        Ok(())
    }

    /// Writes what is staged if that is much. Call it only where the line is consistent.
    pub(super) async fn make_room(&mut self) -> Result<(), Error> {
        let bytes: usize = self.staged.values().flatten().map(Json::size).sum();
        match self.staged.len() > limits::WRITE_ROWS / 2 || bytes > limits::THREAD_STAGED_BYTES {
            true => self.commit().await,
            false => Ok(()),
        }
    }

    /// Writes what has changed, and sends the hints. It fails with [`Error::RowChanged`] if another node came first.
    pub(super) async fn commit(&mut self) -> Result<(), Error> {
        if !self.staged.is_empty() || self.head != self.stored.1 {
            self.stage_indexes();
            let now = self.services.clock.now();
            self.head.revision = now.0.max(self.stored.1.revision + 1);
            let head = self.head.exists().then(|| row(&self.head)).transpose()?;
            let mut rows = std::mem::take(&mut self.staged);
            rows.insert(self.key("head"), head.clone());
            // Whoever comes first makes the same change of these claims, so they may go ahead.
            while rows.len() + self.expected.len() >= limits::WRITE_ROWS {
                let claims = rows.extract_if(.., |key, _| key.starts_with(FILE_PREFIX));
                let claims: Rows = claims.take(limits::WRITE_ROWS / 2).collect();
                if claims.is_empty() {
                    break;
                }
                self.write(claims).await?;
            }
            self.write(rows).await?;
            self.expected.clear();
            self.stored = (head, self.head.clone());
        }
        self.told.dedup();
        for run in self.told.drain(..) {
            match self.services.is_elsewhere(run.shard()) {
                true => self.services.hint(run.shard(), Hint::Thread(self.id)),
                false => self.services.threads.wake(self.id),
            }
        }
        Ok(())
    }

    async fn write(&self, rows: Rows) -> Result<(), Error> {
        let mut write = RowWrite::new(rows::table(), rows);
        if is_conditional() {
            write.expected.clone_from(&self.expected);
            let head = self.stored.0.clone();
            write.expected.insert(self.key("head"), head);
        }
        let writing = Writing::to_line(self.services, self.id);
        let result = commit(self.services.store.as_ref(), Write::Rows(write)).await;
        writing.end(&result);
        result
    }

    /// Lets the rows by which a thread is found follow its head. Most changes touch none of them.
    fn stage_indexes(&mut self) {
        let (old, new) = (&self.stored.1, &mut self.head);
        // The janitor may come too early, but not too late.
        if let Some(at) = new.expires_at().filter(|at| Some(*at) != old.expires_at()) {
            new.due = new.due.min(at.0);
        }
        if (old.exists(), old.is_blank(), old.due) == (new.exists(), new.is_blank(), new.due) {
            return;
        }
        for (head, value) in [(old, None), (&*new, Some(Json::null()))] {
            if head.exists() {
                let due = rows::due_key(self.id, head.due);
                let keys = head.listings(self.id).chain([due]);
                self.staged.extend(keys.map(|key| (key, value.clone())));
            }
        }
        if new.exists() && new.is_blank() {
            let listing = new.listings(self.id).next();
            self.staged.extend(listing.map(|key| (key, None)));
        }
    }
}

/// False in the negative control of the tests of clusters. No build for use has that switch.
#[allow(
    clippy::disallowed_methods,
    reason = "a switch for tests, not a setting of the program"
)]
fn is_conditional() -> bool {
    static IS_ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
        std::env::var_os("CRANE_TEST_UNCONDITIONAL").is_none_or(|value| value != "1")
    });
    !cfg!(debug_assertions) || *IS_ON
}
