//! Follows a run on any node, and returns its rendered events without gaps or duplicates.
//!
//! ```text
//!   Local    the runtime's own reader: pieces as they become durable
//!   Remote   what is stored, then polls: "events after 7, wait up to 10 s"
//! ```
//! A remote reader holds one number, the last event that it has returned. It asks the present owner of
//! the run for the events after that one, so that a run that moves, or whose owner dies, leaves no gap
//! in the stream. It never lags: it polls only when all earlier events were returned. Its position in the text of
//! running steps travels with each poll in the same way.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use crane_actors::follow;
use crane_core::run::view::ValueBudget;
use crane_core::{RunId, Seq, limits};
use futures_util::future::BoxFuture;

use crate::error::{ErrorKind, RouteError};
use crate::protocol::{After, Events, Form, Request, Response};
use crate::render;
use crate::routing::Routing;

/// How long a remote reader pauses when no node has the run at the moment.
const PAUSE: Duration = Duration::from_millis(100);

/// The next item of a run's event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamItem {
    /// The next events, as frames of an event stream.
    Frames(Bytes),
    /// The reader fell behind the run. It can continue from its current position.
    Lagged,
    /// The run has ended, and the reader has every event. A retry of the run can add more events later.
    Ended,
}

/// A reader of a run's events, on this node or another one.
#[derive(Debug)]
pub struct Tail {
    source: Source,
    /// The bytes of values that a list of events still has room for. In a stream, each batch gets this whole budget.
    budget: ValueBudget,
}

#[derive(Debug)]
enum Source {
    Local(RunId, Box<follow::Tail>),
    Remote(Box<RemoteTail>),
}

impl Tail {
    pub(crate) fn local(run: RunId, mut tail: follow::Tail) -> Self {
        let budget = ValueBudget::default();
        tail.show_values(budget);
        tail.show_text();
        let source = Source::Local(run, Box::new(tail));
        Self { source, budget }
    }

    pub(crate) fn remote(routing: Routing, run: RunId, form: Form, events: Events) -> Self {
        let source = Source::Remote(Box::new(RemoteTail {
            routing,
            run,
            form,
            seen: events.seen,
            ended: events.ended,
            more: events.more,
            ready: events.bytes,
            text: follow::TextCursor::default(),
            is_gathering: false,
            flight: None,
        }));
        let budget = ValueBudget::default();
        Self { source, budget }
    }

    /// From now on, values that are stored as separate payloads are shown as `{"$payload": ..}`, and are not read.
    pub fn omit_payloads(&mut self) {
        self.budget.spend(usize::MAX);
        if let Source::Local(_, tail) = &mut self.source {
            tail.show_values(self.budget);
        }
    }

    /// The last event that was returned or skipped.
    pub fn seen(&self) -> Seq {
        match &self.source {
            Source::Local(_, tail) => tail.seen(),
            Source::Remote(tail) => tail.seen,
        }
    }

    /// Whether all stored events were returned, and the run has ended.
    pub fn is_at_end(&self) -> bool {
        match &self.source {
            Source::Local(_, tail) => tail.is_at_end(),
            Source::Remote(tail) => tail.is_at_end(),
        }
    }

    /// The next item of the stream. It is cancel safe: dropping the future loses nothing.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn next(&mut self) -> Result<StreamItem, RouteError> {
        match &mut self.source {
            Source::Local(run, tail) => match tail.next().await? {
                follow::TailItem::Events(piece) => {
                    let frames = render::frames(*run, &piece);
                    frames.map(StreamItem::Frames).map_err(RouteError::internal)
                }
                follow::TailItem::Text(text) => Ok(StreamItem::Frames(render::deltas(&text))),
                follow::TailItem::Lagged => Ok(StreamItem::Lagged),
                follow::TailItem::Ended => Ok(StreamItem::Ended),
            },
            Source::Remote(tail) => tail.next(self.budget).await,
        }
    }

    /// The next stored events, as elements of a JSON array; `None` when all were returned. It does not wait for new
    /// events.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn next_stored(&mut self) -> Result<Option<Bytes>, RouteError> {
        let elements = match &mut self.source {
            Source::Local(run, tail) => {
                tail.show_values(self.budget);
                let piece = tail.next_stored().await?;
                let elements = piece.map(|piece| render::elements(*run, &piece));
                elements.transpose().map_err(RouteError::internal)?
            }
            Source::Remote(tail) => tail.next_stored(self.budget).await?,
        };
        self.budget.spend(elements.as_ref().map_or(0, Bytes::len));
        Ok(elements)
    }
}

