//! What the store knows of tenants: the label that it was started with, and the tenant of each run.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::tenant::Tenant;
use crane_core::{Event, Json, RunId, Timestamp, limits};
use crane_store::{Error, RowWrite, Table, Write, codec, commit};
use serde_json::json;

use super::Tenants;
use crate::error::StartError;

/// The shared table with the label, and the key of its only row.
const TABLE: &str = "crane.tenant-label.1";
const KEY: &str = "label";

/// The tenants of runs that were looked up, which takes reading all of a run's bytes. An id can be used again after
/// retention, so the time of creation is a part of the key.
#[derive(Debug, Default)]
pub(super) struct KnownRuns(Mutex<HashMap<(RunId, Timestamp), Tenant>>);

impl KnownRuns {
    fn lock(&self) -> MutexGuard<'_, HashMap<(RunId, Timestamp), Tenant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tenants {
    /// Records the label in a store that has none, and refuses a store that has another one.
    pub(crate) async fn agree_on_label(&self) -> Result<(), StartError> {
        let table = Table::shared(TABLE);
        let own = self.label().map(|label| Json::from_value(&json!(label)));
        let mut stored = self.store.row(&table, KEY).await?;
        if stored.is_none() && own.is_some() {
            let mut write = RowWrite::new(table.clone(), [(KEY.to_owned(), own.clone())].into());
            write.expected.insert(KEY.to_owned(), None);
            stored = match commit(self.store.as_ref(), Write::Rows(write)).await {
                Ok(()) => return Ok(()),
                Err(Error::RowChanged { .. }) => self.store.row(&table, KEY).await?,
                Err(error) => return Err(error.into()),
            };
        }
        let stored = stored.map(|row| row.to_value());
        match stored.as_ref().and_then(|row| row.as_str()) {
            Some(stored) if Some(stored) != self.label() => Err(StartError::TenantLabel {
                stored: stored.to_owned(),
                configured: self.label().map(str::to_owned),
            }),
            Some(_) | None => Ok(()),
        }
    }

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
