//! Forks child runs along with their parent. If a fork cannot reuse (*keep*) the whole result of a child run, its new
//! child becomes a fork of the children that the source run had for the same step and loop items. The child can then
//! still reuse single steps.
//!
//! A fork *remembers* the source's steps by copying each into an event of its own. These copies are its *memory*, in
//! which it finds a step by a hash, the *key*. A *slice* is a range of a loop's items that one child run executes.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::{Remembered, TakenItems};
use crate::ids::{RunId, Seq, StepIndex};
use crate::json::Json;
use crate::run::{ChildSource, Run};

impl Run {
    /// In the source: the child of a step, with its key.
    pub(super) fn remembered_child(&self, step: StepIndex) -> Option<(RunId, u128)> {
        let own = self.facts.children.forkable(step);
        let child = own.or_else(|| Some(self.kept(step)?.child?.0))?;
        Some((child, self.child_key(step)?))
    }

    /// What a fork remembers of a source's step that has a child run but no output to keep.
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
