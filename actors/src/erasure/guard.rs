//! Which tenants are being erased, so that their new runs are refused.
//!
//! A row names the job, and counts only while that has not ended. So a job that fails or is cancelled blocks nobody.

use std::convert::Infallible;
use std::sync::Arc;

use crane_core::event::Labels;
use crane_core::{RunId, Timestamp, limits};
use crane_store::{Error, RunStore};
use serde::{Deserialize, Serialize};

use crate::services::Services;
use crate::shared_rows::SharedRows;
use crate::submit::SubmitError;

/// The shared table, with the version of its rows.
const TABLE: &str = "crane.erasures.1";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Row {
    job: RunId,
    since: Timestamp,
}

/// The jobs that erase tenants, by the tenants' names.
#[derive(Debug)]
pub(crate) struct Erasures(SharedRows<Row>);

impl Erasures {
    pub(crate) fn new(store: Arc<dyn RunStore>) -> Self {
        Self(SharedRows::new(TABLE, store))
    }

    /// Whether no tenant is being erased, as far as this node knows.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads what other nodes have written.
    pub(crate) async fn refresh(&self) -> Result<(), Error> {
        self.0.refresh().await
    }

    /// Removes the row of a tenant, if it is that of this job.
    pub(crate) async fn end(&self, tenant: &str, job: RunId) -> Result<(), Error> {
        let without =
            |row: Option<&Row>| Ok::<_, Infallible>(row.filter(|row| row.job != job).cloned());
        self.0.update(tenant, without).await.map(drop)
    }
}

impl Services {
    /// Refuses the tenant's new runs until `job` has ended. Returns that job, or an earlier one that has not ended.
    pub(crate) async fn begin_erasure(&self, tenant: &str, job: RunId) -> Result<RunId, Error> {
        self.erasures.refresh().await?;
        if let Some(earlier) = self.erasure_of(tenant).await? {
            return Ok(earlier);
        }
        let since = self.clock.now();
        let first =
            |row: Option<&Row>| Ok::<_, Infallible>(row.cloned().or(Some(Row { job, since })));
        let Ok(row) = self.erasures.0.update(tenant, first).await?;
        Ok(row.map_or(job, |row| row.job))
    }

    /// Refuses a new run with these labels if its tenant is being erased.
    pub(crate) async fn check_erasure(
        &self,
        run: RunId,
        labels: &Labels,
    ) -> Result<(), SubmitError> {
        let tenant = self.tenants.of(labels);
        let Some(name) = tenant.name() else {
            return Ok(());
        };
        match self.erasure_of(name).await? {
            // Any other refusal would be tried again, and bring its data back after the job.
            Some(_) if run.is_delivery() => Err(Error::Erased(run).into()),
            Some(job) => Err(SubmitError::Erasing {
                tenant: name.to_owned(),
                job,
            }),
            None => Ok(()),
        }
    }

    /// The job that is erasing a tenant. The row of one that has ended is removed.
    async fn erasure_of(&self, tenant: &str) -> Result<Option<RunId>, Error> {
        let Some(row) = self.erasures.0.get(tenant) else {
            return Ok(None);
        };
        let lasts = match self.store.summary(row.job).await? {
            Some(summary) => !summary.status.is_ended(),
            None => self.clock.now().since(row.since) < limits::ERASURE_START,
        };
        if !lasts {
            self.erasures.end(tenant, row.job).await?;
        }
        Ok(lasts.then_some(row.job))
    }
}
