//! Where the tasks of one tool wait in the node's fair queue: a lane for each group of workers, so that no worker has
//! to look at the tasks of another group.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::replay::is_replay_group;
use crane_core::tenant::Tenant;

/// The number of a tool's queue, and the group of workers that may take these tasks.
pub(super) type Lane = (usize, Option<Arc<str>>);

/// The lanes of one tool.
#[derive(Debug)]
pub(super) struct Lanes {
    /// For the tasks of runs without a group.
    common: Lane,
    /// Those in which tasks wait, each with their number.
    grouped: HashMap<Arc<str>, (Lane, usize)>,
    /// Where a cap has refused which tenant.
    parked: HashMap<Tenant, Vec<Lane>>,
    len: usize,
}

impl Lanes {
    pub(super) fn new(number: usize) -> Self {
        Self {
            common: (number, None),
            grouped: HashMap::new(),
            parked: HashMap::new(),
            len: 0,
        }
    }

    pub(super) fn of(&self, group: Option<&Arc<str>>) -> Lane {
        (self.common.0, group.cloned())
    }

    /// Counts a task that has come into a lane.
    pub(super) fn add(&mut self, lane: &Lane) {
        self.len += 1;
        if let Some(group) = &lane.1 {
            let known = self.grouped.entry(group.clone());
            known.or_insert_with(|| (lane.clone(), 0)).1 += 1;
        }
    }

    /// Counts one that has left it.
    pub(super) fn subtract(&mut self, lane: &Lane) {
        self.len -= 1;
        if let Some(group) = &lane.1
            && let Some((_, count)) = self.grouped.get_mut(group)
        {
            *count -= 1;
            if *count == 0 {
                self.grouped.remove(group);
            }
        }
    }

    pub(super) fn note_parked(&mut self, lane: Lane, tenant: &Tenant) {
        self.parked.entry(tenant.clone()).or_default().push(lane);
    }

    /// Forgets where a tenant is parked, and returns that.
    pub(super) fn take_parked(&mut self, tenant: &Tenant) -> Vec<Lane> {
        self.parked.remove(tenant).unwrap_or_default()
    }

    /// The lanes from which a worker of this group takes tasks. A replay worker gets only those of its group.
    pub(super) fn open_to(&self, group: Option<&str>) -> impl Iterator<Item = &Lane> + use<'_> {
        let own = group.and_then(|group| self.grouped.get(group));
        let common = Some(&self.common).filter(|_| !is_replay_group(group));
        common.into_iter().chain(own.map(|(lane, _)| lane))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Lane> {
        std::iter::once(&self.common).chain(self.grouped.values().map(|(lane, _)| lane))
    }

    /// Whether some task cannot go to just any worker.
    pub(super) fn has_groups(&self) -> bool {
        !self.grouped.is_empty()
    }

    /// How many tasks wait.
    pub(super) fn len(&self) -> usize {
        self.len
    }
}