struct RemoteTail {
    routing: Routing,
    run: RunId,
    form: Form,
    seen: Seq,
    /// Whether the event `seen` ended a round of the run.
    ended: bool,
    /// Whether more is stored.
    more: bool,
    /// Rendered events, up to `seen`, that were not returned yet.
    ready: Bytes,
    text: follow::TextCursor,
    /// Whether the last poll returned only streamed text. A short pause before the next one then avoids a poll for each
    /// word.
    is_gathering: bool,
    /// A poll in progress. It is kept when the future of [`Tail::next`] is dropped.
    flight: Option<BoxFuture<'static, Result<Response, RouteError>>>,
}

impl fmt::Debug for RemoteTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteTail")
            .field("run", &self.run)
            .field("seen", &self.seen)
            .finish_non_exhaustive()
    }
}

impl RemoteTail {
    fn is_at_end(&self) -> bool {
        self.ready.is_empty() && !self.more && self.ended
    }

    async fn next(&mut self, budget: ValueBudget) -> Result<StreamItem, RouteError> {
        loop {
            if !self.ready.is_empty() {
                return Ok(StreamItem::Frames(std::mem::take(&mut self.ready)));
            }
            if self.is_at_end() {
                return Ok(StreamItem::Ended);
            }
            let wait = match self.more {
                true => Duration::ZERO,
                false => limits::POLL_WAIT,
            };
            match self.send(wait, budget).await {
                Ok(()) => {}
                // The shard is moving, or its owner is gone. Another node will take it over.
                Err(error) if error.kind == ErrorKind::Unavailable => {
                    tracing::debug!(run_id = %self.run, message = error.message, "a stream waits");
                    tokio::time::sleep(PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn next_stored(&mut self, budget: ValueBudget) -> Result<Option<Bytes>, RouteError> {
        while self.ready.is_empty() {
            if !self.more {
                return Ok(None);
            }
            self.send(Duration::ZERO, budget).await?;
        }
        Ok(Some(std::mem::take(&mut self.ready)))
    }

    /// Polls for the events after `seen`.
    async fn send(&mut self, wait: Duration, budget: ValueBudget) -> Result<(), RouteError> {
        let flight = self.flight.get_or_insert_with(|| {
            let after = After {
                seq: self.seen,
                wait,
                form: self.form,
                text: Some(self.text.clone()),
                budget,
            };
            let (routing, run) = (self.routing.clone(), self.run);
            let is_gathering = self.is_gathering;
            Box::pin(async move {
                if is_gathering {
                    tokio::time::sleep(limits::TEXT_POLL_PAUSE).await;
                }
                routing.send(run, &Request::Events(after)).await
            })
        });
        let response = flight.await;
        self.flight = None;
        match response? {
            // An answer from a node that has fewer events than were returned already.
            Response::Events(events) if events.seen < self.seen => {
                return Err(RouteError::new(
                    ErrorKind::Unavailable,
                    "the node that has the run has fewer events than were read already",
                ));
            }
            Response::Events(events) => {
                self.is_gathering = events.seen == self.seen && !events.bytes.is_empty();
                if let Some(text) = events.text {
                    self.text = text;
                }
                self.seen = events.seen;
                self.ended = events.ended;
                self.more = events.more;
                self.ready = events.bytes;
            }
            // Retention removed the run.
            Response::NotFound => {
                self.ended = true;
                self.more = false;
            }
            Response::Refused(error) => return Err(error),
            Response::Run(_) => return Err(RouteError::internal("a run came instead of events")),
        }
        Ok(())
    }
}
