//! The jobs' layer of the node's shared state. It adds the state of erasures and evaluations to the `Services` of
//! `triggers`.

use std::sync::Arc;

use crane_core::tenant::Tenant;
use crane_store::Error;

use super::erasure::jobs::Erasures;
use super::evaluation::Orders;
use crate::support::error::ReadError;
use crate::support::services::stands_on;
use crate::triggers;
use crate::triggers::notify::subscription::Subscription;

/// The state of jobs, on top of the layer below.
pub(crate) struct Services {
    pub(crate) below: Arc<triggers::services::Services>,
    pub(crate) erasures: Erasures,
    pub(crate) evaluations: Orders,
}

impl Services {
    /// Reads what other nodes have changed in the tables of which this node keeps copies.
    pub(crate) async fn refresh_shared_rows(&self) -> Result<(), Error> {
        self.refresh_rewinds().await?;
        self.erasures.refresh().await?;
        self.tenants.settings.refresh().await?;
        self.caps.refresh().await?;
        self.notifier.subscriptions.refresh().await?;
        Ok(())
    }

    /// Removes the weight and the costs of a tenant whose runs are gone.
    pub(crate) async fn forget_tenant(&self, tenant: &Tenant) -> Result<(), Error> {
        if let Some(name) = tenant.name() {
            let Ok(_) = self
                .tenants
                .settings
                .update(name, |_| Ok::<_, std::convert::Infallible>(None))
                .await?;
        }
        self.tenants.forget_runs();
        self.tenants.costs.forget(tenant).await
    }

    /// Deletes the subscriptions whose `labels` have this one, such as those of a tenant.
    pub(crate) async fn remove_subscriptions_with(
        &self,
        key: &str,
        value: &str,
    ) -> Result<(), ReadError> {
        let has_label = |one: &Subscription| one.labels.get(key).is_some_and(|own| own == value);
        let rows = &self.notifier.subscriptions;
        rows.refresh().await?;
        for (name, one) in rows.current().iter() {
            if has_label(one) {
                let delete = |old: Option<&Subscription>| {
                    Ok::<_, ReadError>(old.filter(|old| !has_label(old)).cloned())
                };
                rows.update(name, delete).await??;
            }
        }
        Ok(())
    }
}

stands_on!(Arc<triggers::services::Services>);
