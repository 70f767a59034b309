//! Bounds the number of pending runs on a node. Each accepted run that waits for a slot holds one *place* in that
//! backlog.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::fair::has_room;
use crane_core::tenant::Tenant;

/// How many runs wait, and how many may ([`crane_core::Limits::pending_runs`]).
#[derive(Debug)]
pub(crate) struct Places {
    taken: Mutex<Taken>,
    limit: usize,
    /// Whether the last tenth is kept for tenants with few places.
    has_reserve: bool,
}

#[derive(Debug, Default)]
struct Taken {
    all: usize,
    /// The number of places of each tenant. It is kept only if there is a reserve, and has no zero entries.
    by_tenant: HashMap<Tenant, usize>,
}

/// The place of one run; given back when dropped.
#[derive(Debug)]
pub(crate) struct Place(Arc<Places>, Tenant);

impl Places {
    pub(super) fn new(limit: usize, has_reserve: bool) -> Arc<Self> {
        Arc::new(Self {
            taken: Mutex::default(),
            limit,
            has_reserve,
        })
    }

    /// Takes a place even above the limit, for a run that already exists.
    pub(crate) fn take(self: &Arc<Self>, tenant: &Tenant) -> Place {
        self.count(&mut self.lock(), tenant)
    }

    /// Takes a place if there is one for this tenant. Otherwise returns how many runs wait, up to the limit.
    pub(crate) fn try_take(self: &Arc<Self>, tenant: &Tenant) -> Result<Place, usize> {
        let mut taken = self.lock();
        let own = taken.by_tenant.get(tenant).copied().unwrap_or(0);
        match has_room(self.limit, taken.all, own) {
            true => Ok(self.count(&mut taken, tenant)),
            false => Err(taken.all.min(self.limit)),
        }
    }

    fn count(self: &Arc<Self>, taken: &mut Taken, tenant: &Tenant) -> Place {
        taken.all += 1;
        if self.has_reserve {
            *taken.by_tenant.entry(tenant.clone()).or_default() += 1;
        }
        Place(self.clone(), tenant.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.0.lock();
        taken.all -= 1;
        if let Some(own) = taken.by_tenant.get_mut(&self.1) {
            *own -= 1;
            if *own == 0 {
                taken.by_tenant.remove(&self.1);
            }
        }
    }
}
