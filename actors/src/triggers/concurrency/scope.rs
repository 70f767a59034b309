//! Chooses the queues (*lines*) in which a run waits for a concurrency key. A key has one queue that all tenants share,
//! and one for each tenant with *bound* runs, which have the label `tenant_bound=true`.
//!
//! ```text
//!   a run that is not bound ──> the shared line ──┐ if that line exists
//!   a bound run ──────────────────────────────────┴──> the line of its tenant ──> it starts
//! ```
//!
//! Architecture Invariant: while the line of a tenant exists, all its runs that are active with the key hold a place there.

use crane_core::concurrency::Claim;
use crane_core::event::Labels;
use crane_core::tenant::{self, Tenant};
use crane_core::{Run, RunId};

use crate::triggers::services::Services;

/// Lines are spread over so many tables, since PostgreSQL locks a table for each write. Part of the stored form.
pub(crate) const TABLES: u16 = 16;

/// Where a line is stored.
#[derive(Clone, Debug)]
pub(crate) struct LineName {
    pub(super) id: RunId,
    pub(super) table: u16,
    /// For the line of a tenant: that tenant, and the id of the shared line.
    pub(super) within: Option<(Tenant, RunId)>,
}

impl LineName {
    pub(super) fn shared(id: RunId) -> Self {
        Self {
            id,
            table: id.shard().0 % TABLES,
            within: None,
        }
    }

    /// Whether a key of the run's current round counts in this line.
    pub(super) fn is_claimed_by(&self, services: &Services, run: &Run) -> bool {
        let scope = Scope::of(services, run.accepted.as_deref().map(|it| &it.labels));
        let mut lines = run.claims(run.round).map(|claim| scope.lines(claim));
        lines.any(|(own, then)| own.id == self.id || then.is_some_and(|it| it.id == self.id))
    }

    /// The name of a tenant's queue. It is in the same table as the shared queue, so that one write can be conditional
    /// on both heads.
    fn of_tenant(tenant: &Tenant, claim: &Claim) -> Self {
        let namespace = format!("crane.concurrency.{}", tenant.hash_text());
        Self {
            id: RunId::from_key(&namespace, &claim.key),
            within: Some((tenant.clone(), claim.line())),
            ..Self::shared(claim.line())
        }
    }
}

/// A run's tenant, and whether the run is bound to it. This decides in which queues its keys count.
#[derive(Debug)]
pub(crate) struct Scope {
    pub(super) tenant: Tenant,
    is_bound: bool,
}

impl Scope {
    /// The scope of a run with these labels.
    pub(crate) fn of(services: &Services, labels: Option<&Labels>) -> Self {
        let tenant = labels.map(|labels| services.tenants.of(labels));
        Self {
            tenant: tenant.unwrap_or_default(),
            is_bound: labels.is_some_and(tenant::is_bound),
        }
    }

    /// The line that the run joins, and the one that it also has to pass if that exists.
    pub(super) fn lines(&self, claim: &Claim) -> (LineName, Option<LineName>) {
        let has_own = !claim.of_schedule && !self.tenant.is_default();
        match has_own.then(|| LineName::of_tenant(&self.tenant, claim)) {
            Some(own) if self.is_bound => (own, None),
            own => (LineName::shared(claim.line()), own),
        }
    }
}
