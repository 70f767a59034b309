//! An optimistic transaction on the rows of one thread, whose queue is called a *line*. Changes are staged in memory,
//! where later reads see them. They are committed in a write that fails if the thread's main row, its *head*, has
//! changed since it was read.
//!
//! The *holder* is the run whose turn it is, and a *place* is a run's entry in the queue.

use std::collections::BTreeSet;

use crane_core::file::{FileId, files_in};
use crane_core::{Json, RunId, limits};
use crane_store::rows::Conflicts;
use crane_store::tables::{FILE_PREFIX, THREADS};
use crane_store::{Error, RowQuery, RowWrite, Write, commit};
use futures_util::future::join;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedMutexGuard;

use super::heads::Stored;
use super::pieces::Pieces;
use super::rows::{self, Head, Numbered, Rows, parse, row};
use super::state;
use super::updates::Writing;
use crate::mail::runs::Hint;
use crate::support::error::ReadError;
use crate::support::memory::clients;
use crate::triggers::services::Services;

/// A thread as it was read, with the changes that are not written yet. After an error it has to be read again.
pub(super) struct Line<'a> {
    pub(super) services: &'a Services,
    pub(super) id: RunId,
    pub(super) head: Head,
    stored: Stored,
    /// The rows of the stored state, if they were read ahead for the next write.
    old_state: Option<Pieces>,
    /// The keys that were read ahead, and have no rows.
    pub(super) absent: Vec<String>,
    staged: Rows,
    /// The rows that the next write is conditional on, in addition to the head.
    expected: Rows,
    /// The runs whose nodes are told to check the queue after the next write.
    pub(super) told: Vec<RunId>,
    /// The runs that have a place, and were found not to exist yet.
    pub(super) missing: Vec<RunId>,
    /// The files to which deleted rows referred.
    pub(super) released: BTreeSet<FileId>,
    turn: Option<OwnedMutexGuard<()>>,
}

