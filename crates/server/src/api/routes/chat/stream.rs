//! Streams a chat's answers to a page, in either protocol. The response follows a list (its *plan*) of the thread's
//! runs (*turns*), and sends what the page lacks of each. An answer is *at rest* when it has ended or waits for the
//! page. While a turn is queued, `holder` watches the turn at the head of the queue, which may ask the page something.
//! The *pass* is the page's token.
//!
//! ```text
//!   next turn of the plan ──> tell what the page lacks ──> at rest? ── the run has ended ──> next turn, or the end
//!                               ^                            │ no  └── it asks the page ───> the end
//!                               └── an event, or text <──────┘
//! ```
//!
//! All work happens when the connection asks for more, so nothing is queued for a slow reader.

mod holder;
pub(super) mod plan;
mod turn;

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use crane_actors::memory::Memory;
use crane_actors::passes::Pass;
use crane_core::run::view::chat::Answer;
use crane_core::{RunId, limits};
use crane_router::RouteError;
use tokio::time::{Instant, sleep_until};

use super::difference::{Baseline, Diverged};
use super::encoder::{Cut, Encoder, Reach};
use super::history::{self, Format, Page};
use crate::api::http::error::ApiError;
use crate::api::routes::events::{self, Subscriber};
use crate::api::routes::followed::COMMENT;
use crate::api::state::Api;
use crate::life::Phase;
use holder::Watch;
use plan::{Plan, Wanted, Which};
use turn::{Current, Turn};

struct Stream {
    api: Api,
    pass: Arc<Pass>,
    plan: Plan,
    encoder: Box<dyn Encoder>,
    /// The turn that is being followed. Everything that is known of it so far was written to the stream.
    turn: Option<Box<Turn>>,
    holder: Watch,
    /// Events that are not handed to the connection yet.
    out: String,
    has_answered: bool,
    /// Whether the page may lack messages outside of the current answer, or have them in another order.
    is_stale: bool,
    is_over: bool,
    expires: Instant,
    _subscriber: Subscriber,
}

/// Builds the response that streams the turns of `plan`, at most until the pass expires.
pub(super) fn respond(
    api: Api,
    pass: Arc<Pass>,
    plan: Plan,
    mut encoder: Box<dyn Encoder>,
) -> Response {
    let mut out = String::new();
    encoder.open(&mut out);
    let stream = Box::new(Stream {
        expires: Instant::now() + pass.until.since(api.node.runtime().now()),
        is_stale: plan.baseline.is_none(),
        api,
        pass,
        plan,
        encoder,
        turn: None,
        holder: Watch::Unknown,
        out,
        has_answered: false,
        is_over: false,
        _subscriber: Subscriber::new(),
    });
    let events = futures_util::stream::unfold(stream, async |mut stream| {
        let text = Box::pin(stream.next()).await?;
        Some((Ok::<_, Infallible>(Bytes::from(text)), stream))
    });
    events::respond(Body::from_stream(events))
}

impl From<ApiError> for Cut {
    fn from(error: ApiError) -> Self {
        let (detail, cause) = (&error.detail, &error.cause);
        tracing::warn!(detail, cause, "the stream of a chat was cut short");
        Self::Lost
    }
}

impl From<RouteError> for Cut {
    fn from(error: RouteError) -> Self {
        ApiError::from(error).into()
    }
}

impl Stream {
    fn memory(&self) -> Memory {
        self.api.node.runtime().memory().clone()
    }

    /// The next events; `None` at the end.
    async fn next(&mut self) -> Option<String> {
        if self.is_over {
            return None;
        }
        let (life, expires) = (self.api.life.clone(), self.expires);
        let worked = match Instant::now() < expires {
            false => Err(Cut::Expired),
            true => tokio::select! {
                biased;
                worked = self.work() => worked,
                () = sleep_until(expires) => Err(Cut::Expired),
                () = life.reached(Phase::Closing) => Err(Cut::Stopping),
            },
        };
        if self.is_over || worked.is_err() {
            (self.is_over, self.turn) = (true, None);
            self.encoder.close(worked.err(), &mut self.out);
        }
        Some(std::mem::take(&mut self.out))
    }

