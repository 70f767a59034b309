//! Delivers *entries* to their runs, and returns the runs' answers to the worker. An entry is the message in which a
//! workflow's function reports its new calls and results. It names its task by a signed token, which the *seal*
//! verifies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crane_core::event::TaskLease;
use crane_core::limits;
use crane_core::run::Command;
use crane_core::workflow::{Answer, AnswerStatus, OverReason, ReceivedEntry, WorkflowEntry};
use crane_store::Error;
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::late::{self, Report};
use super::service::TaskService;
use super::{catalog, hiding, late_warnings, upgrades};
use crate::mail::queued::{Queued, Reply};
use crate::support::error::ReadError;
use crate::support::memory::clients::Taker;
use crate::tasks::messages::{EntryBatch, SessionId};
use crate::tasks::token::TaskId;

impl TaskService {
    /// Passes entries to this node's runs, and returns one answer for each, in order. An entry that is not durable in
    /// time gets the answer `later`. Dropping the future cancels nothing.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    #[doc(hidden)]
    pub async fn take_entries(&self, mut sent: EntryBatch) -> Result<Vec<Answer>, Error> {
        let (services, seal) = (&self.0.services, self.seal().await?);
        services
            .tasks
            .lock()
            .renew(&sent.session, services.clock.now());
        let calls = sent.entries.iter().flat_map(|entry| &entry.calls);
        let called = calls.filter_map(|call| call.tool.as_deref().or(call.workflow.as_deref()));
        catalog::learn(services, &Vec::from_iter(called)).await?;
        upgrades::fit_to_cluster(services, &mut sent.entries).await?;
        let mut ids = Vec::with_capacity(sent.entries.len());
        for entry in &sent.entries {
            ids.push(self.open(&seal, &entry.task).await?);
        }
        let (session, room, until) = (&sent.session, sent.room, Instant::now() + sent.wait);
        let may_be_kept = services.admission.has_caps();
        let (mut entries, mut sent) = (sent.entries.into_iter().zip(ids), Vec::new());
        while entries.len() > 0 {
            if !sent.is_empty() {
                tokio::task::yield_now().await;
            }
            let group = entries.by_ref().take(limits::ENTRIES_TOGETHER);
            let each = group.map(|(mut entry, id)| {
                let id = id?;
                hiding::hide_in(&services.secrets, &mut entry);
                Some((
                    id,
                    entry.suspend,
                    Vec::from_iter(entry.results.iter().filter_map(Report::of_call)),
                    entry.if_cancelled.clone(),
                    self.send(input(id, session, room, entry), id),
                ))
            });
            // Wake the store's writer only after the whole group is sent, so that it takes up the events of all these
            // entries at once, and syncs once.
            crane_store::wake_together(|| sent.extend(each));
        }
        let (mut answers, mut is_kept) = (Vec::with_capacity(sent.len()), false);
        let mut refused = Vec::new();
        // Await the last answer first. It arrives last, so this task is woken only once.
        for each in sent.into_iter().rev() {
            let Some((id, suspends, reports, skipped, answer)) = each else {
                answers.push((None, Answer::over(OverReason::Stale)));
                continue;
            };
            let decided = timeout_at(until, self.decided(id, answer)).await;
            let mut answer = decided.unwrap_or_else(|_| Answer::later());
            if is_cut_short(&answer) {
                refused.extend(reports.into_iter().map(|report| (id, report)));
                late_warnings::keep(services, id, &skipped, &mut answer).await;
            }
            is_kept |= suspends && answer.status == AnswerStatus::Ok && answer.ready.is_empty();
            answers.push((Some(id), answer));
        }
        if !late::keep_refused(services, refused).await {
            return Ok(vec![Answer::later(); answers.len()]);
        }
        // Delay the answer if a function asked to be suspended and was kept running, as happens while it waits for a
        // cluster-wide limit. Otherwise a worker without free slots would ask again at once.
        if may_be_kept && is_kept {
            tokio::time::sleep(limits::TASK_SWEEP).await;
        }
        Ok(self.complete(answers).await)
    }

    /// Puts the answers, which are in reverse order, into the form in which their worker gets them.
    async fn complete(&self, mut answers: Vec<(Option<TaskId>, Answer)>) -> Vec<Answer> {
        let with_references = answers.iter_mut().filter_map(|(id, answer)| {
            let has_references = answer.values_mut().any(|value| value.reference().is_some());
            let id = id.filter(|_| has_references)?;
            Some(self.add_values(id, answer))
        });
        let reads: Vec<_> = with_references.collect();
        join_all(reads).await;
        let answers: Vec<_> = answers
            .into_iter()
            .rev()
            .map(|(_, answer)| answer)
            .collect();
        for answer in &answers {
            self.0.services.metrics.entries.count(answer.status);
        }
        answers
    }

    fn send(&self, input: Box<ReceivedEntry>, id: TaskId) -> oneshot::Receiver<Answer> {
        let (sender, answer) = oneshot::channel();
        let queued = Queued {
            input: Command::Entry(input),
            by: None,
            reply: Reply::Entry(id, sender),
        };
        self.0.shards.enter(id.run, queued);
        answer
    }

    async fn decided(&self, id: TaskId, answer: oneshot::Receiver<Answer>) -> Answer {
        if let Ok(answer) = answer.await {
            return answer;
        }
        // The run's actor ended before it got to it, or retention has removed the run.
        match self.0.services.store.summary(id.run).await {
            Ok(None) => Answer::over(OverReason::Stale),
            Ok(Some(_)) | Err(_) => Answer::later(),
        }
    }

    /// Replaces the references in an answer with their values.
    async fn add_values(&self, id: TaskId, answer: &mut Answer) {
        let payloads = &self.0.services.payloads;
        let bytes: usize = answer.values_mut().map(|value| value.size()).sum();
        let _room = payloads.room_for(Taker::Worker, bytes).await;
        let mut failure = None;
        for value in answer
            .values_mut()
            .filter(|value| value.reference().is_some())
        {
            match Box::pin(payloads.read(value)).await {
                Ok(whole) => *value = whole,
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
        }
        if let Some(error) = failure {
            self.note_unreadable(id, &error);
            *answer = Answer::later();
        }
    }

    /// Logs that a value of a record cannot be read, and fails the run if the store has lost it.
    pub(crate) fn note_unreadable(&self, id: TaskId, error: &ReadError) {
        tracing::warn!(run_id = %id.run, %error, "the record of a workflow cannot be read");
        if error.is_damage() {
            let poison = Queued::silent(Command::Poison(crate::support::payloads::DAMAGED.into()));
            self.0.shards.deliver(id.run, poison);
        }
    }
}

/// Whether the attempt of a function has ended without its worker, so that the results of the entry may not count.
fn is_cut_short(answer: &Answer) -> bool {
    matches!(
        answer.reason,
        Some(OverReason::Stale | OverReason::RunCancelled | OverReason::Timeout)
    )
}

/// Builds the run's input for an entry. Its lease is a placeholder that only names the session, and the run's actor
/// replaces it with the lease from the task queues.
fn input(id: TaskId, session: &SessionId, room: usize, entry: WorkflowEntry) -> Box<ReceivedEntry> {
    Box::new(ReceivedEntry {
        step: id.step,
        attempt: id.attempt,
        worker: None,
        lease: Arc::new(TaskLease {
            session: Some(session.clone()),
            taken_at: crane_core::Timestamp(0),
            length: Duration::ZERO,
            is_once: false,
        }),
        code_version: None,
        room,
        entry,
        withheld: BTreeSet::new(),
    })
}
