//! Forks child runs along with their parent. Suppose that a step of the source started a child run, and the fork starts
//! that child with another input. The child's result cannot be reused, but many of its steps may be the same. So the
//! new child becomes a fork of the source's child.
//!
//! For this, the fork's copy of the source's step names the child, under a key that leaves out the child's plan and
//! input. A loop can also be divided into *slices*, ranges of items that each run in a child. A new slice is forked
//! from all children of the source that had its items, which `items.rs` finds.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::{Remembered, TakenItems};
use crate::ids::{RunId, Seq, StepIndex};
use crate::json::Json;
use crate::run::{ChildSource, Run};

impl Run {
    /// In the source: the child run of a step, and the key under which a fork finds it.
    pub(super) fn remembered_child(&self, step: StepIndex) -> Option<(RunId, u128)> {
        let own = self.facts.children.forkable(step);
        // If this run is a fork that kept the step, it started no child, and passes on the child of its own source.
        let child = own.or_else(|| Some(self.kept(step)?.child?.0))?;
        Some((child, self.child_key(step)?))
    }

    /// In the source: a copy of a step that names only its child run. It has no `key`, so the fork cannot keep the
    /// step, but it can fork that child. `from` names the steps that must run again in the child.
    pub(super) fn remembered_for_child(
        &self,
        step: StepIndex,
        address: &str,
        from: &[String],
    ) -> Option<Remembered> {
        Some(Remembered {
            child: Some(self.remembered_child(step)?),
            items: self.remembered_items(step),
            from: from.to_vec(),
            source_step: address.into(),
            key: None,
            output: Json::null(),
            error: None,
            is_summary: false,
            edited: None,
            child_end: None,
            call: None,
        })
    }

    /// In the fork: finds what the child of this step is forked from. Returns the event that remembers the source's
    /// child, or for a slice the source's matching items.
    pub(in crate::run) fn find_source_children(
        &self,
        step: StepIndex,
    ) -> (Option<Seq>, Box<[TakenItems]>) {
        let Some(key) = self
            .facts
            .memory
            .as_ref()
            .and_then(|_| self.child_key(step))
        else {
            return (None, Box::default());
        };
        if self.slice_of(step).is_none() {
            return (self.find_unused(step, key), Box::default());
        }
        if let Some(items) = self.find_items(step, key) {
            return (None, items);
        }
        // No items of this loop were copied. An earlier version of Crane stored slices without their items, under
        // another key.
        let whole = self
            .key_without_items(step)
            .and_then(|key| self.find_unused(step, key));
        (whole, Box::default())
    }

    /// Marks the children or items that `find_source_children` chose as used, and returns them as the sources of the
    /// new child. Each is used only once.
    pub(in crate::run) fn take_source_children(
        &mut self,
        whole: Option<Seq>,
        items: &[TakenItems],
    ) -> Arc<[ChildSource]> {
        let whole = whole.map(|event| (event, None));
        let items = items
            .iter()
            .map(|items| (items.event, Some(&items.indexes)));
        let sources = whole
            .into_iter()
            .chain(items)
            .filter_map(|(event, indexes)| {
                let memory = self.facts.memory.as_mut()?;
                let step = memory.steps.get(&event)?.clone();
                memory.mark_used(&step, event, indexes);
                // If all items are taken, leave their list out, so that a node of an earlier version can use the source
                // too. The list stays if the fork forgets steps in that child (`from`): if an item's index is wrong,
                // the name in `from` is wrong too, and the item must run again.
                let is_whole = |indexes: &BTreeSet<u32>| {
                    let count = step.items.as_ref().map(|items| items.digests.len());
                    step.from.is_empty() && count == Some(indexes.len())
                };
                Some(ChildSource {
                    run: step.child?.0,
                    items: indexes.filter(|indexes| !is_whole(indexes)).cloned(),
                    from: step.from,
                })
            });
        sources.collect()
    }
}