/// Repeats an attempt that reads and changes a thread if it conflicts with another node's write. It fails after
/// `limits::ROW_TRIES` conflicts.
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
        Self::recall(services, id, |_| false).await
    }

    /// Reads a line in order to change it, as `read` does. It starts from the head that this node remembers if
    /// `will_write` says that the caller will write that head, since the write verifies it.
    pub(super) async fn recall(
        services: &'a Services,
        id: RunId,
        will_write: impl FnOnce(&Head) -> bool,
    ) -> Result<Self, Error> {
        let turn = services.queues.turn(id).await;
        let mut stored = services.threads.heads.get(id);
        if !will_write(&stored.head) {
            stored = Stored::read(services.store.as_ref(), id).await?;
            services.threads.heads.note(id, &stored);
        }
        Ok(Self::at(services, id, stored, Some(turn)))
    }

    /// Reads a thread without taking its lock.
    pub(super) async fn peek(services: &'a Services, id: RunId) -> Result<Self, Error> {
        let stored = Stored::read(services.store.as_ref(), id).await?;
        Ok(Self::at(services, id, stored, None))
    }

    /// The line with this head. `turn` is its lock.
    pub(super) fn at(
        services: &'a Services,
        id: RunId,
        stored: Stored,
        turn: Option<OwnedMutexGuard<()>>,
    ) -> Self {
        Self {
            services,
            id,
            head: stored.head.clone(),
            stored,
            old_state: None,
            absent: Vec::new(),
            staged: Rows::new(),
            expected: Rows::new(),
            told: Vec::new(),
            missing: Vec::new(),
            released: BTreeSet::new(),
            turn,
        }
    }

    /// Releases the lock, so that others can change the thread while this value is still used for reads.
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
        if self.absent.iter().any(|absent| absent == key) {
            return Ok(None);
        }
        let table = rows::table();
        let read = || self.services.store.row(&table, key);
        let stored = match key.split('/').nth(2) {
            Some("state") => state::read(self.services, self.id).await?,
            Some("input" | "result") => Box::pin(clients::row(read)).await?,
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
        let old = match self.head.extras.has_files {
            true => files(self.text(&key).await?.as_ref()),
            false => BTreeSet::new(),
        };
        let new = files(value.as_ref());
        self.head.extras.has_files |= !new.is_empty();
        for file in old.symmetric_difference(&new) {
            let claim = new.contains(file).then(Json::null);
            self.released.extend(claim.is_none().then_some(*file));
            self.staged
                .insert(format!("{FILE_PREFIX}{file}/{key}"), claim);
        }
        self.staged.insert(key, value);
        Ok(())
    }

    /// Resolves the value of a state that is about to be set. If the write needs the old state's rows, they are read in
    /// parallel.
    pub(super) async fn load_new_state(&mut self, new: &Json) -> Result<Json, ReadError> {
        let services = self.services;
        let whole = services.payloads.whole(new);
        // A large state may have to wait for memory, and must not hold the old state meanwhile.
        if new.size() > limits::STATE_AHEAD_BYTES || !state::needs_old(&self.stored.head, Some(new))
        {
            return whole.await;
        }
        let (whole, old) = join(whole, Pieces::read(services, self.id)).await;
        self.old_state = Some(old?);
        whole
    }

    /// Replaces a staged state by the rows in which it differs from the stored one.
    async fn stage_pieces(&mut self) -> Result<(), Error> {
        let (key, old) = (self.key("state"), self.old_state.take());
        let new = self.staged.get(&key).cloned();
        let Some(new) = new.filter(|new| state::needs_old(&self.stored.head, new.as_ref())) else {
            return Ok(());
        };
        let old = match old {
            Some(old) => old,
            None => Pieces::read(self.services, self.id).await?,
        };
        let (change, has_pieces) =
            Box::pin(state::change(self.services, self.id, old, new)).await?;
        self.head.extras.has_pieces = has_pieces;
        self.staged.remove(&key);
        self.staged.extend(change);
        Ok(())
    }

    /// Commits a change that makes a run the holder, and reads the thread's state in parallel. If the write succeeds,
    /// nobody has changed the state since the head was read, and only that holder can do so now. The inner error is
    /// that of the read.
    pub(super) async fn commit_with_state(&mut self) -> Result<Result<Option<Json>, Error>, Error> {
        let (services, id, has_state) = (self.services, self.id, self.head.has_state);
        let staged = self.staged.get(&self.key("state")).cloned();
        let read = async move {
            match staged {
                None if has_state => state::read(services, id).await,
                staged => Ok(staged.flatten()),
            }
        };
        let (written, state) = join(self.commit(), read).await;
        written.map(|()| state)
    }

    /// Commits the staged rows if they have grown large. Call it only where the thread's rows are consistent.
    pub(super) async fn make_room(&mut self) -> Result<(), Error> {
        let bytes: usize = self.staged.values().flatten().map(Json::size).sum();
        match self.staged.len() > limits::WRITE_ROWS / 2 || bytes > limits::THREAD_STAGED_BYTES {
            true => self.commit().await,
            false => Ok(()),
        }
    }

    /// Writes what has changed, and sends the hints. It fails with [`Error::RowChanged`] if another node came first.
    pub(super) async fn commit(&mut self) -> Result<(), Error> {
        if !self.staged.is_empty() || self.head != self.stored.head {
            self.stage_pieces().await?;
            self.stage_indexes();
            let now = self.services.clock.now();
            self.head.revision = now.0.max(self.stored.head.revision + 1);
            let head = self.head.exists().then(|| row(&self.head)).transpose()?;
            let mut rows = std::mem::take(&mut self.staged);
            rows.insert(self.key("head"), head.clone());
            // Write file references ahead if there are too many rows. That is safe, since a competing node would make
            // the same change to them.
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
            self.absent.clear();
            self.stored = Stored {
                replaced: self.stored.row.take(),
                row: head,
                head: self.head.clone(),
            };
            self.services.threads.heads.note(self.id, &self.stored);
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
            let head = self.stored.row.clone();
            write.expected.insert(self.key("head"), head);
        }
        let writing = Writing::to_line(self.services, self.id);
        let result = commit(self.services.store.as_ref(), Write::Rows(write)).await;
        writing.end(&result);
        if result.is_err() {
            self.services.threads.heads.forget(self.id);
        }
        result
    }

    /// Stages the changes of the listing and expiry indexes that follow from the new head. Most changes touch none of
    /// them.
    fn stage_indexes(&mut self) {
        let (old, new) = (&self.stored.head, &mut self.head);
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

/// Whether writes are conditional. Only the negative control of the cluster tests turns that off, and release builds
/// ignore the switch.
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
