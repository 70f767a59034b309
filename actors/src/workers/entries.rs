//! The way of entries from the task service to their runs, and of the answers back.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crane_core::event::TaskLease;
use crane_core::run::Input;
use crane_core::workflow::{Answer, AnswerStatus, Entry, EntryInput, OverReason};
use crane_core::{ToolName, limits};
use crane_store::Error;
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::service::TaskService;
use super::{catalog, hiding};
use crate::mail::queued::{Queued, Reply};
use crate::mail::shards::ShardMsg;
use crate::support::error::ReadError;
use crate::tools::tasks::messages::{Entries, SessionId};
use crate::tools::tasks::token::TaskId;
use crate::triggers::schedules::state::is_name;

impl TaskService {
    /// Has the runs of this node decide entries; one answer for each, in order. An entry that is not durable in time
    /// gets `later`. Dropping the future takes nothing back.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn enter(&self, sent: Entries) -> Result<Vec<Answer>, Error> {
        let (services, seal) = (&self.0.services, self.seal().await?);
        services
            .tasks
            .lock()
            .renew(&sent.session, services.clock.now());
        self.learn_tools(&sent.entries).await?;
        let (session, room, until) = (&sent.session, sent.room, Instant::now() + sent.wait);
        let each = sent.entries.into_iter().map(|mut entry| {
            let id = seal.open(&entry.task);
            async move {
                let Some(id) = id else {
                    return Answer::over(OverReason::Stale);
                };
                hiding::hide_in(&services.secrets, &mut entry);
                let may_be_kept = entry.suspend && services.admission.has_caps();
                let decided = timeout_at(until, self.decide(input(id, session, room, entry), id));
                let answer = decided.await.unwrap_or_else(|_| Answer::later());
                // A function that waits for a cap is not suspended, and a full worker would ask again at once.
                if may_be_kept && answer.status == AnswerStatus::Ok && answer.ready.is_empty() {
                    tokio::time::sleep(limits::TASK_SWEEP).await;
                }
                self.with_values(id, answer).await
            }
        });
        let answers = join_all(each).await;
        for answer in &answers {
            services.metrics.entries.count(answer.status);
        }
        Ok(answers)
    }

    /// Reads the declarations of called tools that this node does not know: another one may have stored them just now.
    async fn learn_tools(&self, entries: &[Entry]) -> Result<(), Error> {
        let services = &self.0.services;
        let calls = entries.iter().flat_map(|entry| &entry.calls);
        let named = calls.filter_map(|call| call.tool.as_deref().or(call.workflow.as_deref()));
        let unknown: BTreeSet<_> = named
            .filter(|name| services.tools.get(name).is_none() && is_name(name))
            .collect();
        match Vec::from_iter(unknown).as_slice() {
            [] => Ok(()),
            [name] => Box::pin(catalog::restore(services, Some(&ToolName::new(*name)))).await,
            _ => Box::pin(catalog::restore(services, None)).await,
        }
    }

    async fn decide(&self, input: Box<EntryInput>, id: TaskId) -> Answer {
        let (sender, answer) = oneshot::channel();
        let queued = Queued {
            input: Input::Entry(input),
            by: None,
            reply: Reply::Entry(id, sender),
        };
        self.0
            .shards
            .send(id.run.shard(), ShardMsg::Deliver(id.run, queued));
        if let Ok(answer) = answer.await {
            return answer;
        }
        // The run's actor ended before it got to it, or retention has removed the run.
        match self.0.services.store.summary(id.run).await {
            Ok(None) => Answer::over(OverReason::Stale),
            Ok(Some(_)) | Err(_) => Answer::later(),
        }
    }

    /// The answer with the values of its references.
    async fn with_values(&self, id: TaskId, mut answer: Answer) -> Answer {
        let mut failure = None;
        for value in answer
            .values_mut()
            .filter(|value| value.reference().is_some())
        {
            match Box::pin(self.0.services.payloads.whole(value)).await {
                Ok(whole) => *value = whole,
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
        }
        let Some(error) = failure else { return answer };
        self.note_unreadable(id, &error);
        Answer::later()
    }

    /// Logs that a value of a record cannot be read, and fails the run if the store has lost it.
    pub(crate) fn note_unreadable(&self, id: TaskId, error: &ReadError) {
        tracing::warn!(run_id = %id.run, %error, "the record of a workflow cannot be read");
        if error.is_damage() {
            let poison = Queued::silent(Input::Poison(crate::support::payloads::DAMAGED.into()));
            self.0
                .shards
                .send(id.run.shard(), ShardMsg::Deliver(id.run, poison));
        }
    }
}

/// The lease only names the session. The run's actor replaces it with the one that the queues have.
fn input(id: TaskId, session: &SessionId, room: usize, entry: Entry) -> Box<EntryInput> {
    Box::new(EntryInput {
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
