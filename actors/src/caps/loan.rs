//! Loans of places. A step that waits for a call of its own would keep the very place that this call needs, so it lends
//! that place, to one call at a time.
//!
//! Architecture Invariant: a lent place is never given back to its cap meanwhile. So the lender has it again as soon as
//! the call has ended, and it stays counted if the lender ends first.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::cap::Resource;
use crane_core::tenant::{Share, Tenant};

use super::{CapBlocked, CapPermit, CapWaker, Caps};

/// What a step has under its caps, of its own or from the steps around it.
#[derive(Debug)]
pub(crate) struct Place {
    permit: CapPermit,
    /// Its caps with `parallel`, each with whether a call has borrowed its place there.
    seats: Vec<(Arc<str>, AtomicBool)>,
    loans: Vec<Loan>,
}

/// A lender, and the position of the seat there. It is free again when this is dropped.
#[derive(Debug)]
struct Loan(Arc<Place>, usize);

impl Loan {
    fn of(lender: &Arc<Place>, cap: &str) -> Option<Self> {
        let position = lender.seats.iter().position(|(name, _)| **name == *cap)?;
        let was_lent = lender.seats[position].1.swap(true, Ordering::Relaxed);
        (!was_lent).then(|| Self(lender.clone(), position))
    }

    fn cap(&self) -> Arc<str> {
        self.0.seats[self.1].0.clone()
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.0.seats[self.1].1.store(false, Ordering::Relaxed);
    }
}

impl Place {
    fn new(permit: CapPermit, caps: Vec<Arc<str>>, loans: Vec<Loan>) -> Arc<Self> {
        let seats = caps.into_iter().map(|cap| (cap, AtomicBool::new(false)));
        Arc::new(Self {
            permit,
            seats: seats.collect(),
            loans,
        })
    }

    /// Gives back the rate of a step that was not started.
    pub(crate) fn note_unused(&self) {
        self.permit.used(None);
    }

    /// As [`CapPermit::hand_over`].
    pub(crate) fn hand_over(&self) {
        self.permit.hand_over();
        self.loans.iter().for_each(|loan| loan.0.hand_over());
    }
}

/// Borrows under each of these caps from the first lender that can.
fn borrow(caps: &[Arc<str>], lenders: &[Arc<Place>]) -> Vec<Loan> {
    let first = |cap: &Arc<str>| lenders.iter().find_map(|lender| Loan::of(lender, cap));
    caps.iter().filter_map(first).collect()
}

impl Caps {
    fn with_parallel(&self, resource: Resource<'_>) -> Vec<Arc<str>> {
        let all = self.0.rows.current();
        let caps = all.iter();
        let caps = caps.filter(|(_, cap)| cap.settings.parallel.is_some());
        let caps = caps.filter(|(_, cap)| cap.settings.applies(resource));
        caps.map(|(name, _)| name.clone()).collect()
    }

    /// As [`Caps::take`], for a step that needs places of its own.
    pub(crate) fn take_place(
        &self,
        resource: Resource<'_>,
        share: &Share,
        waker: &CapWaker,
    ) -> Result<Option<Arc<Place>>, CapBlocked> {
        let permit = self.take(resource, share, 0, waker)?;
        Ok(permit.map(|permit| Place::new(permit, self.with_parallel(resource), Vec::new())))
    }

    /// The same with the places that these lenders can spare. `None` if there are none, or if a rate or another cap is in
    /// the way; only then `waker` will be called.
    pub(crate) fn borrow_place(
        &self,
        resource: Resource<'_>,
        share: &Share,
        lenders: &[Arc<Place>],
        waker: &CapWaker,
    ) -> Option<Arc<Place>> {
        let caps = (!lenders.is_empty()).then(|| self.with_parallel(resource))?;
        let loans = Some(borrow(&caps, lenders)).filter(|loans| !loans.is_empty())?;
        let lent = Vec::from_iter(loans.iter().map(Loan::cap));
        let permit = self.take_or_ask(resource, share, 0, &lent, waker).ok()??;
        Some(Place::new(permit, caps, loans))
    }

    /// As [`Caps::adopt`], for a step.
    pub(crate) fn adopt_place(
        &self,
        resource: Resource<'_>,
        tenant: &Tenant,
        lenders: &[Arc<Place>],
    ) -> Option<Arc<Place>> {
        let caps = self.with_parallel(resource);
        let loans = borrow(&caps, lenders);
        let lent = Vec::from_iter(loans.iter().map(Loan::cap));
        let permit = self.count_running(resource, tenant, &lent)?;
        Some(Place::new(permit, caps, loans))
    }
}
