//! Plans the deduplication of large values, such as a conversation that grows with each turn. A value is stored as a
//! *recipe*: a list of literal bytes and of *chunks*, which similar values share. Nothing here reads or writes a store.
//!
//! ```text
//!   level 2   |-----------------------------|-----------------|     groups of groups
//!   level 1   |---------|---------|---------|---------|-------|     groups of leaves
//!   leaves    |--|---|--|---|--|--|--|--|---|--|---|--|--|--|-|     cut by FastCDC
//!   recipe    |            chunk            |  chunk  |ch|new |
//! ```
//!
//! A *span* is a leaf or a group. All borders depend on the content around them, so an edit changes only the spans in
//! which it lies. A recipe takes the largest spans that were seen before as chunks, and has the rest as literal bytes.
//! A value that keeps changing therefore has few parts, and each of its bytes is stored once for each level.
//!
//! Architecture Invariant: what was seen is only a hint. The parts of a plan always make up the value.

pub(crate) mod blocks;

use std::fmt;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use crane_core::limits;
use crane_core::payload::PayloadHash;
use fastcdc::v2020::FastCDC;

/// A value with fewer bytes is always stored whole.
pub const SMALLEST_VALUE: usize = 8 << 10;
/// The minimum, average and maximum size of a leaf. Changing these breaks nothing, but new values would share less with
/// stored ones.
const LEAF_BYTES: [usize; 3] = [512, 1024, 4096];
/// The minimum and maximum number of spans in a group.
const GROUP_SPANS: [usize; 2] = [6, 32];
/// Between the minimum and the maximum, each span ends its group with a chance of one in this many.
const GROUP_ODDS: u64 = 10;
/// The levels above the leaves.
const LEVELS: usize = 3;
/// A span that appeared in this many values is *settled*: it is likely to appear in later ones too.
const SETTLED: usize = 7;
/// A large span is settled only after it appeared in one value for every this many of its bytes. If it then disappears,
/// storing it wasted no more than this for each value.
const SETTLING_BYTES: usize = 4 << 10;
/// The highest possible count, which is also the mask for the count's bits in a slot of `Seen`.
const MOST_COUNTED: u32 = 0x3ff;
/// A recipe is worth its cost if at least one in this many bytes of the value is in a chunk.
const SHARED_PART: usize = 4;

/// A part of a value. It begins and ends between two characters.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Part {
    /// The part's byte range in the value.
    pub range: Range<usize>,
    /// The [name](name_of) of the chunk that has these bytes; `None` if the recipe itself has them.
    pub chunk: Option<PayloadHash>,
}

/// The hash that identifies the chunk with these bytes. It cannot equal a payload's hash, since no text begins with the
/// byte 0xff.
pub fn name_of(bytes: &[u8]) -> PayloadHash {
    let mut marked = [0xff; 33];
    marked[1..].copy_from_slice(&PayloadHash::of(bytes).0);
    PayloadHash::of(&marked)
}

/// The parts of a value that replaces `earlier`; `None` if it is better stored whole.
pub fn plan_after(earlier: &[u8], value: &[u8]) -> Option<Vec<Part>> {
    let (known, mut tree) = (Tree::of(earlier).fingerprints(), Tree::of(value));
    tree.count(|fingerprint| known.binary_search(&fingerprint).is_ok().into());
    tree.plan(value).filter(|parts| parts.len() > 1)
}

/// A lossy hash table that counts in how many recent values each span appeared. A slot holds some bits of the span's
/// fingerprint above its count. On a collision, the newer span takes the slot. No memory is allocated before the first
/// large value.
#[derive(Default)]
pub struct Seen(Mutex<Vec<u32>>);

impl Seen {
    /// Notes a value and returns its parts; `None` if it is better stored whole. Takes about a millisecond for each MB.
    pub fn plan(&self, value: &[u8]) -> Option<Vec<Part>> {
        self.plan_piece(value).filter(|parts| parts.len() > 1)
    }

    /// Notes a piece of a value and returns its parts, as `plan` does. Unlike a whole value, a piece may be a single
    /// chunk.
    pub(crate) fn plan_piece(&self, piece: &[u8]) -> Option<Vec<Part>> {
        self.counted(piece)?.plan(piece)
    }

    /// Notes a value that is stored already.
    pub fn note(&self, value: &[u8]) {
        self.counted(value);
    }

    /// Counts the spans of a value, and returns them with the counts that they had before. `None` for a small value.
    fn counted(&self, value: &[u8]) -> Option<Tree> {
        let mut tree = (value.len() >= SMALLEST_VALUE).then(|| Tree::of(value))?;
        let fingerprints = tree.fingerprints();
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.is_empty() {
            *slots = vec![0; limits::SEEN_SPANS];
        }
        let find = |slots: &[u32], fingerprint: u64| {
            let slot = (fingerprint >> 32) as usize % slots.len();
            let tag = u32::try_from(fingerprint & u64::from(!MOST_COUNTED)).unwrap_or_default();
            let count = slots[slot] ^ tag;
            (slot, tag, if count <= MOST_COUNTED { count } else { 0 })
        };
        tree.count(|fingerprint| find(&slots, fingerprint).2);
        for fingerprint in fingerprints {
            let (slot, tag, count) = find(&slots, fingerprint);
            slots[slot] = tag | MOST_COUNTED.min(count + 1);
        }
        Some(tree)
    }
}

