//! Streams the text that a worker produces during a task to the clients that follow its run.

use std::sync::Arc;

use crane_core::run::Command;
use crane_store::Error;
use tokio::sync::oneshot;

use super::results::Journals;
use super::service::TaskService;
use crate::mail::queued::{Queued, Reply};
use crate::tasks::messages::{SessionId, TaskText, TaskTexts};
use crate::tasks::queues::text::{Streamed, TextPlace};
use crate::tasks::token::TaskId;

impl TaskService {
    /// Streams pieces of text in their order; those of attempts that have ended are dropped. Returns false if one has
    /// not reached its task, and all are to be sent again.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn stream(&self, sent: &TaskTexts) -> Result<bool, Error> {
        let (seal, journals) = (self.seal().await?, Journals::default());
        for piece in &sent.texts {
            let Some(id) = self.open(&seal, &piece.task).await? else {
                continue;
            };
            let is_done = self.stream_piece(id, sent.session.as_ref(), piece).await
                || !self.0.services.is_elsewhere(id.run.shard())
                    && self.0.stored_end_in(id, &journals).await?.is_some();
            if !is_done {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn stream_piece(
        &self,
        id: TaskId,
        session: Option<&SessionId>,
        piece: &TaskText,
    ) -> bool {
        let services = &self.0.services;
        let stream = |place| {
            let mut queues = services.tasks.lock();
            queues.stream((id, session), piece, place, &services.texts)
        };
        match (stream(None), &piece.call) {
            (Streamed::NeedsPlace, Some(call)) => match self.locate(id, call.clone()).await {
                Ok(Some(place)) => stream(Some(place)) == Streamed::Done,
                Ok(None) => true,
                Err(_) => false,
            },
            (streamed, _) => streamed == Streamed::Done,
        }
    }

    /// Asks the run for the running attempt of a local call.
    fn locate(&self, id: TaskId, call: Arc<str>) -> oneshot::Receiver<Option<TextPlace>> {
        let (sender, place) = oneshot::channel();
        let queued = Queued {
            input: Command::TimerFired,
            by: None,
            reply: Reply::Place(id, call, sender),
        };
        self.0.shards.deliver(id.run, queued);
        place
    }
}
