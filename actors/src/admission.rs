//! Decides whether a run or a call may start, and if not, why. A run needs one of the node's *slots*. A call must pass
//! the *gate* of its tool or endpoint, which applies this node's limits. Both must then pass the *caps*, which are
//! cluster-wide limits. Only `caps`, `tenants` and `quarantine` wait or write.
//!
//! ```text
//!   a run ───> Slots ──────────────────────────────────> caps ──> RunPermit
//!   a call ──> Gate: pause, breaker, permits, rate ────> caps ──> CallPermit
//!                │ Blocked for everybody                   │ Blocked for one tenant, which is parked
//!                └──────────────> FairQueue <──────────────┘
//! ```
//!
//! Architecture Invariant: the caps are asked last, and only from here. So whatever waits holds no permit of any kind.

mod calls;
pub(crate) mod caps;
pub(crate) mod gate;
pub(crate) mod gates;
mod load;
pub(crate) mod places;
pub(crate) mod quarantine;
pub(crate) mod queue;
mod quota;
mod rate;
mod request;
pub(crate) mod slots;
pub(crate) mod tenants;
pub(crate) mod throttle;

use std::sync::Arc;

use crane_core::event::{Accepted, Labels};
use crane_core::tenant::{Priority, Share, Tenant};
use crane_core::{Limits, Run, StepIndex};

use crate::admission::caps::{
    CapBlocked, CapPermit, CapWaker, Caps, InnerCall, Lender, Line, Place,
};
use crate::admission::tenants::Tenants;
use crate::support::clock::Clock;
pub(crate) use load::Loads;
pub use load::TenantLoad;
use places::Places;
pub use request::Cause;
pub(crate) use request::{Blocked, Request};
use slots::Slots;

/// The state that all queues of a node share: its tenants, its caps and its capacity for runs.
#[derive(Clone)]
pub(crate) struct Admission {
    /// Limits the number of runs that have an actor.
    pub(crate) slots: Arc<Slots>,
    /// Limits the number of accepted runs that wait for a slot.
    pub(crate) places: Arc<Places>,
    pub(crate) clock: Clock,
    tenants: Arc<Tenants>,
    pub(crate) caps: Caps,
}

impl Admission {
    pub(crate) fn new(limits: &Limits, tenants: Arc<Tenants>, caps: Caps, clock: Clock) -> Self {
        Self {
            slots: Slots::new(limits.active_runs, tenants.clone(), caps.clone()),
            places: Places::new(limits.pending_runs, tenants.label().is_some()),
            clock,
            tenants,
            caps,
        }
    }

    /// Whether runs can belong to different tenants.
    pub(crate) fn has_tenants(&self) -> bool {
        self.tenants.label().is_some()
    }

    pub(crate) fn has_caps(&self) -> bool {
        !self.caps.is_empty()
    }

    pub(crate) fn weight(&self, tenant: &Tenant) -> u32 {
        self.tenants.weight(tenant)
    }

    /// The tenant and priority under which the calls of a run with these labels are queued.
    pub(crate) fn share(&self, labels: &Labels, priority: Priority) -> Share {
        let tenant = self.tenants.of(labels);
        Share { tenant, priority }
    }

    /// The tenant and priority under which the calls of an accepted run wait. Without `accepted`, it is the default
    /// share.
    pub(crate) fn share_of(&self, accepted: Option<&Accepted>) -> Share {
        accepted.map_or_else(Share::default, |run| self.share(&run.labels, run.priority))
    }

    /// Takes the permits of all caps on a call that its gate lets through. After a refusal, `waker` will be called.
    pub(crate) fn take_caps(
        &self,
        request: Request<'_>,
        waker: &CapWaker,
    ) -> Result<Option<CapPermit>, CapBlocked> {
        let call = (request.resource(), request.lenders);
        (self.caps).take_with(call, request.share, request.tokens, waker)
    }

    /// Counts a call that is in progress already against its caps.
    pub(crate) fn adopt_caps(&self, request: Request<'_>) -> Option<CapPermit> {
        (self.caps).adopt((request.resource(), request.lenders), &request.share.tenant)
    }

    /// The steps that wait for `step`, and so can lend it the slots that they hold under limits on parallel calls.
    /// Otherwise a nested call could wait forever for its own caller's slot. The list is empty if there are no caps.
    pub(crate) fn lenders_of(&self, run: &Run, step: StepIndex) -> Vec<Lender> {
        match self.has_caps() {
            true => run.awaited_by(step).map(|step| (run.id, step)).collect(),
            false => Vec::new(),
        }
    }

    /// Wraps the permit of a step or a workflow function in a `Place`, so that it can be lent to nested calls.
    pub(crate) fn place(&self, request: Request<'_>, permit: CapPermit) -> Arc<Place> {
        self.caps.place(request.resource(), permit)
    }

    /// Whether one of the lenders of a call can spare a place for it. Such a call may overtake those that wait.
    pub(crate) fn can_borrow(&self, request: Request<'_>) -> bool {
        !request.lenders.is_empty() && self.caps.can_borrow(request.resource(), request.lenders)
    }

    /// The queue in which a call waits to borrow a place; `None` if none of its lenders has a place that it needs.
    pub(crate) fn line(&self, request: Request<'_>) -> Option<Arc<Line>> {
        self.caps.line(request.resource(), request.lenders)
    }

    /// Records that a call's lenders are waiting for it, until the returned value is dropped.
    pub(crate) fn note_wait(&self, request: Request<'_>) -> Option<Arc<InnerCall>> {
        (self.caps).note_wait((request.resource(), request.lenders), &request.share.tenant)
    }

    /// The cap for which such calls wait at the moment, if any.
    pub(crate) fn cap_in_the_way(&self, request: Request<'_>) -> Option<Blocked> {
        let tenant = self.has_caps().then_some(&request.share.tenant)?;
        let cap = self.caps.obstacle(request.resource(), tenant);
        cap.map(Blocked::from)
    }
}

impl std::fmt::Debug for Admission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Admission").finish_non_exhaustive()
    }
}
