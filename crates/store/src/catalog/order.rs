//! `Order`, a list of runs sorted by creation time, from which the catalog builds its indexes. The list is split into
//! chunks that count their runs by status, so that counting and paging can skip whole chunks.
//!
//! New runs nearly always come last, so chunks fill up completely. Inserting a run into the middle of a full chunk
//! splits that chunk in half.

use std::iter;

use crane_core::{RunId, RunStatus, Timestamp};

use super::slots::{Row, SlotId, Slots};
use crate::{Filter, Page, Position};

/// The maximum number of runs in a chunk.
const CHUNK: usize = 1024;

const STATUSES: usize = RunStatus::ALL.len();

/// The number of classes by which runs are counted: one for each status, separately for top-level and child runs.
const CLASSES: usize = 2 * STATUSES;

fn class(row: &Row, status: RunStatus) -> usize {
    status as usize + STATUSES * usize::from(row.is_child)
}

/// A set of classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mask(u16);

impl Mask {
    const TOP_LEVEL: u16 = (1 << STATUSES) - 1;
    pub(super) const ANY: Self = Self::with_children(Self::TOP_LEVEL);
    pub(super) const UNFINISHED: Self = Self::with_children(
        1 << RunStatus::Pending as u8
            | 1 << RunStatus::Running as u8
            | 1 << RunStatus::Waiting as u8,
    );

    const fn with_children(statuses: u16) -> Self {
        Self(statuses | statuses << STATUSES)
    }

    /// The mask for these statuses. An empty list selects all.
    pub(super) fn of(statuses: &[RunStatus]) -> Self {
        if statuses.is_empty() {
            return Self::ANY;
        }
        Self::with_children(
            statuses
                .iter()
                .fold(0, |mask, status| mask | 1 << *status as u8),
        )
    }

    fn has(self, class: usize) -> bool {
        self.0 & 1 << class != 0
    }

    fn sum<N: Copy + Into<usize>>(self, counts: &[N; CLASSES]) -> usize {
        (0..CLASSES)
            .filter(|class| self.has(*class))
            .map(|class| counts[class].into())
            .sum()
    }
}

/// Selects runs of an order by their status and by a range of positions, which includes `from` and excludes `to`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    mask: Mask,
    from: Option<Position>,
    to: Option<Position>,
}

impl Selection {
    pub(super) fn all(mask: Mask) -> Self {
        Self {
            mask,
            from: None,
            to: None,
        }
    }

    /// The selection for a filter's statuses and time range. Its labels and waits are not covered.
    pub(super) fn of(filter: &Filter) -> Self {
        let mask = Mask::of(&filter.statuses);
        let first_of = |time: Timestamp| (time, RunId::from_bytes([0; 16]));
        Self {
            mask: if filter.hides_children() {
                Mask(mask.0 & Mask::TOP_LEVEL)
            } else {
                mask
            },
            from: filter.since.map(first_of),
            to: filter.until.map(first_of),
        }
    }

    pub(super) fn before(mut self, place: Option<Position>) -> Self {
        self.to = match (self.to, place) {
            (Some(to), Some(place)) => Some(to.min(place)),
            (to, place) => to.or(place),
        };
        self
    }

    pub(super) fn has(self, rows: &Slots, slot: SlotId) -> bool {
        let row = rows.row(slot);
        self.mask.has(class(row, row.status)) && self.is_within(row.key())
    }

    fn is_within(self, place: Position) -> bool {
        self.from.is_none_or(|from| place >= from) && self.to.is_none_or(|to| place < to)
    }
}

/// Runs in ascending order of (created_at, run_id).
#[derive(Debug, Default)]
pub(super) struct Order {
    /// No chunk is empty.
    chunks: Vec<Chunk>,
    counts: [usize; CLASSES],
}

#[derive(Debug)]
struct Chunk {
    slots: Vec<SlotId>,
    counts: [u16; CLASSES],
}

impl Chunk {
    fn new(slots: Vec<SlotId>, rows: &Slots) -> Self {
        let mut counts = [0; CLASSES];
        for slot in &slots {
            let row = rows.row(*slot);
            counts[class(row, row.status)] += 1;
        }
        Self { slots, counts }
    }
}

impl Order {
    pub(super) fn count(&self, mask: Mask) -> usize {
        mask.sum(&self.counts)
    }

    pub(super) fn count_within(&self, rows: &Slots, selection: Selection) -> usize {
        if selection.from.is_none() && selection.to.is_none() {
            return self.count(selection.mask);
        }
        let chunks = self.chunks_within(rows, selection).iter();
        chunks.map(|chunk| chunk.count(rows, selection)).sum()
    }

    pub(super) fn insert(&mut self, rows: &Slots, slot: SlotId) {
        let row = rows.row(slot);
        self.counts[class(row, row.status)] += 1;
        let last = self.chunks.last().and_then(|chunk| chunk.slots.last());
        let is_last = last.is_none_or(|last| rows.row(*last).key() < row.key());
        let full = |chunk: &Chunk| chunk.slots.len() == CHUNK;
        if is_last && self.chunks.last().is_none_or(full) {
            self.chunks.push(Chunk::new(vec![slot], rows));
            return;
        }
        let mut at = self.chunk_of(rows, slot);
        if full(&self.chunks[at]) {
            let upper = self.chunks[at].slots.split_off(CHUNK / 2);
            let lower = std::mem::take(&mut self.chunks[at].slots);
            self.chunks[at] = Chunk::new(lower, rows);
            self.chunks.insert(at + 1, Chunk::new(upper, rows));
            at = self.chunk_of(rows, slot);
        }
        let chunk = &mut self.chunks[at];
        let position = match is_last {
            true => chunk.slots.len(),
            false => chunk
                .slots
                .partition_point(|other| rows.row(*other).key() < row.key()),
        };
        chunk.slots.insert(position, slot);
        chunk.counts[class(row, row.status)] += 1;
    }

