//! Reads *payloads*, the large values that are stored apart from their events, for the run that needs them and for
//! responses. An event has only a *reference* to its payload. A large read first waits for *room* in the node's memory
//! budget, and keeps a reservation (`Hold`) while it reads.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use crane_core::Json;
use crane_core::payload::{Fragment, Payload, PayloadRef, fragments};
use crane_core::run::view::ValueBudget;
use crane_store::RunStore;

use crate::support::error::ReadError;
use crate::support::memory::clients::{self, Taker};
use crate::support::memory::{COPIES, Hold, Memory, is_large};

/// The error of a run that needs a payload which the store has lost. The log has the file.
pub(crate) const DAMAGED: &str = "a stored input or output of the run is missing or damaged; `crane check` shows which. \
    Restore it from a backup and retry the run";

/// Reads the values of references from a node's store, large ones when there is room for them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PayloadReader(pub(crate) Arc<dyn RunStore>, pub(crate) Memory);

impl PayloadReader {
    /// Returns the value itself, or reads the payload if the value is a reference.
    ///
    /// # Errors
    /// When the store fails, or a payload is missing or damaged.
    pub async fn whole(&self, value: &Json) -> Result<Json, ReadError> {
        let _room = self
            .room(value.reference().map_or(0, |payload| payload.bytes))
            .await;
        self.read(value).await
    }

    /// Reserves memory to read this many bytes, and for a second copy that the store may have meanwhile.
    async fn room(&self, bytes: usize) -> Option<Hold> {
        if clients::room(bytes).await {
            return None;
        }
        let hold = is_large(bytes).then(|| self.1.hold_to_read())?;
        Box::pin(hold.cover(2 * bytes)).await;
        Some(hold)
    }

    /// Waits for room in memory to read `bytes` for a response, which stays in memory until it is taken.
    pub(crate) async fn room_for(&self, taker: Taker, bytes: usize) -> Option<Hold> {
        if clients::room(bytes).await {
            return None;
        }
        let hold = is_large(bytes).then(|| self.1.hold_to_read())?;
        Box::pin(hold.cover_for(taker, COPIES * bytes)).await;
        Some(hold)
    }

    /// As [`PayloadReader::whole`], for a response: a large value also waits while clients leave too much unread.
    ///
    /// # Errors
    /// The errors of `PayloadReader::whole`.
    pub async fn whole_to_send(&self, value: &Json) -> Result<Json, ReadError> {
        let _room = self.room_for(Taker::Client, value.size()).await;
        self.read(value).await
    }

    /// As [`PayloadReader::whole`], for a caller that has already reserved the memory.
    pub(crate) async fn read(&self, value: &Json) -> Result<Json, ReadError> {
        let Some(payload) = value.reference() else {
            return Ok(value.clone());
        };
        let bytes = self.read_range(value, 0..payload.bytes).await?;
        let text = String::from_utf8(bytes).map_err(|_| damaged(payload))?;
        let whole = Json::from_string(text);
        self.1.count(&whole);
        Ok(whole)
    }

    /// Reads a range of bytes from a value's JSON text, or fewer if the text ends earlier.
    ///
    /// # Errors
    /// As [`PayloadReader::whole`].
    pub async fn range(&self, value: &Json, range: Range<usize>) -> Result<Vec<u8>, ReadError> {
        let bytes = range.end.min(value.size()).saturating_sub(range.start);
        let _room = match value.reference() {
            Some(_) => self.room_for(Taker::Client, bytes).await,
            None => self.room(bytes).await,
        };
        self.read_range(value, range).await
    }

    async fn read_range(&self, value: &Json, range: Range<usize>) -> Result<Vec<u8>, ReadError> {
        let mut bytes = Vec::new();
        let mut offset = 0;
        for fragment in fragments(value) {
            let inside = |at: usize| at.saturating_sub(offset).min(fragment.size());
            let wanted = inside(range.start)..inside(range.end);
            offset += fragment.size();
            match fragment {
                _ if wanted.is_empty() => {}
                Fragment::Text(text) => bytes.extend_from_slice(&text.as_bytes()[wanted]),
                Fragment::Stored(payload) if bytes.is_empty() => {
                    bytes = self.stored(payload, wanted).await?
                }
                Fragment::Stored(payload) => bytes.extend(self.stored(payload, wanted).await?),
            }
        }
        Ok(bytes)
    }

    async fn stored(
        &self,
        payload: &PayloadRef,
        range: Range<usize>,
    ) -> Result<Vec<u8>, ReadError> {
        let length = range.len();
        let bytes = self.0.payload(payload.hash, range).await?;
        bytes
            .filter(|bytes| bytes.len() == length)
            .ok_or_else(|| damaged(payload))
    }

    /// The values of these references, for the run that has asked for them.
    pub async fn load(&self, references: &[Json]) -> Result<Vec<Payload>, ReadError> {
        let _room = self.room(references.iter().map(Json::size).sum()).await;
        self.read_all(references).await
    }

    /// As [`PayloadReader::load`], for a caller that has made room.
    pub(crate) async fn read_all(&self, references: &[Json]) -> Result<Vec<Payload>, ReadError> {
        let mut loaded = Vec::with_capacity(references.len());
        for reference in references {
            if let Some(&PayloadRef { hash, .. }) = reference.reference() {
                let value = self.read(reference).await?;
                loaded.push(Payload { hash, value });
            }
        }
        Ok(loaded)
    }

    /// Gives the values of a response the form that users see: whole as far as the budget admits them, the others
    /// as references. A damaged payload is logged and stays a reference, so that the rest of its run can be seen.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn show(
        &self,
        values: Vec<&mut Json>,
        budget: &mut ValueBudget,
    ) -> Result<(), ReadError> {
        let mut trial = *budget;
        let is_read = |value: &&&mut Json| trial.admits(value) && value.reference().is_some();
        let bytes = values
            .iter()
            .filter(is_read)
            .map(|value| value.size())
            .sum();
        let _room = self.room_for(Taker::Client, bytes).await;
        // The output of one step is often the input of the next, or the result.
        let mut known = HashMap::new();
        for value in values {
            let hash = value.reference().map(|payload| payload.hash);
            match (budget.admits(value), hash) {
                (true, None) | (false, Some(_)) => {}
                (false, None) => *value = Payload::of(value.clone()).reference(),
                (true, Some(hash)) => {
                    *value = match known.get(&hash) {
                        Some(whole) => Json::clone(whole),
                        None => self.whole_unless_damaged(value).await?,
                    };
                    known.insert(hash, value.clone());
                }
            }
        }
        Ok(())
    }

    async fn whole_unless_damaged(&self, value: &Json) -> Result<Json, ReadError> {
        match self.read(value).await {
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "a payload cannot be read");
                Ok(value.clone())
            }
            read => read,
        }
    }
}

fn damaged(payload: &PayloadRef) -> ReadError {
    ReadError::Damaged(format!("payload {} is missing or damaged", payload.hash))
}
