//! Changes and files as one sequence of keys, in which a newer entry hides the older ones.

use std::collections::VecDeque;
use std::sync::Arc;

use crane_core::Json;

use super::block::Value;
use super::cursor::Cursor;
use super::file::{Reading, SortedFile};
use crate::Error;

/// A key, and its text unless it is deleted.
pub(super) type Change = (Arc<str>, Option<Arc<str>>);

/// Entries in the order of their keys.
pub(super) enum Layer {
    Memory(VecDeque<Change>),
    File(Cursor),
}

impl Layer {
    /// Its next entry.
    pub(super) fn entry(&self) -> Option<(&[u8], Value<'_>)> {
        match self {
            Self::Memory(changes) => {
                let (key, text) = changes.front()?;
                let text = text.as_deref().map(str::as_bytes);
                Some((key.as_bytes(), text.map_or(Value::Deleted, Value::Text)))
            }
            Self::File(cursor) => cursor.entry(),
        }
    }

    /// The value of that entry, unless it is deleted.
    pub(super) fn json(&self, reading: Reading<'_>) -> Result<Option<Json>, Error> {
        match self {
            Self::Memory(changes) => {
                let text = changes.front().and_then(|(_, text)| text.clone());
                Ok(text.map(Json::from_trusted))
            }
            Self::File(cursor) => cursor.json(reading),
        }
    }

    /// The entries that it has in memory.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Memory(changes) => changes.len(),
            Self::File(_) => 0,
        }
    }
}

/// Layers that are read together.
pub(super) struct Layers {
    /// The newest first.
    layers: Vec<Layer>,
    /// The key that was passed last.
    passed: Vec<u8>,
}

impl Layers {
    /// The layers of `newer`, and below them the files from a key on.
    pub(super) fn new(
        newer: impl IntoIterator<Item = Layer>,
        files: &[Arc<SortedFile>],
        from: &[u8],
        reading: Reading<'_>,
    ) -> Result<Self, Error> {
        let mut layers = Vec::from_iter(newer);
        for file in files {
            layers.push(Layer::File(Cursor::at(file, from, reading)?));
        }
        Ok(Self {
            layers,
            passed: Vec::new(),
        })
    }

    /// The lowest key, and the newest layer that has it.
    pub(super) fn first(&self) -> Option<(&Layer, &[u8])> {
        let keys = self
            .layers
            .iter()
            .filter_map(|layer| Some((layer, layer.entry()?.0)));
        keys.min_by_key(|(_, key)| *key)
    }

    /// Passes that key in all layers.
    pub(super) fn advance(&mut self, reading: Reading<'_>) -> Result<(), Error> {
        let mut passed = std::mem::take(&mut self.passed);
        passed.clear();
        passed.extend_from_slice(self.first().map(|(_, key)| key).unwrap_or_default());
        for layer in &mut self.layers {
            if layer.entry().is_some_and(|(key, _)| key == passed) {
                match layer {
                    Layer::Memory(changes) => drop(changes.pop_front()),
                    Layer::File(cursor) => cursor.advance(reading)?,
                }
            }
        }
        self.passed = passed;
        Ok(())
    }
}
