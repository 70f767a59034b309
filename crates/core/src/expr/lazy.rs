//! Exposes the lists and objects of large JSON documents to the expression engine lazily. They remain text, and only
//! the parts that an expression touches are parsed. To the expression, they behave exactly like parsed values.
//!
//! An `Excerpt` is one value inside such a document, held as a byte range. A long one has an *outline*, an index of the
//! offsets of its items or members.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use minijinja::value::{Enumerator, Object, ObjectRepr, Value};

use super::outline::Excerpt;
use super::walk;
use crate::json;

/// The value of JSON text, parsed as a whole.
pub(super) fn parse(text: &str) -> Value {
    #[cfg(test)]
    walk::count_scanned(text.len());
    serde_json::from_str(text).unwrap_or_else(|_| Value::from(text))
}

impl Excerpt {
    /// Its value for the engine.
    pub(super) fn into_value(self) -> Value {
        if let Ok(number) = self.text().parse::<u64>() {
            // Unsigned integers take a fast path. They are the shortest items, so an expression can read the most of
            // them within its cost limit.
            Value::from(number)
        } else if self.is_list() && self.outline.is_none() {
            Value::from(self.inside().map(Self::into_value).collect::<Vec<_>>())
        } else if self.is_list() || self.is_object() {
            Value::from_object(self)
        } else {
            parse(self.text())
        }
    }
}

impl Object for Excerpt {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        match self.is_list() {
            true => ObjectRepr::Seq,
            false => ObjectRepr::Map,
        }
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let found = match self.is_list() {
            true => self.item(key.as_usize()?),
            false => self.member(key.as_str()?),
        };
        found.map(Self::into_value)
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        if self.is_list() {
            return Enumerator::RevIter(Box::new(Items {
                list: self.clone(),
                left: 0..self.count().unwrap_or(0),
                at: self.range.start + 1,
            }));
        }
        // The engine's own map decides the place and the value of a repeated name.
        let mut inside = self.inside().map(Self::into_value);
        let members = Value::from_pairs(std::iter::from_fn(|| inside.next().zip(inside.next())));
        members
            .as_object()
            .map_or(Enumerator::Empty, |members| members.enumerate())
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        self.count().or_else(|| {
            let names = walk::members(self.text()).map(|(name, _)| json::content(name));
            Some(names.collect::<BTreeSet<_>>().len())
        })
    }

    fn is_true(self: &Arc<Self>) -> bool {
        self.inside().next().is_some()
    }
}

/// An iterator over the items of a long list. Going forward, it continues from the previous item, which is much faster
/// than using the index.
struct Items {
    list: Arc<Excerpt>,
    /// The indexes of the remaining items.
    left: Range<usize>,
    /// The byte offset after the last item that was taken from the front.
    at: usize,
}

impl Iterator for Items {
    type Item = Value;

    fn next(&mut self) -> Option<Value> {
        self.left.next()?;
        let item = self.list.behind(self.at)?;
        self.at = item.range.end;
        Some(item.into_value())
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.left.size_hint()
    }
}

impl DoubleEndedIterator for Items {
    fn next_back(&mut self) -> Option<Value> {
        self.list
            .item(self.left.next_back()?)
            .map(Excerpt::into_value)
    }
}
