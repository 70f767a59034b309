//! Decodes the bytes of a provider's response into a model's answer. The response is a stream of server-sent events, or
//! one JSON document from a server that does not stream.

use crane_actors::models::OnText;
use crane_core::limits;
use crane_core::model::{Completion, Grounded, ModelFailure};
use serde_json::Value;

use crate::failure::{self, broken, check_size};
use crate::frames::{Content, Frames};
use crate::parts::join;
use crate::provider::{Provider, Wire};
use crate::wire::draft::Draft;
use crate::wire::grounds::GroundsReader;

/// Reads one response.
pub(crate) struct Decoder<'a> {
    provider: &'a Provider,
    on_text: OnText<'a>,
    pub(crate) draft: Draft,
    /// Set if the reasoning and the cited sources (the *grounds*) are wanted, with the callback for the reasoning.
    pub(crate) grounds: Option<(GroundsReader, OnText<'a>)>,
    frames: Frames,
    has_events: bool,
    received: usize,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(provider: &'a Provider, on_text: OnText<'a>) -> Self {
        Self {
            provider,
            on_text,
            draft: Draft::default(),
            grounds: None,
            frames: Frames::default(),
            has_events: false,
            received: 0,
        }
    }

    /// Reads the next bytes, which may end anywhere.
    pub(crate) fn feed(&mut self, bytes: &[u8]) -> Result<(), ModelFailure> {
        self.received += bytes.len();
        check_size(self.received, limits::MODEL_RESPONSE_BYTES, "bytes")?;
        let frames = self.frames.push(bytes);
        let longest = (frames.iter().map(Vec::len)).fold(self.frames.pending_bytes(), usize::max);
        check_size(longest, limits::MODEL_EVENT_BYTES, "bytes in one piece")?;
        frames.iter().try_for_each(|frame| self.read_frame(frame))
    }

    fn read_frame(&mut self, frame: &[u8]) -> Result<(), ModelFailure> {
        match Content::of(frame) {
            _ if self.draft.is_over => {}
            Content::Nothing => {}
            Content::Done => {
                if self.has_events && self.provider.wire == Wire::OpenAi {
                    self.draft.stop.get_or_insert_default();
                }
                self.draft.is_over = true;
            }
            Content::Json(Value::Array(events)) => {
                events.iter().try_for_each(|event| self.read(event))?
            }
            Content::Json(event) => self.read(&event)?,
            Content::Invalid(error) => {
                return Err(broken(format!("invalid JSON in the response: {error}")));
            }
        }
        Ok(())
    }

    fn read(&mut self, event: &Value) -> Result<(), ModelFailure> {
        if !event["error"].is_null() {
            return Err(failure::of_event(&event["error"]));
        }
        self.has_events = true;
        let shown = self.draft.text.len();
        (self.provider.wire.format().read)(&mut self.draft, event)?;
        self.draft.check_size()?;
        if let Some((grounds, on_reasoning)) = &mut self.grounds {
            grounds.read(self.provider.wire, &self.draft, event);
            on_reasoning(grounds.news());
        }
        if self.draft.text.len() > shown {
            (self.on_text)(&self.draft.text[shown..]);
        }
        Ok(())
    }

    /// The answer, if all of it has arrived.
    pub(crate) fn finish(mut self) -> Result<Grounded<Completion>, ModelFailure> {
        let (was_whole, is_stream) = (self.draft.stop.is_some(), self.has_events);
        let rest = self.frames.rest().unwrap_or_default();
        let last = self.read_frame(&rest);
        if !was_whole {
            last?;
        }
        let stop = self.draft.stop.ok_or_else(|| match is_stream {
            true => broken("the stream ended before the answer was complete"),
            false => broken("the response contains no answer; check its wire and url"),
        })?;
        let reply = join(
            (self.provider.wire.format().parts)(&self.draft),
            self.provider.source(),
        );
        if let Some(rest) = reply
            .text
            .strip_prefix(&self.draft.text)
            .filter(|rest| !rest.is_empty())
        {
            (self.on_text)(rest);
        }
        let grounds = self.grounds.and_then(|(reader, _)| reader.finish(&reply));
        // Servers that do not count report zeros, and a budget must not take such a call for free.
        let usage = self.draft.usage.filter(|usage| usage.total() > 0);
        let answer = Completion {
            reply,
            stop,
            usage,
            receipt: self.draft.receipt,
        };
        Ok(Grounded { answer, grounds })
    }
}
