//! What a run knows of its child runs, and of its parent. A parent controls a child through *orders*, idempotent
//! messages that say what the child should be doing, and gives it a *grant*, a share of its budget.
//!
//! A child is *restarted* when its step begins again after undos. A *round* is a run's first execution or a later one,
//! as after a retry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::storage::Unused;
use crate::budget::{Amounts, Budget};
use crate::event::{ChildEnd, Command, ParentOrder, Restarts};
use crate::ids::{RunId, Seq, StepIndex};
use crate::json::Json;
use crate::run::{ChildSource, Order, Run};
use crate::time::Timestamp;

/// A stable identity of a step: its workflow and its call id if a function called it, and otherwise the step alone.
pub(in crate::run) type Identity = (StepIndex, Option<Arc<str>>);

/// The child runs of a run.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Children {
    pub(in crate::run) all: BTreeMap<StepIndex, Child>,
    /// The steps whose children are not known to have ended.
    pub(in crate::run) open: BTreeSet<StepIndex>,
    /// The steps whose children a function has called, by their calls.
    pub(in crate::run) by_call: BTreeSet<(Identity, StepIndex)>,
}

/// The child run of one step.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Child {
    pub(in crate::run) run: RunId,
    /// The runs that it is a fork of.
    pub(in crate::run) sources: Arc<[ChildSource]>,
    pub(in crate::run) input: Json,
    pub(in crate::run) restarts: Restarts,
    /// The parent's event that last requested the child, or asked it to undo. Responses to earlier orders do not count.
    pub(in crate::run) opened: Seq,
    /// Whether a step before it was undone, so that its input may be another one now.
    pub(in crate::run) is_stale: bool,
    /// Whether it is known to have been created.
    pub(in crate::run) exists: bool,
    pub(in crate::run) requested_at: Timestamp,
    /// What is wanted of it, and since which event.
    pub(in crate::run) command: (Command, Seq),
    pub(in crate::run) grant: Grant,
    /// Its last end.
    pub(in crate::run) end: ChildEnd,
}

impl Unused for Children {
    fn unused() -> &'static Self {
        static UNUSED: Children = Children {
            all: BTreeMap::new(),
            open: BTreeSet::new(),
            by_call: BTreeSet::new(),
        };
        &UNUSED
    }
}

impl Children {
    /// Whether any is not known to have ended.
    pub(in crate::run) fn are_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Marks a step's child for a restart, since the step or one before it was undone.
    pub(in crate::run) fn mark_stale(
        &mut self,
        step: StepIndex,
        is_undone: bool,
        is_around_undone: bool,
    ) {
        if let Some(child) = self.all.get_mut(&step) {
            // A child that has run its own undos knows what is left of its work.
            child.restarts.undone +=
                u32::from(is_around_undone || is_undone && child.command.0 != Command::Undo);
            child.restarts.total += 1;
            child.command.0 = Command::Run;
            child.is_stale = true;
            child.end = ChildEnd::default();
        }
    }

    /// Whether the child of a step has run its own undos, and so knows best what is left of its work.
    pub(in crate::run) fn has_undone_itself(&self, step: StepIndex) -> bool {
        !self.open.contains(&step)
            && self
                .all
                .get(&step)
                .is_some_and(|child| child.command.0 == Command::Undo)
    }

    /// The child of a step, unless an order that takes its work back may still be on its way.
    pub(in crate::run) fn forkable(&self, step: StepIndex) -> Option<RunId> {
        let child = self.all.get(&step).filter(|child| !child.is_stale)?;
        let continues =
            matches!(child.command.0, Command::Run | Command::Pause) && child.restarts.total == 0;
        (continues || !self.open.contains(&step)).then_some(child.run)
    }

    /// Whether the child of a step is a fork.
    pub(in crate::run) fn is_forked(&self, step: StepIndex) -> bool {
        self.all
            .get(&step)
            .is_some_and(|child| !child.sources.is_empty())
    }

    /// The steps whose children were asked to undo since the last retry.
    pub(in crate::run) fn asked_to_undo(&self) -> impl Iterator<Item = StepIndex> {
        self.all
            .iter()
            .filter_map(|(step, child)| (child.command.0 == Command::Undo).then_some(*step))
    }
}

/// What a child may spend.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Grant {
    /// In all of its rounds.
    pub(in crate::run) budget: Budget,
    /// What its parent has been charged for it.
    pub(in crate::run) spent: Amounts,
    /// The time on the clock of each budget around the step when it started, in microseconds.
    pub(in crate::run) clocks: Vec<u64>,
}

/// The last order that a child run has from its parent.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct LastOrder {
    order: Order,
    /// The order as the journal has it, which [`Run::parent`] lends.
    recorded: ParentOrder,
}

impl LastOrder {
    /// The order that this child has recorded.
    pub(in crate::run) fn new(recorded: &ParentOrder, child: RunId) -> Self {
        Self {
            order: Order::unpack(recorded.clone(), child),
            recorded: recorded.clone(),
        }
    }
}

/// What a held call waits for, if no person has to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeldFor {
    /// Room in its budgets, which other calls make when they settle.
    Room,
    /// The confirmation of the run's parent that it may make calls with `reconcile`.
    Confirmation,
}

impl Run {
    /// The child run of a step, once it was requested.
    pub fn child(&self, step: StepIndex) -> Option<RunId> {
        self.facts.children.all.get(&step).map(|child| child.run)
    }

    /// Whether it has requested any child run.
    pub fn has_children(&self) -> bool {
        !self.facts.children.all.is_empty()
    }

    /// Whether it waits for child runs.
    pub fn has_open_children(&self) -> bool {
        self.facts.children.are_open()
    }

    /// The last order of its parent, if this is a child run.
    pub fn parent(&self) -> Option<&ParentOrder> {
        Some(&self.facts.origin.parent.as_ref()?.recorded)
    }

    /// The last order of the run's parent, as the run machine reads it.
    pub(in crate::run) fn last_order(&self) -> Option<&Order> {
        Some(&self.facts.origin.parent.as_ref()?.order)
    }

    /// Opens a child that has ended, so that it runs its undos.
    pub(in crate::run) fn ask_child_to_undo(&mut self, step: StepIndex) {
        if let Some(child) = self.facts.children.all.get_mut(&step) {
            (child.command, child.opened) = ((Command::Undo, self.seq), self.seq);
            self.facts.children.open.insert(step);
            self.live.due_children.insert(step, false);
        }
    }
}
