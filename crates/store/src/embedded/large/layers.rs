//! A merging iterator over the *layers* of the large table, which are its changes in memory and its sorted files. It
//! yields each key once, from the newest layer that has it.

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

    fn key(&self) -> Option<&[u8]> {
        self.entry().map(|(key, _)| key)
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
    /// The layers that have entries left, each with its age. The last one has the lowest key, and is the newest with
    /// that key.
    layers: Vec<(Layer, usize)>,
    /// The key that was passed last.
    passed: Vec<u8>,
}

impl Layers {
    /// Merges the layers of `newer` with the older `files`, which are read from a key on. Both are given newest first.
    pub(super) fn new(
        newer: impl IntoIterator<Item = Layer>,
        files: &[Arc<SortedFile>],
        from: &[u8],
        reading: Reading<'_>,
    ) -> Result<Self, Error> {
        let mut layers = Self {
            layers: Vec::new(),
            passed: Vec::new(),
        };
        let older = files
            .iter()
            .map(|file| Cursor::at(file, from, reading).map(Layer::File));
        for (age, layer) in newer.into_iter().map(Ok).chain(older).enumerate() {
            layers.insert(layer?, age);
        }
        Ok(layers)
    }

    /// The lowest key, and the newest layer that has it.
    pub(super) fn first(&self) -> Option<(&Layer, &[u8])> {
        let (layer, _) = self.layers.last()?;
        Some((layer, layer.key()?))
    }

    /// Advances all layers past the lowest key.
    pub(super) fn advance(&mut self, reading: Reading<'_>) -> Result<(), Error> {
        if let Some(key) = self.layers.last().and_then(|(layer, _)| layer.key()) {
            key.clone_into(&mut self.passed);
        }
        while let Some((mut layer, age)) = self
            .layers
            .pop_if(|(layer, _)| layer.key() == Some(self.passed.as_slice()))
        {
            match &mut layer {
                Layer::Memory(changes) => drop(changes.pop_front()),
                Layer::File(cursor) => cursor.advance(reading)?,
            }
            self.insert(layer, age);
        }
        Ok(())
    }

    fn insert(&mut self, layer: Layer, age: usize) {
        if let Some(key) = layer.key() {
            let is_later = |other: &(Layer, usize)| (other.0.key(), other.1) > (Some(key), age);
            let position = self.layers.partition_point(is_later);
            self.layers.insert(position, (layer, age));
        }
    }
}
