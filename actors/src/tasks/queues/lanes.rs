//! The *lanes* (sub-queues) in which one tool's tasks wait within the node's fair queue. There is a lane for each
//! worker group and code version, so that a worker never scans tasks that it cannot take.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::replay::is_replay_group;
use crane_core::tenant::Tenant;

use super::roster::SessionCode;
use super::routes::Route;

/// Who may take a task: the worker group, and the route that selects workers within the group.
pub(super) type Audience = (Option<Arc<str>>, Route);

/// Identifies a lane by the number of the tool's queue and by who may take its tasks.
pub(super) type Lane = (usize, Audience);

/// The lanes of one tool.
#[derive(Debug)]
pub(super) struct Lanes {
    /// The lane for tasks that any worker may take.
    common: Lane,
    /// The other lanes that have waiting tasks, each with its count of tasks.
    divided: HashMap<Audience, (Lane, usize)>,
    /// For each tenant, the lanes in which it is skipped (*parked*) because a cap, a cluster-wide limit, refused it.
    parked: HashMap<Tenant, Vec<Lane>>,
    len: usize,
}

impl Lanes {
    pub(super) fn new(number: usize) -> Self {
        Self {
            common: (number, Audience::default()),
            divided: HashMap::new(),
            parked: HashMap::new(),
            len: 0,
        }
    }

    pub(super) fn of(&self, audience: Audience) -> Lane {
        (self.common.0, audience)
    }

    /// Counts a task that has come into a lane.
    pub(super) fn add(&mut self, lane: &Lane) {
        self.len += 1;
        if *lane != self.common {
            let known = self.divided.entry(lane.1.clone());
            known.or_insert_with(|| (lane.clone(), 0)).1 += 1;
        }
    }

    /// Counts a task that has left a lane.
    pub(super) fn subtract(&mut self, lane: &Lane) {
        self.len -= 1;
        if let Some((_, count)) = self.divided.get_mut(&lane.1) {
            *count -= 1;
            if *count == 0 {
                self.divided.remove(&lane.1);
            }
        }
    }

    pub(super) fn note_parked(&mut self, lane: Lane, tenant: &Tenant) {
        self.parked.entry(tenant.clone()).or_default().push(lane);
    }

    /// Removes and returns the lanes in which a tenant is parked.
    pub(super) fn take_parked(&mut self, tenant: &Tenant) -> Vec<Lane> {
        self.parked.remove(tenant).unwrap_or_default()
    }

    /// The lanes from which a worker takes tasks. A replay worker gets only those of its group.
    pub(super) fn open_to<'a>(
        &'a self,
        group: Option<&'a Arc<str>>,
        code: &'a SessionCode,
    ) -> impl Iterator<Item = &'a Lane> {
        let takes_common = !is_replay_group(group.map(|group| &**group));
        let groups = self.is_divided().then(|| {
            let own = group.cloned().map(Some);
            own.into_iter().chain(takes_common.then_some(None))
        });
        let audiences = groups.into_iter().flatten().flat_map(|group| {
            let routes = Route::leading_to(code);
            routes.map(move |route| (group.clone(), route))
        });
        let divided = audiences.filter_map(|audience| Some(&self.divided.get(&audience)?.0));
        takes_common
            .then_some(&self.common)
            .into_iter()
            .chain(divided)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Lane> {
        std::iter::once(&self.common).chain(self.divided.values().map(|(lane, _)| lane))
    }

    /// Whether some task cannot go to just any worker.
    pub(super) fn is_divided(&self) -> bool {
        !self.divided.is_empty()
    }

    /// How many tasks wait.
    pub(super) fn len(&self) -> usize {
        self.len
    }
}