    /// Removes a run. Its row must not have changed since the run was last counted.
    pub(super) fn remove(&mut self, rows: &Slots, slot: SlotId) {
        let row = rows.row(slot);
        let at = self.chunk_of(rows, slot);
        let Some(chunk) = self.chunks.get_mut(at) else {
            return;
        };
        let found = chunk
            .slots
            .binary_search_by(|other| rows.row(*other).key().cmp(&row.key()));
        if let Ok(position) = found {
            chunk.slots.remove(position);
            chunk.counts[class(row, row.status)] -= 1;
            self.counts[class(row, row.status)] -= 1;
        }
        if chunk.slots.is_empty() {
            self.chunks.remove(at);
        }
    }

    /// Counts a run of this order under another status.
    pub(super) fn recount(
        &mut self,
        rows: &Slots,
        slot: SlotId,
        before: RunStatus,
        after: RunStatus,
    ) {
        let at = self.chunk_of(rows, slot);
        let chunk = &mut self.chunks[at];
        let [before, after] = [before, after].map(|status| class(rows.row(slot), status));
        chunk.counts[before] -= 1;
        chunk.counts[after] += 1;
        self.counts[before] -= 1;
        self.counts[after] += 1;
    }

    /// A page of the selected runs, newest first.
    pub(super) fn page(&self, rows: &Slots, selection: Selection, page: Page) -> Vec<SlotId> {
        let selection = selection.before(page.before);
        let mut skip = page.offset;
        let mut chunks = self.chunks_within(rows, selection).iter().rev();
        let first = chunks.find(|chunk| {
            let hits = chunk.count(rows, selection);
            let found = hits > skip;
            skip -= if found { 0 } else { hits };
            found
        });
        iter::chain(first, chunks)
            .flat_map(|chunk| chunk.descending(rows, selection))
            .skip(skip)
            .take(page.limit)
            .collect()
    }

    /// The selected runs, newest first.
    pub(super) fn descending<'a>(
        &'a self,
        rows: &'a Slots,
        selection: Selection,
    ) -> impl Iterator<Item = SlotId> + 'a {
        self.chunks_within(rows, selection)
            .iter()
            .rev()
            .flat_map(move |chunk| chunk.descending(rows, selection))
    }

    /// The runs with these statuses that come after a position, oldest first.
    pub(super) fn ascending<'a>(
        &'a self,
        rows: &'a Slots,
        mask: Mask,
        after: Option<Position>,
    ) -> impl Iterator<Item = SlotId> + 'a {
        let selection = Selection {
            from: after,
            ..Selection::all(mask)
        };
        self.chunks_within(rows, selection)
            .iter()
            .filter(move |chunk| mask.sum(&chunk.counts) > 0)
            .flat_map(|chunk| chunk.slots.iter().copied())
            .filter(move |slot| selection.has(rows, *slot) && Some(rows.row(*slot).key()) != after)
    }

    pub(super) fn memory(&self) -> usize {
        let slots: usize = self.chunks.iter().map(|chunk| chunk.slots.capacity()).sum();
        slots * size_of::<SlotId>() + self.chunks.capacity() * size_of::<Chunk>()
    }

    /// The chunks that may hold selected runs.
    fn chunks_within(&self, rows: &Slots, selection: Selection) -> &[Chunk] {
        let start = selection.from.map_or(0, |from| {
            self.chunks
                .partition_point(|chunk| chunk.last(rows).is_some_and(|last| last < from))
        });
        let end = selection.to.map_or(self.chunks.len(), |to| {
            self.chunks
                .partition_point(|chunk| chunk.first(rows).is_some_and(|first| first < to))
        });
        self.chunks.get(start..end).unwrap_or_default()
    }

    /// The chunk that holds a run, or would hold it: the last chunk that does not begin after the run.
    fn chunk_of(&self, rows: &Slots, slot: SlotId) -> usize {
        let key = rows.row(slot).key();
        // Nearly always the last one: the newest runs are those that change.
        let behind = |chunk: &Chunk| {
            chunk
                .slots
                .first()
                .is_none_or(|first| rows.row(*first).key() <= key)
        };
        if self.chunks.last().is_some_and(behind) {
            return self.chunks.len() - 1;
        }
        self.chunks.partition_point(behind).saturating_sub(1)
    }
}

impl Chunk {
    fn first(&self, rows: &Slots) -> Option<Position> {
        self.slots.first().map(|slot| rows.row(*slot).key())
    }

    fn last(&self, rows: &Slots) -> Option<Position> {
        self.slots.last().map(|slot| rows.row(*slot).key())
    }

    /// How many selected runs this chunk has. Runs are examined one by one only if the selected range begins or ends in
    /// it.
    fn count(&self, rows: &Slots, selection: Selection) -> usize {
        let ends = [self.first(rows), self.last(rows)];
        match ends.iter().flatten().all(|end| selection.is_within(*end)) {
            true => selection.mask.sum(&self.counts),
            false => self.descending(rows, selection).count(),
        }
    }

    fn descending<'a>(
        &'a self,
        rows: &'a Slots,
        selection: Selection,
    ) -> impl Iterator<Item = SlotId> + 'a {
        let none = selection.mask.sum(&self.counts) == 0;
        let slots = if none { &[][..] } else { &self.slots[..] };
        slots
            .iter()
            .rev()
            .copied()
            .filter(move |slot| selection.has(rows, *slot))
    }
}
