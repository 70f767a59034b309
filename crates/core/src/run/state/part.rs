//! The counters by which a run knows that a group, a loop or the run itself is finished, without scanning its steps.
//!
//! A *part* is a list of steps that is added as a whole: the run's own steps, a group, or one item or iteration of a
//! loop. For example, a `for_each` over three pages has one `Group`, and three parts with a `Progress` each. A step
//! that ends counts down in its part, and a part that is done counts down in its group.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::storage::Memo;
use crate::expr::items;
use crate::ids::{PartIndex, StepIndex};
use crate::json::Json;
use crate::model::task::ModelTask;

/// The progress of one part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::run) struct Progress {
    /// The number of steps that have yet to complete, fail or be skipped. A cancelled step stays open, since it starts
    /// over with a retry.
    pub(in crate::run) open: u32,
    /// Steps that have begun and not ended.
    pub(in crate::run) active: u32,
    /// The first failure that its plan does not allow for.
    pub(in crate::run) failed: Option<StepIndex>,
    /// Nothing new begins in it: it has failed, or something around it has ended.
    pub(in crate::run) is_stopped: bool,
    /// Whether the part was already counted as finished in its `Group`, so that this happens only once.
    pub(in crate::run) is_over: bool,
    /// A retry reopened the part, but nothing in it begins yet: its loop has no free slot under `max_parallel`, or the
    /// step around it waits for another one.
    pub(in crate::run) is_held: bool,
}

impl Progress {
    /// Whether nothing is left to do: all steps have ended, or the part is stopped and its last active step has ended.
    pub(in crate::run) fn is_done(&self) -> bool {
        let has_ended = self.open == 0 && !self.is_held;
        has_ended || (self.is_stopped && self.active == 0)
    }

    /// Whether all steps have ended without a failure that stops the part, so that a retry leaves the part alone.
    pub(in crate::run) fn is_completed(&self) -> bool {
        self.open == 0 && self.failed.is_none()
    }
}

/// The state of a step that has steps of its own, such as a group, a loop, an agent or a workflow, once it has begun.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Group {
    /// Parts that are not over.
    pub(in crate::run) open: u32,
    /// The number of parts that have failed since the run began or was last retried.
    pub(in crate::run) failed: u32,
    /// The step whose failure exceeded the number of failures that this one tolerates.
    pub(in crate::run) cause: Option<StepIndex>,
    /// Nothing new begins in it.
    pub(in crate::run) is_stopped: bool,
    /// Whether it has ended once in this round already, and was then continued after a drop.
    pub(in crate::run) is_continued: bool,
    /// The number of iterations that completed before the last retry. They no longer count against the limit.
    pub(in crate::run) turns_before: u32,
    /// The items of a `for_each`.
    pub(in crate::run) items: Option<Items>,
    /// Parts that a retry has opened again and that wait for a slot under `max_parallel`, in their order.
    pub(in crate::run) held: VecDeque<PartIndex>,
    /// The input of an agent, once it was read.
    pub(in crate::run) task: Memo<Arc<ModelTask>>,
    /// The output, once somebody has asked for it: it follows from the steps.
    pub(in crate::run) output: Memo<Json>,
    /// The error, once somebody has asked for it. It lists all items that have failed.
    pub(in crate::run) error: Memo<Option<Json>>,
}

/// An index into the JSON text of a loop's list, so that an item is found without scanning those before it.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Items {
    count: u32,
    /// The number of items in each part. It is above 1 if the loop runs in batches (*slices*).
    size: u32,
    /// Where each item begins and ends in the text, once one was needed. Shared, since readers get copies of a run.
    places: Memo<Arc<[(u32, u32)]>>,
    /// The hashes of all items, once a fork has needed them.
    pub(in crate::run) digests: Memo<Arc<BTreeSet<u64>>>,
}

impl Items {
    /// The items of a JSON array, which may be stored apart.
    pub(in crate::run) fn of(list: &Json) -> Self {
        let count = match list.reference() {
            Some(payload) => payload.items,
            None => items(list.as_str().trim_ascii()).count(),
        };
        Self {
            count: u32::try_from(count).unwrap_or(u32::MAX),
            size: 1,
            places: Memo::default(),
            digests: Memo::default(),
        }
    }

    /// Divides the items into slices, with `size` items for each part.
    pub(in crate::run) fn in_slices(self, size: u32) -> Self {
        Self { size, ..self }
    }

    /// The number of parts that the loop needs.
    pub(in crate::run) fn count(&self) -> u32 {
        self.count.div_ceil(self.size)
    }

    /// Whether a part has more than one item.
    pub(in crate::run) fn are_sliced(&self) -> bool {
        self.size > 1
    }

    /// The length of the list.
    pub(in crate::run) fn length(&self) -> u32 {
        self.count
    }

    /// The JSON text of an item; `list` is the value of the list.
    pub(in crate::run) fn get<'a>(&self, list: &'a Json, number: u32) -> Option<&'a str> {
        let text = list.as_str();
        // Each item is a subslice of `text`, so the difference of the pointers is its offset.
        let place = |item: &str| {
            let offset = |at: usize| u32::try_from(at).unwrap_or(u32::MAX);
            let at = item.as_ptr() as usize - text.as_ptr() as usize;
            (offset(at), offset(at + item.len()))
        };
        let places = self
            .places
            .get_or_init(|| items(text.trim_ascii()).map(place).collect());
        let (start, end) = places.get(number as usize)?;
        text.get(*start as usize..*end as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_found_by_their_number() {
        let list = Json::from_trusted(r#" [1, {"a":[2]} ,"x,]"]"#);
        let items = Items::of(&list);
        assert_eq!(items.count(), 3);
        assert_eq!(items.get(&list, 1), Some(r#"{"a":[2]}"#));
        assert_eq!(items.get(&list, 2), Some(r#""x,]""#));
        assert_eq!(items.get(&list, 3), None);
        assert_eq!(Items::of(&Json::from_trusted("[]")).count(), 0);
    }
}
