//! The parent's bookkeeping for a loop whose items are divided into *slices*, each of which runs in a child run.
//!
//! With 2,000 items in slices of 500, the parent has four steps, each of which starts a child and is one part of the
//! loop. But the loop's `tolerate` counts items, not slices. So each child reports how many of its items failed, and
//! the parent adds those numbers up.

use crate::event::ChildEnd;
use crate::ids::{PartIndex, StepIndex};
use crate::limits::LISTED_FAILED_ITEMS;
use crate::plan::Slices;
use crate::run::state::part::Items;
use crate::run::{Phase, Run, StepStatus};
use crate::tool::ToolError;

impl Run {
    /// Whether this loop is divided into slices of more than one item.
    pub(in crate::run) fn is_sliced(&self, step: StepIndex) -> bool {
        self.items_of(step).is_some_and(Items::are_sliced)
    }

    /// The items of a `for_each` that has begun.
    pub(in crate::run) fn items_of(&self, step: StepIndex) -> Option<&Items> {
        self.facts.groups.get(&step)?.items.as_ref()
    }

    /// For a step that runs a slice: its loop, how the loop is divided, and the index of the slice's first item.
    pub(in crate::run) fn slice_of(&self, step: StepIndex) -> Option<(StepIndex, &Slices, u32)> {
        let (slices, part) = (
            self.definition(step)?.slices()?,
            self.facts.graph.part(self.facts.graph.part_of(step))?,
        );
        Some((
            part.parent?,
            slices,
            part.number.saturating_mul(slices.size),
        ))
    }

    /// If the part is a slice: how many items it has, and how many of them have failed.
    pub(in crate::run) fn items_in(&self, part: PartIndex) -> Option<(u32, u32)> {
        let step = self.facts.graph.part(part)?.first;
        let (around, slices, first) = self.slice_of(step)?;
        let items = self
            .items_of(around)?
            .length()
            .saturating_sub(first)
            .min(slices.size);
        Some((
            items,
            self.child_end(step)
                .filter(|end| end.is_done)
                .map_or(0, |end| end.failed_items),
        ))
    }

    /// The ends of the children of a loop, in the order of their items.
    pub(in crate::run) fn ends_of_slices(
        &self,
        step: StepIndex,
    ) -> impl Iterator<Item = &ChildEnd> {
        self.facts
            .graph
            .parts_inside(step)
            .filter_map(|part| self.child_end(part.first))
    }

    /// How the step's child run last ended. If this run is a fork that reused the step, that is the source's child.
    pub(in crate::run) fn child_end(&self, step: StepIndex) -> Option<&ChildEnd> {
        let own = self.facts.children.all.get(&step).map(|child| &child.end);
        own.or_else(|| self.kept(step)?.child_end.as_deref())
    }

    /// Checks that the loop tolerates the failed items in `end`, on top of those of the slices that have ended before.
    /// Also shortens the list of failures in `end`, so that the loop as a whole lists at most `LISTED_FAILED_ITEMS`.
    pub(in crate::run) fn tolerate_items(
        &self,
        step: StepIndex,
        end: &mut ChildEnd,
    ) -> Result<(), ToolError> {
        let Some(((around, ..), item)) = self.slice_of(step).zip(end.failures.last().cloned())
        else {
            return Ok(());
        };
        let failed_before: u32 = self
            .ends_of_slices(around)
            .map(|end| end.failed_items)
            .sum();
        end.failures
            .truncate(LISTED_FAILED_ITEMS.saturating_sub(failed_before as usize));
        if failed_before.saturating_add(end.failed_items) <= self.tolerated(around) {
            return Ok(());
        }
        let id = self.definition(step).map_or("", |step| step.id.as_str());
        Err(ToolError::new(
            item.kind,
            format!("{id}.{}: {}", item.index, item.message),
        ))
    }

    /// The fold of a retry of a loop: slices with failed items start over, also if these were tolerated.
    pub(in crate::run) fn reopen_slices(&mut self, step: StepIndex) {
        let slices: Vec<StepIndex> = self
            .facts
            .graph
            .parts_inside(step)
            .map(|part| part.first)
            .filter(|_| self.is_sliced(step))
            .collect();
        for slice in slices {
            if let Some(child) = self
                .facts
                .children
                .all
                .get_mut(&slice)
                .filter(|child| child.end.failed_items > 0)
                && let Some(part) = self
                    .facts
                    .parts
                    .get_mut(self.facts.graph.part_of(slice).0 as usize)
            {
                // A slice with tolerated failures has completed, and a retry leaves completed steps alone. So it is
                // marked as failed, and its old failures no longer count.
                child.end = ChildEnd::default();
                part.failed = Some(slice);
                self.change(slice, |state| state.status = StepStatus::Failed);
            }
        }
    }

    /// Whether this run is a slice that completed with failed items. Its parent may retry those.
    pub(in crate::run) fn has_failed_items(&self) -> bool {
        self.phase == Phase::Completed
            && self.plan.as_ref().is_some_and(|plan| plan.slice.is_some())
            && self
                .facts
                .groups
                .get(&StepIndex(0))
                .is_some_and(|group| group.failed > 0)
    }
}
