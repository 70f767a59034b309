//! A copy of a run that is kept current from the run's event stream, on any node. Chats and *follow links* (URLs with
//! which a browser watches one run) compute what they show from such a copy, and never forward an event itself.

use std::str::Split;

use crane_actors::Runtime;
use crane_core::delta::{Channel, LivePiece};
use crane_core::payload::{Payload, is_left_out};
use crane_core::run::read::record_of;
use crane_core::{Record, Run, Seq, limits};
use crane_router::RouteError;

/// Sent from time to time, so that no proxy closes an idle stream.
pub(super) const COMMENT: &str = ": still here\n\n";

/// Whether a reader needs the value of an event, given the run before it.
pub(super) type Needs = fn(&Run, &Record) -> bool;

pub(super) struct Followed {
    pub(super) run: Run,
    runtime: Runtime,
    needs: Needs,
}

/// Frames of an event stream that are not read yet.
pub(super) struct Frames<'a>(Split<'a, &'static str>);

impl<'a> Frames<'a> {
    pub(super) fn of(bytes: &'a [u8]) -> Result<Self, RouteError> {
        let text = str::from_utf8(bytes).map_err(RouteError::internal)?;
        Ok(Self(text.split("\n\n")))
    }
}

impl Followed {
    pub(super) fn new(runtime: Runtime, run: Run, needs: Needs) -> Self {
        Self {
            run,
            runtime,
            needs,
        }
    }

    /// Applies events to the run up to the next piece of streamed text, and returns that text; `None` when all frames
    /// are read.
    pub(super) async fn fold(
        &mut self,
        frames: &mut Frames<'_>,
    ) -> Result<Option<LivePiece>, RouteError> {
        for frame in &mut frames.0 {
            let field = |name: &str| frame.split('\n').find_map(|line| line.strip_prefix(name));
            let Some(data) = field("data: ") else {
                continue;
            };
            if let Some(seq) = field("id: ").and_then(|id| id.parse().ok()) {
                self.apply(Seq(seq), data).await?;
            } else if let Some(channel) = field("event: ").and_then(Channel::of_event) {
                let delta = serde_json::from_str(data).map_err(RouteError::internal)?;
                return Ok(Some(LivePiece { channel, delta }));
            }
        }
        Ok(None)
    }

    /// Applies one event to the run. If the event lacks something, such as a result that is too large for the stream,
    /// the run is loaded from the store.
    async fn apply(&mut self, seq: Seq, event: &str) -> Result<(), RouteError> {
        if seq <= self.run.seq {
            return Ok(());
        }
        let record = record_of(&self.run, event).ok();
        let record = record.and_then(|record| self.without_large_value(record));
        if record.is_some_and(|record| self.run.apply(&record).is_ok()) {
            return Ok(());
        }
        self.load(seq).await
    }

    /// Takes the run from the store, which must have it at least up to this event.
    pub(super) async fn load(&mut self, seq: Seq) -> Result<(), RouteError> {
        let id = self.run.id;
        let stored = Box::pin(self.runtime.folded(id)).await?;
        let stored = stored.filter(|run| run.seq >= seq);
        self.run = stored.ok_or_else(|| RouteError::not_found(id))?;
        Ok(())
    }

    /// Returns the event, with a reference in place of a large value that the reader does not need. Returns `None` if
    /// the stream left out a value that the reader does need.
    fn without_large_value(&self, mut record: Record) -> Option<Record> {
        let is_needed = (self.needs)(&self.run, &record) || record.event.is_value_folded();
        match record.event.value_mut() {
            Some(value) if is_needed && is_left_out(value) => return None,
            Some(value) if !is_needed && value.size() > limits::FOLLOWED_VALUE_BYTES => {
                *value = Payload::of(value.clone()).reference();
            }
            Some(_) | None => {}
        }
        Some(record)
    }
}
