//! Makes an answer of the bytes of a response: server-sent events, or one JSON document from a server that
//! does not stream. The first byte decides, since content types are often wrong.

use std::mem::take;

use crane_actors::models::OnText;
use crane_core::json::replace_lone_surrogates;
use crane_core::limits;
use crane_core::model::{Completion, ModelFailure};
use serde_json::Value;

use crate::failure::{self, broken, check_size};
use crate::parts::join;
use crate::provider::{Provider, Wire};
use crate::wire::draft::Draft;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads one response.
pub(crate) struct Decoder<'a> {
    provider: &'a Provider,
    on_text: OnText<'a>,
    pub(crate) draft: Draft,
    is_document: Option<bool>,
    has_events: bool,
    received: usize,
    /// The line or document that is not complete yet.
    pending: Vec<u8>,
    /// The data of the event that is not complete yet.
    data: Vec<u8>,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(provider: &'a Provider, on_text: OnText<'a>) -> Self {
        Self {
            provider,
            on_text,
            draft: Draft::default(),
            is_document: None,
            has_events: false,
            received: 0,
            pending: Vec::new(),
            data: Vec::new(),
        }
    }

    /// Reads the next bytes, which may end anywhere.
    pub(crate) fn feed(&mut self, bytes: &[u8]) -> Result<(), ModelFailure> {
        self.received += bytes.len();
        check_size(self.received, limits::MODEL_RESPONSE_BYTES, "bytes")?;
        if self.is_document.is_none() {
            self.is_document = bytes
                .trim_ascii_start()
                .first()
                .map(|first| b"{[".contains(first));
        }
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.pending.extend_from_slice(piece);
            check_size(
                self.pending.len() + self.data.len(),
                limits::MODEL_EVENT_BYTES,
                "bytes in one piece",
            )?;
            if piece.ends_with(b"\n") && self.is_document != Some(true) {
                self.end_line()?;
            }
        }
        Ok(())
    }

    fn end_line(&mut self) -> Result<(), ModelFailure> {
        let line = take(&mut self.pending);
        let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&line);
        if let Some(data) = line.strip_prefix(b"data:") {
            self.data.extend_from_slice(data);
        } else if line.trim_ascii().is_empty() {
            self.end_event()?;
        }
        Ok(())
    }

    fn end_event(&mut self) -> Result<(), ModelFailure> {
        let mut data = take(&mut self.data);
        replace_lone_surrogates(&mut data);
        match String::from_utf8_lossy(&data).trim() {
            _ if self.draft.is_over => {}
            "" | "ping" => {}
            "[DONE]" => {
                if self.has_events && self.provider.wire == Wire::OpenAi {
                    self.draft.stop.get_or_insert_default();
                }
                self.draft.is_over = true;
            }
            data => match serde_json::from_str(data) {
                Ok(Value::Array(events)) => events.iter().try_for_each(|event| self.read(event))?,
                Ok(event) => self.read(&event)?,
                Err(error) => return Err(broken(format!("invalid JSON in the response: {error}"))),
            },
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
        if self.draft.text.len() > shown {
            (self.on_text)(&self.draft.text[shown..]);
        }
        Ok(())
    }

    /// The answer, if all of it has arrived.
    pub(crate) fn finish(mut self) -> Result<Completion, ModelFailure> {
        let was_whole = self.draft.stop.is_some();
        if self.is_document == Some(true) {
            self.data = take(&mut self.pending);
        }
        let last = self.end_line().and_then(|()| self.end_event());
        if !was_whole {
            last?;
        }
        let stop = self.draft.stop.ok_or_else(|| {
            match self.has_events && self.is_document == Some(false) {
                true => broken("the stream ended before the answer was complete"),
                false => broken("the response contains no answer; check its wire and url"),
            }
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
        // Servers that do not count report zeros, and a budget must not take such a call for free.
        let usage = self.draft.usage.filter(|usage| usage.total() > 0);
        Ok(Completion {
            reply,
            stop,
            usage,
            receipt: self.draft.receipt,
        })
    }
}
