//! Streams a run's events to a reader, from a given event on, without gaps or repeats. Stored events come from the
//! store, and new ones from the *hub*, which broadcasts them in memory. The stream stops when the run ends, which
//! closes a *round*; a retry opens the next one.
//!
//! ```text
//!   subscribe to the hub ──> read the store ──> stored events ──> events from the hub ──> end of round
//!                                 ^───────── fell behind ────────────────┘
//! ```
//!
//! [`Tail`] hands on batches of events as they are, and shares them with everybody who follows the
//! same run; [`Follower`] folds them, so that its reader sees the run as it was after each.

mod progress;
mod tail;
mod text;

use std::sync::Arc;

use crane_core::delta::{Channel, LivePiece, StepDelta};
use crane_core::{Record, Run, RunId, Seq};

use crate::support::error::{LoadError, ReadError};
use crate::tools::services::Services;

pub use crate::support::hub::{EventBatch, StepProgress};
pub use progress::ProgressReader;
pub use tail::{Piece, Tail, TailItem};
pub use text::TextCursor;

/// Reads the events of one run as they become durable. One that falls behind reads the store again
/// and misses nothing.
#[derive(Debug)]
pub struct Follower {
    tail: Tail,
    /// The fold of everything handed out, and of what `after` skipped.
    run: Run,
    /// What is being handed out, and the position of the next event in it.
    piece: Option<(Piece, usize)>,
}

impl Follower {
    /// Follows `id` from the event after `after`; `None` when there is no such run.
    pub(crate) async fn open(
        services: Arc<Services>,
        id: RunId,
        after: Seq,
    ) -> Result<Option<Self>, ReadError> {
        let Some(tail) = Tail::open(services, id, Seq(0)).await? else {
            return Ok(None);
        };
        let mut follower = Self {
            tail,
            run: Run::empty(id),
            piece: None,
        };
        while follower.run.seq < after && follower.has_stored().await? {
            follower.step()?;
        }
        Ok(Some(follower))
    }

    /// The run as it was after the last event handed out.
    pub fn run(&self) -> &Run {
        &self.run
    }

    /// Whether all events that were stored so far have been returned, and the run has ended.
    pub fn is_at_end(&self) -> bool {
        self.piece.is_none() && self.tail.is_at_end()
    }

    /// The next event; `None` after the terminal event of the current round.
    ///
    /// # Errors
    /// When the store fails, what it holds does not fold, or the run's shard is not this node's any
    /// more.
    pub async fn next(&mut self) -> Result<Option<Record>, ReadError> {
        self.read(drop).await
    }

    /// As [`Follower::next`]; the text that running steps produce before that event goes to `on_text`.
    ///
    /// # Errors
    /// As [`Follower::next`].
    pub async fn next_with_text(
        &mut self,
        on_text: impl FnMut(StepDelta),
    ) -> Result<Option<Record>, ReadError> {
        if self.tail.text_cursor().is_none() {
            self.tail.resume_text(Some(TextCursor::default()));
        }
        self.read(on_text).await
    }

    async fn read(
        &mut self,
        mut on_text: impl FnMut(StepDelta),
    ) -> Result<Option<Record>, ReadError> {
        loop {
            if self.piece.is_some() {
                return self.step();
            }
            match self.tail.next().await? {
                TailItem::Events(piece) => self.piece = Some((piece, 0)),
                TailItem::Text(deltas) => {
                    let pieces = deltas.into_iter().map(LivePiece::from_released);
                    for piece in pieces.filter(|piece| piece.channel == Channel::Text) {
                        on_text(piece.delta);
                    }
                }
                // The next read finds the gap and fills it from the store.
                TailItem::Lagged => {}
                TailItem::Ended => return Ok(None),
            }
        }
    }

    /// Whether the store has something more to hand out.
    async fn has_stored(&mut self) -> Result<bool, ReadError> {
        if self.piece.is_none() {
            self.piece = self.tail.next_stored().await?.map(|piece| (piece, 0));
        }
        Ok(self.piece.is_some())
    }

    /// Hands out one event of the piece at hand.
    fn step(&mut self) -> Result<Option<Record>, ReadError> {
        let Some((piece, position)) = self.piece.take() else {
            return Ok(None);
        };
        let Some(record) = piece.batch.records().get(position).cloned() else {
            return Ok(None);
        };
        if position + 1 < piece.batch.records().len() {
            self.piece = Some((piece.clone(), position + 1));
        }
        self.run
            .apply_with(&record, |_| piece.plan.clone())
            .map_err(|source| LoadError::Fold {
                run: self.run.id,
                source,
            })?;
        Ok(Some(record))
    }
}
