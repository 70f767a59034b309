//! An index (*outline*) of the offsets of items and members in a large JSON document, so that expressions can read a
//! part without parsing the whole.
//!
//! A list or object is scanned once, when something first looks into it. The index belongs to the [`Json`], so all
//! expressions of all steps share it, and an item of a loop pays only for the part that it reads.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::path::Segment;
use super::walk::{self, Found};
use crate::json::{self, Json};
use crate::limits::INDEXED_BYTES;

/// The minimum distance in bytes between two list items whose offsets are indexed.
const MARK_BYTES: usize = 64;

/// The index of one large value in a document. All offsets are relative to the whole document.
#[derive(Debug)]
pub(crate) struct Outline {
    range: Range<usize>,
    index: OnceLock<Index>,
    /// See [`super::guard`].
    pub(super) weight: OnceLock<u64>,
}

#[derive(Debug, Default)]
struct Index {
    /// Items, or members with different names.
    count: usize,
    /// Of a list: the number and offset of some items, the first among them.
    marks: Vec<(u32, u32)>,
    /// Of an object: the offsets of its names, sorted by name. Of a repeated name only the last is here.
    names: Vec<u32>,
    /// The long values in it, in order.
    long: Vec<Arc<Outline>>,
}

impl Outline {
    /// The outline of a whole document.
    pub(crate) fn of(text: &str) -> Arc<Self> {
        let start = text.len() - text.trim_ascii_start().len();
        Self::at(start..start + text.trim_ascii().len())
    }

    fn at(range: Range<usize>) -> Arc<Self> {
        Arc::new(Self {
            range,
            index: OnceLock::new(),
            weight: OnceLock::new(),
        })
    }
}

impl Index {
    fn of(text: &str, start: usize) -> Self {
        let is_object = text.as_bytes().get(start) == Some(&b'{');
        let mut index = Self::default();
        let mut at = start + 1;
        while let Some(mut value) = walk::value_behind(text, at) {
            // `Json::outline` has none for a text whose offsets would not fit.
            let (number, offset) = (index.count as u32, value.start as u32);
            if is_object {
                let Some(behind) = walk::value_behind(text, value.end) else {
                    break;
                };
                index.names.push(offset);
                value = behind;
            } else if index
                .marks
                .last()
                .is_none_or(|(_, last)| (offset - last) as usize >= MARK_BYTES)
            {
                index.marks.push((number, offset));
            }
            index.count += 1;
            at = value.end;
            if value.len() >= INDEXED_BYTES {
                index.long.push(Outline::at(value));
            }
        }
        if is_object {
            let name = |offset: &u32| name_at(text, *offset);
            index
                .names
                .sort_unstable_by(|a, b| name(a).cmp(&name(b)).then(b.cmp(a)));
            index.names.dedup_by(|a, b| name(a) == name(b));
            index.count = index.names.len();
        }
        index
    }
}

fn name_at(text: &str, offset: u32) -> Cow<'_, str> {
    let name = walk::value_behind(text, offset as usize);
    name.and_then(|name| json::content(&text[name]))
        .unwrap_or_default()
}

/// A value inside of a long document, or all of it.
#[derive(Clone, Debug)]
pub(super) struct Excerpt {
    document: Json,
    pub(super) range: Range<usize>,
    /// `None` for a short value, which is scanned each time.
    pub(super) outline: Option<Arc<Outline>>,
}

impl Excerpt {
    /// All of a document; `None` for a short one.
    pub(super) fn of(document: &Json) -> Option<Self> {
        let outline = document.outline()?;
        Some(Self {
            document: document.clone(),
            range: outline.range.clone(),
            outline: Some(outline.clone()),
        })
    }

    pub(super) fn text(&self) -> &str {
        &self.document.as_str()[self.range.clone()]
    }

    pub(super) fn is_list(&self) -> bool {
        self.text().starts_with('[')
    }

    pub(super) fn is_object(&self) -> bool {
        self.text().starts_with('{')
    }

    fn index(&self) -> Option<&Index> {
        let outline = self
            .outline
            .as_ref()
            .filter(|_| self.is_list() || self.is_object())?;
        Some(
            outline
                .index
                .get_or_init(|| Index::of(self.document.as_str(), self.range.start)),
        )
    }

    /// The items or members of a long list or object.
    pub(super) fn count(&self) -> Option<usize> {
        self.index().map(|index| index.count)
    }

    /// The value inside of this one that follows an offset.
    pub(super) fn behind(&self, at: usize) -> Option<Self> {
        let text = self.document.as_str();
        let start = walk::start_behind(text, at);
        let outline = self.index().and_then(|Index { long, .. }| {
            let found = long.binary_search_by_key(&start, |outline| outline.range.start);
            Some(long[found.ok()?].clone())
        });
        let range = match &outline {
            Some(outline) => outline.range.clone(),
            None => walk::value_behind(text, start)?,
        };
        Some(Self {
            document: self.document.clone(),
            range,
            outline,
        })
    }

    /// The items of a list; of an object its names and values in turn.
    pub(super) fn inside(&self) -> impl Iterator<Item = Self> {
        let first = self.behind(self.range.start + 1);
        std::iter::successors(first, |last| self.behind(last.range.end))
    }

    /// An item of a list.
    pub(super) fn item(&self, number: usize) -> Option<Self> {
        let Some(index) = self.index() else {
            return self.inside().nth(number);
        };
        let before = index
            .marks
            .partition_point(|(marked, _)| *marked as usize <= number);
        let (marked, offset) = index
            .marks
            .get(before.checked_sub(1)?)
            .filter(|_| number < index.count)?;
        let mut at = *offset as usize;
        for _ in *marked as usize..number {
            at = walk::value_behind(self.document.as_str(), at)?.end;
        }
        self.behind(at)
    }

    /// A member of an object.
    pub(super) fn member(&self, name: &str) -> Option<Self> {
        let text = self.document.as_str();
        let Some(Index { names, .. }) = self.index() else {
            return Some(self.narrowed(walk::member(self.text(), name)?));
        };
        let found = names.binary_search_by(|offset| (*name_at(text, *offset)).cmp(name));
        self.behind(walk::value_behind(text, names[found.ok()?] as usize)?.end)
    }

    /// A short part of its text.
    fn narrowed(&self, part: &str) -> Self {
        let start = part.as_ptr().addr() - self.document.as_str().as_ptr().addr();
        Self {
            document: self.document.clone(),
            range: start..start + part.len(),
            outline: None,
        }
    }

    /// As [`walk::follow`].
    pub(super) fn follow(mut self, segments: &[Segment]) -> Found<Self> {
        for (position, segment) in segments.iter().enumerate() {
            let next = match segment {
                Segment::Key(name) if self.is_object() => self.member(name),
                Segment::Index(number) if self.is_list() => self.item(*number),
                Segment::Key(_) | Segment::Index(_) => {
                    return match walk::follow(self.text(), &segments[position..]) {
                        Found::Nothing(further) => Found::Nothing(position + further),
                        found => found.map(|part| self.narrowed(part)),
                    };
                }
            };
            match next {
                Some(next) => self = next,
                None => return Found::Nothing(position),
            }
        }
        Found::Text(self)
    }
}
