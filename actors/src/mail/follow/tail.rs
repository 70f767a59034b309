//! Streams a run's events in batches (*pieces*) without folding them, for readers that only pass them on. Stored events
//! come from the store, and new ones from the *hub*, which broadcasts them in memory. A *round* of a run lasts until
//! the run ends, and a retry opens the next one.
//!
//! A reader that is slower than its run gets [`TailItem::Lagged`] and delays nobody: it holds one piece,
//! and the hub forgets batches when [`limits::STREAM_BACKLOG`] newer ones have come.

use std::sync::Arc;

use crane_core::delta::{LivePiece, StepDelta};
use crane_core::run::graph::Graph;
use crane_core::run::view::{Rounds, ValueBudget};
use crane_core::{Json, Plan, Record, RunId, Seq, Timestamp, limits};
use crane_store::{RunImage, codec};
use tokio::sync::broadcast::error::RecvError;

use super::text::{TextCursor, TextReader};
use crate::support::error::ReadError;
use crate::support::hub::{EventBatch, Subscription};
use crate::support::term::ShardTerm;
use crate::tools::services::Services;

/// What a reader gets next.
#[derive(Clone, Debug)]
pub enum TailItem {
    /// The next events after those that the reader has.
    Events(Piece),
    /// Streamed text of running attempts, if the reader asked for text.
    Text(Vec<StepDelta>),
    /// The reader was too slow for the run. Nothing is lost, since the store has the remaining events.
    Lagged,
    /// The current round of the run has ended, and the reader has every event.
    Ended,
}

impl TailItem {
    fn text(pieces: Vec<LivePiece>) -> Self {
        Self::Text(pieces.into_iter().map(LivePiece::into_released).collect())
    }
}

/// Consecutive events, with what is needed to show them.
#[derive(Clone, Debug)]
pub struct Piece {
    /// The events; not empty.
    pub batch: Arc<EventBatch>,
    /// The plan of the run, once there is one.
    pub plan: Option<Arc<Plan>>,
    /// The parts of the run, which say where each step belongs.
    pub graph: Arc<Graph>,
    /// The round before the first of the events.
    pub rounds: Rounds,
}

/// Hands on the events of one run as they become durable.
#[derive(Debug)]
pub struct Tail {
    services: Arc<Services>,
    /// This node's ownership of the run's shard, if that can end.
    term: Option<Arc<ShardTerm>>,
    subscription: Subscription,
    run: RunId,
    /// The last event that was handed out or skipped.
    seen: Seq,
    /// Whether the event `seen` ended a round.
    ended: bool,
    plan: Option<Arc<Plan>>,
    graph: Arc<Graph>,
    rounds: Rounds,
    /// Read from the store and not handed out yet.
    ready: Vec<Record>,
    /// Whether the store has more events after those in `ready`.
    behind: bool,
    /// Limits the values that are shown in each piece; `None` leaves them as they are stored.
    budget: Option<ValueBudget>,
    /// The last event that was stored when the reader came.
    came_at: Seq,
    /// The run's time of creation, which distinguishes it from a later run with the same id.
    created_at: Timestamp,
    text: TextReader,
}

impl Tail {
    /// Follows `run` from the event after `after`, or from its end if it is not there yet; `None`
    /// when there is no such run.
    pub(crate) async fn open(
        services: Arc<Services>,
        run: RunId,
        after: Seq,
    ) -> Result<Option<Self>, ReadError> {
        let term = services.watched(run.shard())?;
        Self::of(services, term, run, after).await
    }

    /// The events of `run` that are stored, whichever node owns it.
    pub(crate) async fn stored(
        services: Arc<Services>,
        run: RunId,
        after: Seq,
    ) -> Result<Option<Self>, ReadError> {
        Self::of(services, None, run, after).await
    }

