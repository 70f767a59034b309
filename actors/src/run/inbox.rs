//! Serves an inbox call, with which the running turn of a thread takes messages that arrived after it began. Each
//! message is a run that waits in the thread's queue (its *line*). A message that is taken *joins* the turn instead of
//! running on its own. A `Look` is one check of the queue.
//!
//! No run joins before the call ends, so a message can be cancelled while the call is still collecting. A run joins the
//! turn and not the call, so a look that is lost or late does no harm.

use std::sync::Arc;

use crane_core::run::{Command, Gathered, Gathering, InboxMessage};
use crane_core::{RunId, Timestamp, limits};
use futures_util::{StreamExt as _, stream};
use tokio::sync::Notify;

use super::RunState;
use crate::mail::queued::Queued;
use crate::mail::run::RunMsg;
use crate::mail::shards::ShardMsg;
use crate::step::services::Services;
use crate::support::background::background;
use crate::support::error::ReadError;
use crate::triggers::threads::waiting::waiting_messages;

type Failure = Box<dyn std::error::Error + Send + Sync>;

struct Look {
    services: Arc<Services>,
    turn: RunId,
    gathering: Box<Gathering>,
}

impl RunState {
    /// Checks the queue in the background. The actor stays alive until that responds, but not to wait for later
    /// arrivals.
    pub(super) fn gather(&mut self, gathering: Box<Gathering>) {
        self.work.open_orders += 1;
        let (me, shard, term) = (self.me.clone(), self.shard.clone(), self.term.clone());
        let (turn, step, attempt) = (self.run.id, gathering.step, gathering.attempt);
        let look = Look {
            services: self.services.clone(),
            turn,
            gathering,
        };
        let input = move |gathered| Command::Gathered(step, attempt, gathered);
        let work = async move {
            let arrival = look.arrival();
            // Subscribes before it looks, so that no arrival is missed.
            let arrived = arrival.as_deref().map(Notify::notified);
            let gathered = look.gather().await;
            let next = match gathered {
                Gathered::Later(at) => Some(at),
                _ => None,
            };
            me.send(RunMsg::Responded(input(gathered)));
            if let Some(((arrival, arrived), at)) = arrival.as_deref().zip(arrived).zip(next) {
                let time = at.since(look.now());
                if tokio::time::timeout(time, look.until_full(arrival, arrived))
                    .await
                    .is_ok()
                {
                    let now = Queued::silent(input(Gathered::Later(look.now())));
                    shard.send(ShardMsg::Deliver(turn, now));
                }
            }
        };
        background(async move {
            tokio::select! {
                () = term.closing() => {}
                () = Box::pin(work) => {}
            }
        });
    }
}

impl Look {
    fn now(&self) -> Timestamp {
        self.services.clock.now()
    }

    fn arrival(&self) -> Option<Arc<Notify>> {
        let arrival = || self.services.threads.arrival(self.gathering.thread.line());
        self.gathering.awaits_arrivals().then(arrival)
    }

    /// Resolves when a message has arrived, and the line has enough for the limit of the call.
    async fn until_full(&self, arrival: &Notify, first: impl Future<Output = ()>) {
        let Gathering {
            thread, delivered, ..
        } = &*self.gathering;
        first.await;
        loop {
            let next = arrival.notified();
            let Ok(waiting) = waiting_messages(&self.services, thread, self.turn).await else {
                return;
            };
            let all = waiting
                .again
                .iter()
                .map(|it| &it.run_id)
                .chain(&waiting.runs);
            let new = all.filter(|run| !delivered.contains(run)).count();
            if self.gathering.is_full(new) {
                return;
            }
            next.await;
        }
    }

    async fn gather(&self) -> Gathered {
        self.try_gather().await.unwrap_or_else(|error| {
            tracing::info!(run_id = %self.turn, %error, "messages were not read, and will be read again");
            Gathered::Later(self.now().after(limits::GATHER_PAUSE))
        })
    }

    async fn try_gather(&self) -> Result<Gathered, Failure> {
        // Read the time first, so that the call never ends at a time up to which it has not seen all messages.
        let now = self.now();
        let (mut found, again) = self.find().await?;
        if let Some(at) = self.gathering.next_look(&found, now) {
            return Ok(Gathered::Later(at));
        }
        let new = Vec::from_iter(found.iter().skip(again).map(|message| message.run_id));
        found.truncate(again + self.join(new).await?);
        // The limit may have been reached only by counting a run that did not join.
        if self.gathering.next_look(&found, now).is_some() {
            return Ok(Gathered::Later(now.after(limits::GATHER_PAUSE)));
        }
        let mut messages = Vec::new();
        for mut message in found {
            message.input = match self.services.payloads.whole(&message.input).await {
                // A damaged message should fail its own turn, and not this one.
                Err(error) if error.is_damage() => break,
                input => input?,
            };
            messages.push(message);
        }
        Ok(Gathered::Messages(messages))
    }

    /// The messages that the call may take, and how many at the front the turn already had before it was retried.
    async fn find(&self) -> Result<(Vec<InboxMessage>, usize), Failure> {
        let (gathering, mut found) = (&*self.gathering, Vec::new());
        let waiting = waiting_messages(&self.services, &gathering.thread, self.turn).await?;
        let is_new = |run: &RunId| !gathering.delivered.contains(run);
        for earlier in waiting.again.into_iter().filter(|it| is_new(&it.run_id)) {
            let message = InboxMessage::new(earlier.run_id, earlier.input, earlier.created_at);
            if !gathering.add(&mut found, message) {
                let again = found.len();
                return Ok((found, again));
            }
        }
        let again = found.len();
        for id in waiting.runs.into_iter().filter(is_new) {
            let run = match self.services.load(id).await.map_err(ReadError::from) {
                Err(error) if error.is_damage() => break,
                run => run?,
            };
            let message = run.and_then(|run| gathering.message_of(&run));
            if !message.is_some_and(|message| gathering.add(&mut found, message)) {
                break;
            }
        }
        Ok((found, again))
    }

    /// Joins these runs to the turn. Returns how many joined before the first that did not; the runs after that one
    /// stay in the queue.
    async fn join(&self, wanted: Vec<RunId>) -> Result<usize, Failure> {
        if wanted.is_empty() {
            return Ok(0);
        }
        let runs = self.services.runs().ok_or("the node is starting")?;
        let joins = Vec::from_iter(wanted.into_iter().map(|run| runs.join(run, self.turn)));
        let (mut joins, mut count) = (stream::iter(joins).buffered(limits::GATHER_JOINS), 0);
        while let Some(joined) = joins.next().await {
            match joined {
                Ok(true) => count += 1,
                Err(error) if error.is_retryable => return Err(error.into()),
                Ok(false) | Err(_) => break,
            }
        }
        Ok(count)
    }
}
