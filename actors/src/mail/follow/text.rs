//! Interleaves the text that running attempts stream with the events that one reader gets. An attempt's text comes
//! after its `step_started` and before the event that ends it.

use std::collections::BTreeMap;

use crane_core::delta::{Channel, LivePiece, StepDelta};
use crane_core::{Event, Record, RunId, Seq, StepIndex, limits};
use serde::{Deserialize, Serialize};

use crate::ports::texts::Texts;
use crate::support::hub::Subscription;

/// How much a reader has of the text and the reasoning of each running attempt, by the number of its `step_started`.
/// Other nodes send it with each poll, so that a lost response leaves no gap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextCursor(pub(crate) BTreeMap<(Seq, Channel), TextOffset>);

/// How much a reader has of one text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TextOffset {
    bytes: usize,
    chars: usize,
    /// The number of the first piece in the node's buffer for this text. It can change after a takeover, and `bytes`
    /// then counts from 0 again.
    #[serde(default)]
    first: u64,
}

/// The part of a reader that follows text.
#[derive(Debug)]
pub(super) struct TextReader {
    run: RunId,
    /// The steps that run after the reader's last event, each with its `step_started`.
    running: BTreeMap<StepIndex, Seq>,
    cursor: TextCursor,
    /// The reader gets no text of attempts that ended at or before this event.
    since: Seq,
    /// `None` while the reader wants no text.
    changes: Option<Subscription<()>>,
}

impl TextReader {
    pub(super) fn new(run: RunId) -> Self {
        Self {
            run,
            running: BTreeMap::new(),
            cursor: TextCursor::default(),
            since: Seq(0),
            changes: None,
        }
    }

    /// Continues from `cursor`; without one the reader gets no text.
    pub(super) fn set(&mut self, texts: &Texts, cursor: Option<TextCursor>, since: Seq) {
        let changes = self.changes.take();
        self.changes = cursor
            .is_some()
            .then(|| changes.unwrap_or_else(|| texts.subscribe(self.run)));
        self.cursor = cursor.unwrap_or_default();
        self.since = since;
    }

    pub(super) fn cursor(&self) -> Option<TextCursor> {
        self.changes.is_some().then(|| self.cursor.clone())
    }

    /// Records that the reader received this event.
    pub(super) fn note(&mut self, record: &Record) {
        let ended = match (&record.event, record.step) {
            (Event::StepStarted { .. }, Some((step, _))) => self.running.insert(step, record.seq),
            _ => ended_step(record).and_then(|step| self.running.remove(&step)),
        };
        if let Some(started) = ended {
            for channel in Channel::ALL {
                self.cursor.0.remove(&(started, channel));
            }
        }
    }

    /// The index of the first of these events that ends an attempt with streamed text, which the reader must get before
    /// that event.
    pub(super) fn first_end(&self, texts: &Texts, records: &[Record]) -> Option<usize> {
        if self.changes.is_none() || !texts.has_any(self.run) {
            return None;
        }
        records.iter().position(|record| {
            let step = ended_step(record).filter(|_| record.seq > self.since);
            let text_of = |step| texts.find(self.run, step, Channel::Text, Seq(0)..=record.seq);
            step.and_then(text_of).is_some()
        })
    }

    /// If the event `next` ends an attempt, returns that attempt's unread reasoning, or else its unread text.
    pub(super) fn before(&mut self, texts: &Texts, next: &Record, seen: Seq) -> Option<LivePiece> {
        self.first_end(texts, std::slice::from_ref(next))?;
        let step = ended_step(next)?;
        let reasoning = self.take(texts, step, Channel::Reasoning, seen);
        reasoning.or_else(|| self.take(texts, step, Channel::Text, seen))
    }

    /// Waits for text of the attempts that run after event `seen`. Dropping the future loses nothing.
    pub(super) async fn next(&mut self, texts: &Texts, seen: Seq) -> Vec<LivePiece> {
        while let Some(changes) = &mut self.changes {
            changes.skip();
            let pieces = self.take_all(texts, seen);
            match &mut self.changes {
                // Missed notifications count as one, since the text is read again anyway.
                Some(changes) if pieces.is_empty() => _ = changes.recv().await,
                _ => return pieces,
            }
        }
        std::future::pending().await
    }

    fn take_all(&mut self, texts: &Texts, seen: Seq) -> Vec<LivePiece> {
        let mut pieces = Vec::new();
        let mut bytes = 0;
        if !texts.has_any(self.run) {
            return pieces;
        }
        for step in self.running.keys().copied().collect::<Vec<_>>() {
            if bytes >= limits::STREAM_PIECE_BYTES {
                break;
            }
            // The text is taken first and sent last, so that a reader with some of it has all the reasoning before it.
            let text = self.take(texts, step, Channel::Text, seen);
            let reasoning = self.take(texts, step, Channel::Reasoning, seen);
            for piece in reasoning.into_iter().chain(text) {
                bytes += piece.delta.text.len();
                pieces.push(piece);
            }
        }
        pieces
    }

    fn take(
        &mut self,
        texts: &Texts,
        step: StepIndex,
        channel: Channel,
        seen: Seq,
    ) -> Option<LivePiece> {
        let started = *self.running.get(&step)?;
        let source = texts.find(self.run, step, channel, started..=seen)?;
        let offset = self.cursor.0.entry((started, channel)).or_default();
        if std::mem::replace(&mut offset.first, source.first) != source.first {
            offset.bytes = 0;
        }
        let text = source.after(offset.bytes)?;
        let from = offset.chars;
        offset.bytes += text.len();
        offset.chars += text.chars().count();
        let delta = StepDelta {
            step: source.step.clone(),
            attempt: source.attempt,
            from,
            text,
        };
        Some(LivePiece { channel, delta })
    }
}

/// The step whose attempt this event ends.
fn ended_step(record: &Record) -> Option<StepIndex> {
    let (step, _) = record.step?;
    StepDelta::ENDED_BY
        .contains(&record.event.name())
        .then_some(step)
}

#[cfg(test)]
mod tests {
    use crane_core::event::WaitKind;
    use crane_core::{Attempt, Json, Timestamp};

    use super::*;

    #[test]
    fn follows_an_attempt_when_it_has_waited() {
        let (step, input) = (StepIndex(0), Json::null());
        let waiting = Event::StepWaiting {
            kind: WaitKind::Rate,
            text: Some("llm".into()),
            until: None,
        };
        let mut reader = TextReader::new(RunId::from_bytes([0; 16]));
        for (seq, event) in [(1, Event::StepStarted { input }), (2, waiting)] {
            reader.note(&Record {
                seq: Seq(seq),
                at: Timestamp(0),
                step: Some((step, Attempt(1))),
                by: None,
                event,
            });
        }
        assert_eq!(reader.running.get(&step), Some(&Seq(1)));
    }
}
