//! Streams the text that a worker produces during a task to the clients that follow its run. Text can also come from a
//! *local call*, which runs in the process of a workflow's function. Only the run knows the step and attempt (the
//! *place*) to which that text belongs.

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
    /// Streams pieces of text in order, and drops the pieces of attempts that have ended. Returns false if a piece did
    /// not reach its task, in which case all pieces must be sent again.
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