    /// Goes on until there is something to send.
    async fn work(&mut self) -> Result<(), Cut> {
        let comment = Instant::now() + limits::STREAM_HEARTBEAT;
        while self.out.is_empty() && !self.is_over {
            match self.turn.take() {
                Some(turn) => self.listen(turn, comment).await?,
                None => self.memory().reading(self.next_turn()).await?,
            }
        }
        Ok(())
    }

    async fn next_turn(&mut self) -> Result<(), Cut> {
        self.holder = Watch::Unknown;
        let Some(wanted) = self.plan.turns.pop_front() else {
            self.refresh().await?;
            self.is_over = true;
            return self
                .plan
                .lacks_earlier
                .then_some(Cut::More)
                .map_or(Ok(()), Err);
        };
        if self.has_answered && self.encoder.reach() == Reach::Answer {
            return Err(Cut::More);
        }
        let is_continued = matches!(wanted.answer, Which::Named(_));
        let Some(turn) = Turn::open(&self.api, &self.pass, wanted).await? else {
            (self.plan.baseline, self.is_stale) = (None, true);
            return is_continued.then_some(Cut::Lost).map_or(Ok(()), Err);
        };
        let is_waiting = turn.answers().next().is_none();
        if is_waiting {
            self.refresh().await?;
            // Some proxies pass the headers on only with the first bytes.
            self.out.push_str(COMMENT);
        }
        let is_elsewhere = matches!(&turn.wanted.answer, Which::After(id) if !turn.has_message(id));
        let is_new = self.plan.baseline.as_ref().is_some_and(Baseline::is_empty);
        if is_waiting || is_elsewhere || is_new && turn.has_waited() {
            (self.plan.baseline, self.is_stale) = (None, true);
        }
        self.tell(Box::new(turn)).await
    }

    /// Waits for new events or text of the turn, and sends the resulting changes.
    async fn listen(&mut self, mut turn: Box<Turn>, comment: Instant) -> Result<(), Cut> {
        turn.count(&self.memory());
        let is_waiting = turn.sent.is_none();
        if is_waiting {
            let asking = self.holder.asking(&self.api, &self.pass, turn.wanted.run);
            if let Some(holder) = Box::pin(asking).await? {
                self.plan.lacks_earlier = false;
                self.plan.turns.push_front(turn.wanted);
                self.plan.turns.push_front(Wanted::new(holder, Which::Last));
                return Ok(());
            }
        }
        tokio::select! {
            biased;
            () = sleep_until(comment) => self.out.push_str(COMMENT),
            frames = turn.hear(&self.api) => {
                // If the run is erased, its event stream ends before the run does.
                let frames = frames?.ok_or(Cut::Lost)?;
                return self.memory().reading(self.follow(turn, frames)).await;
            }
            frames = self.holder.hear(&self.api), if is_waiting => {
                Box::pin(self.holder.read(frames?)).await?;
            }
        }
        self.turn = Some(turn);
        Ok(())
    }

    async fn follow(&mut self, mut turn: Box<Turn>, frames: Bytes) -> Result<(), Cut> {
        turn.read(&frames).await?;
        self.tell(turn).await
    }

    /// Sends what the page lacks of a turn, and keeps following the turn if more is to come.
    async fn tell(&mut self, mut turn: Box<Turn>) -> Result<(), Cut> {
        loop {
            let sent = turn.sent.take();
            let (answer, later) = {
                let mut answers = turn.answers();
                (answers.next(), answers.next())
            };
            let Some(answer) = answer else {
                if matches!(turn.wanted.answer, Which::Named(_)) {
                    return Err(Cut::Retracted);
                }
                self.turn = (!turn.has_ended()).then_some(turn);
                return Ok(());
            };
            let named = sent.is_none().then(|| Which::Named(answer.id.clone()));
            let sent = self.tell_answer(turn.current(), answer, sent).await?;
            if !answer.status.is_at_rest() && !turn.has_ended() {
                turn.sent = Some(sent);
                if let Some(named) = named {
                    turn.wanted.answer = named;
                }
                self.turn = Some(turn);
                return Ok(());
            }
            self.encoder.rest(answer, &mut self.out);
            // A run has a further answer only after the page answered a question.
            self.plan.has_decided |= answer.id != turn.wanted.run.to_string();
            match later.map(|later| Which::Named(later.id.clone())) {
                Some(later) if self.encoder.reach() != Reach::Answer => turn.wanted.answer = later,
                None if turn.has_ended() => {
                    return Box::pin(self.look_behind(turn.wanted.run)).await;
                }
                // Turns that are queued behind a turn that asks can begin only after the page has answered.
                Some(_) | None => {
                    self.plan.turns.clear();
                    return Ok(());
                }
            }
        }
    }

