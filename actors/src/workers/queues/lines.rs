//! The tasks of one tool that wait, apart by the group of workers that may take them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use crane_core::Timestamp;

use super::task::Task;
use crate::workers::token::TaskId;

/// Tasks with the times since which they wait, the oldest first.
pub(super) type Line = BTreeSet<(Timestamp, TaskId)>;

/// One line for each group, so that no worker has to look at the tasks of another group.
#[derive(Debug, Default)]
pub(super) struct Lines {
    /// The tasks of runs without a group.
    common: Line,
    /// None of these is empty.
    grouped: HashMap<Arc<str>, Line>,
}

impl Lines {
    pub(super) fn insert(&mut self, task: &Task) {
        let line = match &task.group {
            Some(group) => self.grouped.entry(group.clone()).or_default(),
            None => &mut self.common,
        };
        line.insert((task.since, task.id));
    }

    pub(super) fn remove(&mut self, task: &Task) {
        let place = (task.since, task.id);
        let Some(group) = &task.group else {
            self.common.remove(&place);
            return;
        };
        if let Some(line) = self.grouped.get_mut(group) {
            line.remove(&place);
            if line.is_empty() {
                self.grouped.remove(group);
            }
        }
    }

    /// The lines from which a worker of this group takes tasks.
    pub(super) fn open_to(&self, group: Option<&str>) -> impl Iterator<Item = &Line> {
        let own = group.and_then(|group| self.grouped.get(group));
        std::iter::once(&self.common).chain(own)
    }

    /// Whether some task cannot go to just any worker.
    pub(super) fn has_groups(&self) -> bool {
        !self.grouped.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.common.is_empty() && self.grouped.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.all().map(Line::len).sum()
    }

    /// Since when the oldest task has been waiting.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        self.all().filter_map(|line| Some(line.first()?.0)).min()
    }

    fn all(&self) -> impl Iterator<Item = &Line> {
        std::iter::once(&self.common).chain(self.grouped.values())
    }
}