impl fmt::Debug for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seen")
    }
}

/// A leaf or a group.
struct Span {
    bytes: Range<usize>,
    /// Its spans on the level below.
    children: Range<usize>,
    fingerprint: u64,
    /// The number of earlier values in which this span appeared.
    count: u32,
    /// The highest count of this span and of those in it.
    highest: u32,
}

impl Span {
    fn new(bytes: Range<usize>, children: Range<usize>, fingerprint: u64) -> Self {
        Self {
            bytes,
            children,
            fingerprint,
            count: 0,
            highest: 0,
        }
    }
}

/// The spans of a value by level, from the leaves up.
struct Tree(Vec<Vec<Span>>);

impl Tree {
    fn of(value: &[u8]) -> Self {
        let mut levels = vec![leaves(value)];
        for below in 0..LEVELS {
            levels.push(groups(&levels[below]));
        }
        Self(levels)
    }

    /// Each fingerprint once, in order.
    fn fingerprints(&self) -> Vec<u64> {
        let mut all = Vec::from_iter(self.0.iter().flatten().map(|span| span.fingerprint));
        all.sort_unstable();
        all.dedup();
        all
    }

    fn count(&mut self, count_of: impl Fn(u64) -> u32) {
        let mut below: &[Span] = &[];
        for level in &mut self.0 {
            for span in level.iter_mut() {
                span.count = count_of(span.fingerprint);
                let inner = below[span.children.clone()].iter();
                span.highest = inner.fold(span.count, |most, child| most.max(child.highest));
            }
            below = level;
        }
    }

    fn plan(&self, value: &[u8]) -> Option<Vec<Part>> {
        // A value with very many edits shares only larger spans.
        let parts = (0..=LEVELS).find_map(|lowest| {
            let mut parts = Vec::new();
            self.split(LEVELS, &self.0[LEVELS], lowest, &mut parts);
            (parts.len() <= limits::RECIPE_PARTS).then_some(parts)
        })?;
        let chunks = parts.iter().filter(|(_, is_chunk)| *is_chunk);
        let shared: usize = chunks.map(|(range, _)| range.len()).sum();
        let named = |(range, is_chunk): (Range<usize>, bool)| Part {
            chunk: is_chunk.then(|| name_of(&value[range.clone()])),
            range,
        };
        (value.len() >= SMALLEST_VALUE && shared >= value.len() / SHARED_PART)
            .then(|| parts.into_iter().map(named).collect())
    }

    /// Adds the parts of some spans of a level, each with whether it is a chunk.
    fn split(
        &self,
        level: usize,
        spans: &[Span],
        lowest: usize,
        parts: &mut Vec<(Range<usize>, bool)>,
    ) {
        for span in spans {
            // An unsettled span that contains older spans may last for only one turn, so use the older spans as chunks
            // instead.
            let is_young = (span.count as usize) < SETTLED.max(span.bytes.len() / SETTLING_BYTES);
            if is_young && span.count < span.highest && level > lowest {
                let children = &self.0[level - 1][span.children.clone()];
                self.split(level - 1, children, lowest, parts);
            } else if let (0, Some((literal, false))) = (span.count, parts.last_mut()) {
                literal.end = span.bytes.end;
            } else {
                parts.push((span.bytes.clone(), span.count > 0));
            }
        }
    }
}

fn leaves(value: &[u8]) -> Vec<Span> {
    let [least, usual, most] = LEAF_BYTES;
    let cutter = FastCDC::new(value, least, usual, most);
    let (mut leaves, mut start) = (Vec::new(), 0);
    while start < value.len() {
        let (_, cut) = cutter.cut(start, value.len() - start);
        let continues_character = |byte: &&u8| **byte & 0xc0 == 0x80;
        let end = cut + value[cut..].iter().take_while(continues_character).count();
        let checksum = crc32c::crc32c(&value[start..end]);
        let fingerprint = mix(((end - start) as u64) << 32, checksum.into());
        leaves.push(Span::new(start..end, 0..0, fingerprint));
        start = end;
    }
    leaves
}

fn groups(spans: &[Span]) -> Vec<Span> {
    let [least, most] = GROUP_SPANS;
    let (mut groups, mut first, mut fingerprint) = (Vec::new(), 0, 0);
    for (span, next) in spans.iter().zip(1..) {
        fingerprint = mix(fingerprint, span.fingerprint);
        let is_border = next - first >= least && span.fingerprint.is_multiple_of(GROUP_ODDS);
        if is_border || next - first == most || next == spans.len() {
            let bytes = spans[first].bytes.start..span.bytes.end;
            groups.push(Span::new(bytes, first..next, fingerprint));
            (first, fingerprint) = (next, 0);
        }
    }
    groups
}

/// Adds a number to a fingerprint.
fn mix(fingerprint: u64, number: u64) -> u64 {
    let product = (fingerprint ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 29)
}

#[cfg(test)]
mod tests;
