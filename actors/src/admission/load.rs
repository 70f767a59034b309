//! Counts each tenant's active and waiting runs and calls on this node, by summing over the node's queues.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_core::Timestamp;
use crane_core::fair::Load;
use crane_core::tenant::Tenant;

/// The numbers of runs and calls that one tenant has on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantLoad {
    /// Runs that have a slot. A run that only waits for a timer, a person or a worker has none.
    pub active_runs: usize,
    /// Runs that wait for a slot, or for a cap on starts.
    pub pending_runs: usize,
    /// Calls of tools and models that are in progress, including the tasks that workers hold.
    pub running_calls: usize,
    /// Calls and tasks in a queue.
    pub waiting_calls: usize,
    /// The longest wait among its pending runs and waiting calls.
    pub oldest_wait: Option<Duration>,
}

/// The sums over the queues of a node.
#[derive(Debug)]
pub(crate) struct Loads {
    pub(crate) by_tenant: BTreeMap<Tenant, TenantLoad>,
    now: Timestamp,
}

impl Loads {
    pub(crate) fn new(now: Timestamp) -> Self {
        let by_tenant = BTreeMap::new();
        Self { by_tenant, now }
    }

    /// Adds one tenant's active and pending runs. `since` is when its first pending run began to wait.
    pub(super) fn add_runs<K>(&mut self, load: &Load<'_, K>, since: Option<Timestamp>) {
        let sum = self.waiting_since(load.tenant, since);
        sum.active_runs += load.in_use;
        sum.pending_runs += load.waiting;
    }

    /// Adds one tenant's calls from a queue that is sorted by the time at which each call began to wait.
    pub(crate) fn add_calls<K>(&mut self, load: &Load<'_, (Timestamp, K)>) {
        let sum = self.waiting_since(load.tenant, load.first.map(|(since, _)| *since));
        sum.running_calls += load.in_use;
        sum.waiting_calls += load.waiting;
    }

    /// Sets the numbers of active runs and running calls on a node without tenants, whose queues do not count them.
    pub(crate) fn set_unlabeled(&mut self, active_runs: usize, running_calls: usize) {
        if active_runs + running_calls > 0 {
            let sum = self.waiting_since(&Tenant::default(), None);
            (sum.active_runs, sum.running_calls) = (active_runs, running_calls);
        }
    }

    fn waiting_since(&mut self, tenant: &Tenant, since: Option<Timestamp>) -> &mut TenantLoad {
        let wait = since.map(|since| self.now.since(since));
        let sum = self.by_tenant.entry(tenant.clone()).or_default();
        sum.oldest_wait = sum.oldest_wait.max(wait);
        sum
    }
}