    /// Sends what the page lacks of one answer, and returns the page's new baseline.
    async fn tell_answer(
        &mut self,
        turn: Current<'_>,
        answer: &Answer,
        mut sent: Option<Baseline>,
    ) -> Result<Baseline, Cut> {
        let has_snapshots = matches!(self.encoder.reach(), Reach::Snapshots(_));
        if sent.is_none() {
            (self.has_answered, self.holder) = (true, Watch::Unknown);
            self.encoder.begin(answer, &mut self.out);
            let nothing = (!has_snapshots).then(Baseline::default);
            sent = self.plan.baseline.take().or(nothing);
        }
        if let Some(mut sent) = sent
            && self.advance(&mut sent, answer).is_ok()
        {
            return Ok(sent);
        }
        if !has_snapshots {
            return Err(Cut::Retracted);
        }
        Box::pin(self.snapshot(Some(turn))).await?;
        let mut sent = Baseline::of(answer);
        let told = self.advance(&mut sent, answer);
        told.map(|()| sent).map_err(|Diverged| Cut::Retracted)
    }

    fn advance(&mut self, sent: &mut Baseline, answer: &Answer) -> Result<(), Diverged> {
        let (encoder, out) = (&mut self.encoder, &mut self.out);
        sent.advance(answer, &mut |change| encoder.change(change, out))
    }

    /// After the turn `run` has ended, adds to the plan the messages that were queued while it waited for the page's
    /// answer.
    async fn look_behind(&mut self, run: RunId) -> Result<(), Cut> {
        if std::mem::take(&mut self.plan.has_decided) && self.plan.turns.is_empty() {
            let behind = plan::behind(&self.api, &self.pass, run).await?;
            self.plan.turns.extend(behind);
        }
        Ok(())
    }

    /// Sends a snapshot if the page needs one.
    async fn refresh(&mut self) -> Result<(), Cut> {
        match self.is_stale {
            true => Box::pin(self.snapshot(None)).await,
            false => Ok(()),
        }
    }

    /// Replaces the page's messages if the protocol can. They come from the record, except for those of `current`.
    async fn snapshot(&mut self, current: Option<Current<'_>>) -> Result<(), Cut> {
        let Reach::Snapshots(turns) = self.encoder.reach() else {
            return Ok(());
        };
        let mut page = Page::read(&self.api, &self.pass, None, turns).await?;
        self.is_stale = false;
        if let Some(turn) = current {
            let run = turn.run;
            let found = page.turns.iter().position(|(other, _)| *other == run);
            match found {
                Some(position) => {
                    let messages = &mut page.turns[position].1;
                    *messages = turn.with_words(std::mem::take(messages));
                }
                None if turn.has_ended => {}
                None => {
                    let stored = history::load(&self.api, run).await?.ok_or(Cut::Lost)?;
                    let recorded = history::recorded(&self.api, &self.pass, &stored).await?;
                    page.turns.insert(0, (run, turn.with_words(recorded)));
                }
            }
            let behind = page.turns.get(found.unwrap_or(0) + 1..).unwrap_or_default();
            self.plan.add_unfinished(behind);
            // The client would append new parts after the queued messages, so it needs another snapshot later.
            self.is_stale = !turn.has_ended && !behind.is_empty();
        }
        let messages = page.encode(&self.api, &self.pass, Format::AgUi).await?;
        self.encoder.snapshot(messages, &mut self.out);
        Ok(())
    }
}
