//! Finds the tenant of a run that is not in memory.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::tenant::Tenant;
use crane_core::{Event, RunId, Timestamp, limits};
use crane_store::{Error, codec};

use super::Tenants;

/// Caches the tenants of stored runs, since a lookup reads all of a run's bytes. An id can be used again after
/// retention, so the time of creation is part of the key.
#[derive(Debug, Default)]
pub(super) struct KnownRuns(Mutex<HashMap<(RunId, Timestamp), Tenant>>);

impl KnownRuns {
    fn lock(&self) -> MutexGuard<'_, HashMap<(RunId, Timestamp), Tenant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tenants {
    /// The tenant of a stored run; `None` if there is no such run.
    pub(crate) async fn of_stored(&self, run: RunId) -> Result<Option<Tenant>, Error> {
        let Some(summary) = self.store.summary(run).await? else {
            return Ok(None);
        };
        if self.label.is_none() {
            return Ok(Some(Tenant::default()));
        }
        if let Some(tenant) = self.known.lock().get(&(run, summary.created_at)) {
            return Ok(Some(tenant.clone()));
        }
        let Some(image) = self.store.load(run).await? else {
            return Ok(None);
        };
        let first = codec::records(&image.events.bytes).next().transpose()?;
        let Some(Event::RunAccepted(accepted)) = first.map(|record| record.event) else {
            return Ok(None);
        };
        let (tenant, mut known) = (self.of(&accepted.labels), self.known.lock());
        if known.len() >= limits::KNOWN_RUN_TENANTS {
            known.clear();
        }
        known.insert((run, image.summary.created_at), tenant.clone());
        Ok(Some(tenant))
    }

    /// Forgets which runs it has looked up, so that the name of an erased tenant leaves the memory.
    pub(crate) fn forget_runs(&self) {
        self.known.lock().clear();
    }
}
