//! The queues' handling of *functions*: tasks that execute a workflow's code in a worker.
//!
//! A function reports its calls and results to its run in *entries*, and only the session that holds the task may send
//! them ("speak"). When the run has changes for the function to fetch, the function has *news*, which wakes the
//! worker's poll.

use std::collections::BTreeSet;
use std::sync::Arc;

use crane_core::event::TaskLease;
use crane_core::run::Outcome;
use crane_core::workflow::WorkflowEntry;
use crane_core::{Run, Timestamp};

use super::{TaskQueues, TaskUpdate};
use crate::tasks::messages::{SessionId, TaskToken};
use crate::tasks::token::TaskId;

type Speaker = (Option<Arc<str>>, Arc<TaskLease>, Option<Arc<str>>);

/// The functions of a session whose records have changed since their last entries.
#[derive(Debug, Default)]
pub(super) struct News {
    /// Functions whose news was not yet sent to any poll.
    fresh: BTreeSet<TaskId>,
    /// Functions whose news was sent. It is repeated in every response, since responses may be lost.
    told: BTreeSet<TaskId>,
}

impl News {
    pub(super) fn is_fresh(&self) -> bool {
        !self.fresh.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.fresh.is_empty() && self.told.is_empty()
    }

    pub(super) fn remove(&mut self, id: TaskId) {
        self.fresh.remove(&id);
        self.told.remove(&id);
    }

    /// Returns the news that was not yet sent, and marks it as sent.
    pub(super) fn tell(&mut self) -> Vec<TaskId> {
        let fresh = Vec::from_iter(std::mem::take(&mut self.fresh));
        self.told.extend(&fresh);
        fresh
    }
}

impl TaskQueues {
    /// Notes that a session has sent entries, which shows that it is alive.
    pub(crate) fn renew(&mut self, session: &SessionId, now: Timestamp) {
        if let Some(session) = self.sessions.get_mut(session) {
            session.seen_at = now;
        }
    }

    /// Checks that a session may send this entry for a function, and returns the worker's label, the lease and the code
    /// version. If the function is waiting, the run's previous owner gave it out without recording that, and the
    /// session becomes its holder.
    pub(crate) fn admit(
        &mut self,
        (id, entry): (TaskId, &WorkflowEntry),
        session: &SessionId,
        now: Timestamp,
    ) -> Option<Speaker> {
        let task = self.tasks.get_mut(&id).filter(|task| task.is_function)?;
        task.token.get_or_insert_with(|| (*entry.task).into());
        if task.is_waiting() {
            self.sessions.entry(session.clone()).or_default().seen_at = now;
            self.leave_with(id, session, now);
        }
        let task = self.tasks.get_mut(&id)?;
        // An at-most-once call that began now would be lost with the attempt.
        let is_lost = task.is_ending && !task.function.runs_once && !entry.calls.is_empty();
        if is_lost || task.session() != Some(session) {
            return None;
        }
        task.function.has_spoken = true;
        // If a worker does not number its entries, none of them can be recognized as a repeat.
        task.function.is_fetching |=
            entry.n > task.function.last_entry || entry.n == 0 && task.function.last_entry == 0;
        if entry.n >= task.function.last_entry {
            task.function.overdue.clone_from(&entry.overdue);
        }
        task.function.last_entry = task.function.last_entry.max(entry.n);
        task.texts.follow(entry);
        let holder = task.holder.as_ref()?;
        Some((
            holder.worker.clone(),
            holder.lease.clone(),
            holder.code_version.clone(),
        ))
    }

    /// Notes that the journal now shows who holds a function, which its first entry has recorded.
    pub(super) fn follow_taken(&mut self, id: TaskId, lease: &Arc<TaskLease>) {
        if let Some(task) = self.tasks.get_mut(&id).filter(|task| task.is_function) {
            task.is_recorded |= task
                .holder
                .as_ref()
                .is_some_and(|holder| holder.lease == *lease);
        }
    }

    /// Notes that an entry was answered. Only the answer to a new entry clears the news, because a repeat may be a
    /// delayed copy whose answer nobody reads.
    pub(crate) fn answered(&mut self, id: TaskId, is_delivered: bool, run: &Run) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };
        task.function.runs_once = run.runs_at_most_once(id.step);
        if std::mem::take(&mut task.function.is_fetching) && is_delivered {
            self.set_news(id, false);
        }
        self.follow_suspect(id, run);
    }

    /// Notes whether the holder of a function has something to fetch.
    pub(crate) fn set_news(&mut self, id: TaskId, has_news: bool) {
        if has_news {
            self.resume_suspect(id);
        }
        let holder = self.tasks.get(&id).and_then(|task| task.session());
        let Some(session) = holder.and_then(|holder| self.sessions.get_mut(holder)) else {
            return;
        };
        if !has_news {
            session.news.remove(id);
        } else if !session.news.told.contains(&id) && session.news.fresh.insert(id) {
            session.notice();
        }
    }

    /// All functions of a session that have news.
    pub(crate) fn news(&self, session: &SessionId) -> Vec<TaskToken> {
        let news = self.sessions.get(session).map(|session| &session.news);
        let all = news
            .into_iter()
            .flat_map(|news| news.fresh.union(&news.told));
        self.tokens(all.copied())
    }

    pub(super) fn tokens(&self, tasks: impl Iterator<Item = TaskId>) -> Vec<TaskToken> {
        tasks
            .filter_map(|id| self.task(id)?.token.clone())
            .collect()
    }

    /// Filters the tasks that a poll did not list, removing the functions that have sent entries and so did arrive.
    /// Such a function cannot be given out again, since its local calls may have run. One omission may come from a
    /// delayed poll. If the next poll omits the function too, the worker has dropped it, and the attempt is lost.
    pub(super) fn without_spoken(
        &mut self,
        session: &SessionId,
        missing: Vec<TaskId>,
    ) -> Vec<TaskId> {
        let has_spoken = |id: &TaskId| self.task(*id).is_some_and(|task| task.function.has_spoken);
        let (spoken, others): (Vec<_>, Vec<_>) = missing.into_iter().partition(has_spoken);
        let Some(session) = self.sessions.get_mut(session) else {
            return others;
        };
        let before =
            std::mem::replace(&mut session.tasks.omitted, spoken.iter().copied().collect());
        for id in spoken.into_iter().filter(|id| before.contains(id)) {
            if self.change(id, |task| std::mem::replace(&mut task.is_ending, true)) == Some(false) {
                self.updates.push(TaskUpdate::End(id, Outcome::Lost));
            }
        }
        others
    }
}