    async fn of(
        services: Arc<Services>,
        term: Option<Arc<ShardTerm>>,
        run: RunId,
        after: Seq,
    ) -> Result<Option<Self>, ReadError> {
        let subscription = services.hub.subscribe(run);
        let mut tail = Self {
            services,
            term,
            subscription,
            run,
            seen: Seq(0),
            ended: false,
            plan: None,
            graph: Arc::default(),
            rounds: Rounds::default(),
            ready: Vec::new(),
            behind: false,
            budget: None,
            came_at: Seq(0),
            created_at: Timestamp::default(),
            text: TextReader::new(run),
        };
        let Some(image) = tail.services.store.load(run).await? else {
            return Ok(None);
        };
        tail.came_at = image.summary.seq;
        tail.created_at = image.summary.created_at;
        tail.take(&image, after)?;
        Ok(Some(tail))
    }

    /// From now on values have the form that users see; each piece has this budget for them.
    pub fn show_values(&mut self, budget: ValueBudget) {
        self.budget = Some(budget);
    }

    /// From now on the reader gets the text of all attempts that had not ended when it came.
    pub fn show_text(&mut self) {
        self.text.set(
            &self.services.texts,
            Some(TextCursor::default()),
            self.came_at,
        );
    }

    /// Resumes the streamed text for a reader that came earlier and has the text up to `cursor`. With `None`, the
    /// reader gets no text.
    pub fn resume_text(&mut self, cursor: Option<TextCursor>) {
        self.text.set(&self.services.texts, cursor, Seq(0));
    }

    /// How much text the reader has, if it gets any.
    pub fn text_cursor(&self) -> Option<TextCursor> {
        self.text.cursor()
    }

    /// The last event that was handed out or skipped.
    pub fn seen(&self) -> Seq {
        self.seen
    }

    /// Whether everything that was stored so far is handed out, and the run has ended.
    pub fn is_at_end(&self) -> bool {
        self.ready.is_empty() && !self.behind && self.ended
    }

