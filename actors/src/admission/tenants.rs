//! Which tenant a run belongs to, and the tenants' weights and costs.
//!
//! Architecture Invariant: a run's tenant follows from its labels alone, and a store has one tenant label for good.

mod costs;
mod stored;

use std::sync::Arc;

use crane_core::event::Labels;
use crane_core::tenant::{Share, Tenant};
use crane_core::{Record, Run};
use crane_store::tables::TENANTS as TABLE;
use crane_store::{RunStore, Unfinished};
use serde::{Deserialize, Serialize};

use crate::support::shared_rows::SharedRows;
pub(crate) use costs::Costs;
pub use costs::DailyCost;
use stored::KnownRuns;

/// What an operator has set for a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TenantSettings {
    pub(crate) weight: u32,
}

/// The tenants of a node.
#[derive(Debug)]
pub(crate) struct Tenants {
    label: Option<Arc<str>>,
    pub(crate) settings: SharedRows<TenantSettings>,
    pub(crate) costs: Arc<Costs>,
    known: KnownRuns,
    store: Arc<dyn RunStore>,
}

impl Tenants {
    pub(crate) fn new(label: Option<Arc<str>>, store: Arc<dyn RunStore>) -> Self {
        Self {
            label,
            settings: SharedRows::new(TABLE, store.clone()),
            costs: Costs::new(store.clone()),
            known: KnownRuns::default(),
            store,
        }
    }

    /// The label whose values are the tenants; `None` if all runs have one tenant.
    pub(crate) fn label(&self) -> Option<&str> {
        self.label.as_deref()
    }

    /// The tenant of a run with these labels.
    pub(crate) fn of(&self, labels: &Labels) -> Tenant {
        let name = self.label().and_then(|label| labels.get(label));
        name.map(|name| Tenant::new(name)).unwrap_or_default()
    }

    /// The tenant and priority under which a run is queued.
    pub(crate) fn share(&self, run: &Run) -> Share {
        let labels = run.accepted.as_deref().map(|accepted| &accepted.labels);
        Share {
            tenant: labels.map(|labels| self.of(labels)).unwrap_or_default(),
            priority: run.priority(),
        }
    }

    /// The tenant and priority under which an unfinished run waits while it is not loaded.
    pub(crate) fn share_of_unfinished(&self, run: &Unfinished) -> Share {
        let labels = run.labels.as_deref();
        Share {
            tenant: labels.map(|labels| self.of(labels)).unwrap_or_default(),
            priority: run.priority(),
        }
    }

    /// Counts what these durable events of a run have cost.
    pub(crate) fn note(&self, run: &Run, records: &[Record]) {
        if self.label.is_some() && run.traits().has_tenant {
            self.costs.note(records, || self.share(run).tenant);
        }
    }

    /// The weight of a tenant in fair queues.
    pub(crate) fn weight(&self, tenant: &Tenant) -> u32 {
        let settings = tenant.name().and_then(|name| self.settings.get(name));
        settings.map_or(1, |settings| settings.weight)
    }
}
