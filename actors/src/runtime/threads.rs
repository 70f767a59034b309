//! Reads and stops threads, and puts new messages into them. Each message is a run that waits in the thread's queue
//! (its *line*) until it becomes the running *turn*, also called the *holder*, or joins that turn. A *pass* is a chat
//! page's token for one thread.

use std::sync::Arc;

use crane_core::bulk::BulkAction;
use crane_core::concurrency::thread::{Opening, Thread};
use crane_core::file::FileId;
use crane_core::run::Command;
use crane_core::{Round, Run, RunId, Timestamp, limits};
use crane_store::Error;
use tokio::sync::oneshot;

use super::commands::Change;
use super::{
    ChangeError, EraseMarks, ReadError, Runtime, SentTurn, ThreadPage, ThreadView, TurnPage,
};
use crate::mail::shards::ShardMsg;
use crate::mail::submit::{Submit, SubmitError, read_to_submit};
use crate::support::background::background;
use crate::triggers::concurrency::delayed;
use crate::triggers::concurrency::scope::Scope;
use crate::triggers::threads::entry::{Entered, Entry, Kind};
use crate::triggers::threads::{erasing, marks, reading, sent, upkeep};

impl Runtime {
    /// A thread, with the state of every turn that has ended; `None` if it was never written to, or has expired.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn thread(&self, thread: &Thread) -> Result<Option<ThreadView>, ReadError> {
        let read = reading::thread(&self.services, thread);
        self.memory().reading(read).await
    }

    /// The threads with this name and of this tenant, or with any; `after` is the `next` of the page before.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn threads(
        &self,
        name: Option<&str>,
        tenant: Option<&str>,
        after: Option<&str>,
        limit: usize,
    ) -> Result<ThreadPage, ReadError> {
        Box::pin(reading::list(&self.services, (name, tenant), after, limit)).await
    }

    /// The latest turns of a thread whose numbers are below `before`. Large values make the page shorter.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn thread_turns(
        &self,
        thread: &Thread,
        before: Option<u64>,
        limit: usize,
    ) -> Result<TurnPage, ReadError> {
        let read = reading::turns(&self.services, thread.line(), before, limit);
        self.memory().reading(read).await
    }

    /// The latest turn that has the page's message with this id, or the turn whose question that message answered. The
    /// turn may be unfinished, and retention may have removed its run.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn sent_turn(
        &self,
        thread: &Thread,
        message_id: &str,
    ) -> Result<Option<SentTurn>, ReadError> {
        let read = sent::turn(&self.services, thread.line(), message_id);
        self.memory().reading(read).await
    }

    /// As [`Runtime::thread_turns`], without the turns that were regenerated or edited. Also returns the `before` of
    /// the page before this one, if there may be one.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn sent_turns(
        &self,
        thread: &Thread,
        before: Option<u64>,
        limit: usize,
    ) -> Result<(Vec<SentTurn>, Option<u64>), ReadError> {
        let read = sent::turns(&self.services, thread.line(), before, limit);
        self.memory().reading(read).await
    }

    /// The erasure marks that a new pass carries, so that erasing its thread or its tenant revokes it.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn marks_for_pass(&self, thread: &Thread) -> Result<EraseMarks, ReadError> {
        Ok(Box::pin(marks::watch(&self.services, thread)).await?)
    }

    /// The marks of a thread now, to be compared with those of [`Runtime::marks_for_pass`].
    ///
    /// # Errors
    /// When the store fails.
    pub async fn erase_marks(&self, thread: &Thread) -> Result<EraseMarks, ReadError> {
        Ok(Box::pin(marks::read(&self.services, thread)).await?)
    }

    /// Whether a thread names a file in a message, a result or its state.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn thread_has_file(&self, thread: &Thread, file: FileId) -> Result<bool, ReadError> {
        let read = sent::has_file(&self.services, thread.line(), file);
        self.memory().reading(read).await
    }

    /// The turn that holds the line of a thread.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn thread_holder(&self, thread: &Thread) -> Result<Option<RunId>, ReadError> {
        Box::pin(reading::holder(&self.services, thread.line())).await
    }

    /// Whether a run is a message for this thread, or was one whose turn the thread still keeps.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn has_turn(&self, thread: &Thread, run: RunId) -> Result<bool, ReadError> {
        let (services, line) = (&self.services, thread.line());
        let is_own = Box::pin(erasing::line_of(services, run)).await? == Some(line);
        Ok(is_own || Box::pin(erasing::keeps(services, line, run)).await?)
    }

    /// Cancels the running turn, unless `turn` names another, and with `all` the waiting and delayed ones. Returns the
    /// runs that it has cancelled, in their order. A joined run is not among them: it ends as its turn does.
    ///
    /// # Errors
    /// When the store fails, or the node of a run does not respond.
    pub async fn stop_thread(
        &self,
        thread: &Thread,
        turn: Option<RunId>,
        all: bool,
        by: Option<Arc<str>>,
    ) -> Result<Vec<RunId>, ChangeError> {
        let (holder, others) =
            Box::pin(reading::open_runs(&self.services, thread.line(), all)).await?;
        let holder = holder.filter(|holder| turn.is_none_or(|turn| turn == *holder));
        let mut stopped = Vec::new();
        // Cancel the running turn last, so that no run starts only to be cancelled.
        for run in others.into_iter().rev().chain(holder) {
            let Some(seen) = self.summary(run).await? else {
                continue;
            };
            let port = self.runs().ok_or(ChangeError::Lost(run))?;
            let cancel = port.apply(BulkAction::Cancel, run, seen.seq, by.clone());
            match cancel.await {
                Ok(()) => stopped.push(run),
                Err(error) if error.is_retryable => return Err(ChangeError::Lost(run)),
                // The run has ended, or has joined the running turn.
                Err(_) => {}
            }
        }
        stopped.reverse();
        Ok(stopped)
    }

    /// Removes the threads that have expired, and settles what crashes have left, until it is dropped.
    pub(super) async fn keep_threads(&self) {
        let mut sweep_at = tokio::time::Instant::now() + limits::THREAD_JANITOR;
        loop {
            let mut done = upkeep::remove_expired(&self.services).await;
            if sweep_at <= tokio::time::Instant::now() {
                done = done.and(upkeep::sweep(&self.services).await);
                done = done.and(upkeep::remove_marks(&self.services).await);
                sweep_at += limits::LINE_SWEEP;
            }
            if let Err(error) = done {
                tracing::debug!(%error, "the upkeep of threads waits for its next turn");
            }
            tokio::time::sleep(limits::THREAD_JANITOR).await;
        }
    }

    /// Sends a new run with an [`Opening`] to its shard. This continues if the caller gives up, so that the node
    /// always knows whether a run that has a place in the queue may still be created.
    pub(super) fn open(&self, mut submit: Box<Submit>, opening: Box<Opening>) {
        let this = self.clone();
        background(async move {
            let (sender, answer) = oneshot::channel();
            let reply = std::mem::replace(&mut submit.reply, sender);
            let answer = this.send_opened(submit, opening, answer).await;
            // If the shard gave no answer, dropping `reply` shows the caller the same.
            if let Some(answer) = answer.transpose() {
                drop(reply.send(answer));
            }
        });
    }

    async fn send_opened(
        &self,
        mut submit: Box<Submit>,
        opening: Box<Opening>,
        answer: oneshot::Receiver<Result<Run, SubmitError>>,
    ) -> Result<Option<Run>, SubmitError> {
        let (id, thread, sent) = (submit.run, opening.thread.clone(), opening.sent.clone());
        let kind = match &*opening {
            Opening { at: Some(_), .. } => Kind::Delayed,
            Opening { state: Some(_), .. } => Kind::State,
            _ if submit.submission.accepted.claims.is_empty() => Kind::Message,
            _ => Kind::Claiming,
        };
        let accepted = &submit.submission.accepted;
        let due = opening.at.filter(|_| accepted.claims.is_empty());
        if let Some((at, claim)) = opening.at.zip(accepted.claims.first()) {
            let scope = Scope::of(&self.services, Some(&accepted.labels));
            delayed::announce(&self.services, (id, Round(1)), (&scope, claim), at).await?;
        }
        submit.opening.push(Command::Open(opening));
        let mut entry = None;
        if let Some(thread) = &thread {
            let term = self.services.terms.get(id.shard());
            let epoch = term.ok_or(SubmitError::NotOwner(id.shard()))?.epoch();
            let new = Entry::new(&self.services, thread, ((id, Round(1)), epoch), kind);
            let new = new.sent_as(sent.as_ref()).due_at(due);
            match entry.insert(new).enter().await.map_err(read_to_submit)? {
                Entered::Admitted(with) => submit.opening.push(Command::AdmitTurn(Round(1), with)),
                Entered::Waits => {}
                Entered::Exists => return Err(SubmitError::Exists(id)),
                Entered::Reused => return Err(SubmitError::KeyReused(id)),
                Entered::Refused(refusal) => return Err(refusal.into()),
            }
            submit.epoch = Some(epoch);
        }
        self.send(id, ShardMsg::Submit(submit));
        let answer = answer.await.ok().transpose();
        if let Some(entry) = entry.filter(|_| answer.as_ref().is_err_and(has_left_nothing)) {
            Box::pin(entry.withdraw()).await;
        }
        answer
    }

    /// Retries a run of a thread, and puts it back into the queue under its old number.
    pub(super) async fn reopen_turn(
        &self,
        (id, round): (RunId, Round),
        (thread, kind, due): (&Thread, Kind, Option<Timestamp>),
        change: Change,
    ) -> Result<Run, ChangeError> {
        let term = self.services.terms.get(id.shard());
        let epoch = term.ok_or(ChangeError::Elsewhere(id.shard()))?.epoch();
        let mut entry = Entry::new(&self.services, thread, ((id, round), epoch), kind).due_at(due);
        match entry.enter().await? {
            Entered::Refused(refusal) => return Err(refusal.into()),
            Entered::Reused => return Err(ChangeError::Lost(id)),
            Entered::Admitted(_) | Entered::Waits | Entered::Exists => {}
        }
        let changed = self.apply(id, change).await;
        // After the other errors the round may still begin.
        if let Err(ChangeError::Rejected(_) | ChangeError::TooMany { .. }) = &changed {
            entry.withdraw().await;
        }
        changed
    }
}

/// Whether this error guarantees that the refused run's events will never be written.
fn has_left_nothing(error: &SubmitError) -> bool {
    matches!(
        error,
        SubmitError::TooMany { .. }
            | SubmitError::Stopping
            | SubmitError::Exists(_)
            | SubmitError::Store(
                Error::Erased(_) | Error::DiskReserve { .. } | Error::Limit { .. }
            )
    )
}