    /// The next events of those that are stored; `None` when all of them are handed out. It does
    /// not wait for the run.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn next_stored(&mut self) -> Result<Option<Piece>, ReadError> {
        if self.ready.is_empty() && self.behind {
            self.read_store().await?;
        }
        if self.ready.is_empty() {
            return Ok(None);
        }
        let end = self.text.first_end(&self.services.texts, &self.ready[1..]);
        let most = end.map_or(self.ready.len(), |end| end + 1);
        let records = match self.budget {
            Some(budget) => self.shown(budget, most).await?,
            None => {
                let rest = self.ready.split_off(most);
                std::mem::replace(&mut self.ready, rest)
            }
        };
        Ok(Some(self.hand_out(Arc::new(EventBatch::new(records)))))
    }

    /// Takes as many of the events that are ready as make a piece, with their values.
    async fn shown(
        &mut self,
        mut budget: ValueBudget,
        most: usize,
    ) -> Result<Vec<Record>, ReadError> {
        let mut bytes = 0;
        let piece = self.ready[..most].iter().take_while(|record| {
            let has_room = bytes < limits::STREAM_PIECE_BYTES;
            bytes += stored_apart(record);
            has_room
        });
        // A copy, since this future may be dropped.
        let mut records: Vec<Record> = piece.cloned().collect();
        let values = records
            .iter_mut()
            .filter_map(|record| record.event.shown_value_mut())
            .collect();
        self.services.payloads.show(values, &mut budget).await?;
        self.ready.drain(..records.len());
        Ok(records)
    }

    /// What comes next. Dropping the future loses nothing.
    ///
    /// # Errors
    /// When the store fails, or the run's shard is not this node's any more.
    pub async fn next(&mut self) -> Result<TailItem, ReadError> {
        loop {
            if self.ready.is_empty() && self.behind {
                self.read_store().await?;
            }
            if let Some(next) = self.ready.first()
                && let Some(delta) = self.text.before(&self.services.texts, next, self.seen)
            {
                return Ok(TailItem::text(vec![delta]));
            }
            if let Some(piece) = self.next_stored().await? {
                return Ok(TailItem::Events(piece));
            }
            if self.ended {
                return Ok(TailItem::Ended);
            }
            let received = tokio::select! {
                // Events published before this node lost the shard come first, and text never makes a reader lag.
                biased;
                received = self.subscription.recv() => received,
                () = over(self.term.as_deref()) => return Err(ReadError::NotOwner(self.run.shard())),
                text = self.text.next(&self.services.texts, self.seen) => return Ok(TailItem::text(text)),
            };
            match received {
                Ok(batch) => {
                    let Some(batch) = self.fresh(batch) else {
                        continue;
                    };
                    let is_whole = |record| stored_apart(record) == 0;
                    let ends_text = self
                        .text
                        .first_end(&self.services.texts, batch.records())
                        .is_some();
                    if !ends_text && (self.budget.is_none() || batch.records().iter().all(is_whole))
                    {
                        return Ok(TailItem::Events(self.hand_out(batch)));
                    }
                    self.ready = batch.records().to_vec();
                }
                Err(RecvError::Lagged(_)) => return Ok(TailItem::Lagged),
                Err(RecvError::Closed) => return Ok(TailItem::Ended),
            }
        }
    }

    /// The part of a published batch that directly follows the last returned event. After a gap, it returns `None` and
    /// sets `behind`.
    fn fresh(&mut self, batch: Arc<EventBatch>) -> Option<Arc<EventBatch>> {
        let Some(first) = batch.records().first().map(|record| record.seq) else {
            self.behind = true;
            return None;
        };
        let next = self.seen.next();
        if first > next {
            self.behind = true;
            return None;
        }
        if first == next {
            return Some(batch);
        }
        // The batch was published while the store was being read, so it overlaps with known events.
        let rest: Vec<Record> = batch
            .records()
            .iter()
            .filter(|record| record.seq >= next)
            .cloned()
            .collect();
        (!rest.is_empty()).then(|| Arc::new(EventBatch::new(rest)))
    }

    /// Reads the stored events after the last returned one.
    async fn read_store(&mut self) -> Result<(), ReadError> {
        // All that the hub has published until now is in the store: this reader starts without a backlog.
        self.subscription.skip();
        let image = self.services.store.load(self.run).await?;
        match image.filter(|image| image.summary.created_at == self.created_at) {
            Some(image) => self.take(&image, self.seen),
            // Retention has deleted the run.
            None => {
                self.behind = false;
                self.ended = true;
                Ok(())
            }
        }
    }

    /// Skips the events up to `after`, and keeps as many of the following ones as make one piece.
    fn take(&mut self, image: &RunImage, after: Seq) -> Result<(), ReadError> {
        self.behind = false;
        let mut records = codec::decode_from(&image.events.bytes, self.seen);
        let mut start = None;
        while let Some(record) = records.next() {
            let record = record?;
            if record.seq <= after {
                self.note(&record);
                continue;
            }
            self.ready.push(record);
            let start = *start.get_or_insert(records.offset());
            if records.offset() - start >= limits::STREAM_PIECE_BYTES {
                self.behind = true;
                break;
            }
        }
        Ok(())
    }

    fn hand_out(&mut self, batch: Arc<EventBatch>) -> Piece {
        let rounds = self.rounds;
        for record in batch.records() {
            self.note(record);
        }
        Piece {
            batch,
            plan: self.plan.clone(),
            graph: self.graph.clone(),
            rounds,
        }
    }

    /// Remembers what later events need to be shown.
    fn note(&mut self, record: &Record) {
        self.seen = record.seq;
        self.text.note(record);
        self.ended = record.event.is_terminal();
        self.rounds.of(record);
        if let Some(source) = record.event.plan() {
            self.plan = self.services.load_plan(source);
            self.graph = Arc::new(self.plan.as_deref().map(Graph::of).unwrap_or_default());
        }
        if let Some(plan) = &mut self.plan {
            crane_core::Plan::follow(plan, record);
            Graph::follow(&mut self.graph, plan, record);
        }
    }
}

/// Resolves when this node does not own the run any more.
async fn over(term: Option<&ShardTerm>) {
    match term {
        Some(term) => term.over().await,
        None => std::future::pending().await,
    }
}

/// Bytes of the payload that an event names.
fn stored_apart(record: &Record) -> usize {
    let payload = record.event.value().and_then(Json::reference);
    payload.map_or(0, |payload| payload.bytes)
}
