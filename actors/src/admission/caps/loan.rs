//! Prevents deadlock under a cap, which is a cluster-wide limit, on parallel calls. A step or a workflow function that
//! waits for a nested call may hold the very slot that this call needs, so it lends its slot to one call at a time.
//!
//! A `Place` is the lender's permit, with one *seat* (a slot) under each cap that limits parallel calls. A `Line` is
//! the queue of calls that wait to borrow from it.
//!
//! Architecture Invariant: a place is never given back to its cap while it is lent. So the lender has it again as soon
//! as the call has ended, and it stays counted if the lender ends first.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard, PoisonError, Weak};

use crane_core::cap::Resource;
use crane_core::tenant::{Share, Tenant};
use crane_core::{RunId, StepIndex};
use tokio::sync::Notify;

use super::{CapBlocked, CapPermit, CapWaker, Caps};

/// Identifies a step or a workflow function that may hold a place. The id stays the same when it runs again and gets
/// another place.
pub(crate) type Lender = (RunId, StepIndex);

/// The places that the lenders of this node have.
pub(super) type Places = BTreeMap<Lender, Weak<Place>>;

/// The slots that a lender holds under its caps, whether they are its own or borrowed from an enclosing lender.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) permit: CapPermit,
    /// The name of each of its caps that sets `parallel`, and whether that slot is lent at the moment.
    seats: Vec<(Arc<str>, AtomicBool)>,
    line: Arc<Line>,
}

/// The queue in which calls of tools and models wait to borrow from one lender. Only the first call tries to borrow.
#[derive(Debug, Default)]
pub(crate) struct Line {
    pub(crate) turn: tokio::sync::Mutex<()>,
    /// Notified when a borrowing call ends.
    pub(crate) freed: Notify,
}

/// A borrowed slot: the lender's place and the index into its `seats`. Dropping the loan frees the seat.
#[derive(Debug)]
pub(super) struct Loan(Arc<Place>, usize);

impl Loan {
    fn of(lender: &Arc<Place>, cap: &str) -> Option<Self> {
        let position = lender.seats.iter().position(|(name, _)| **name == *cap)?;
        let was_lent = lender.seats[position].1.swap(true, Ordering::Relaxed);
        (!was_lent).then(|| Self(lender.clone(), position))
    }

    pub(super) fn cap(&self) -> Arc<str> {
        self.0.seats[self.1].0.clone()
    }

    pub(super) fn hand_over(&self) {
        self.0.permit.hand_over();
    }

    /// Frees the seat for the next call in line.
    pub(super) fn end(self) {
        let line = self.0.line.clone();
        drop(self);
        line.freed.notify_one();
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.0.seats[self.1].1.store(false, Ordering::Relaxed);
    }
}

impl Place {
    /// The names of this place's caps that set `parallel`.
    pub(super) fn caps(&self) -> impl Iterator<Item = &Arc<str>> {
        self.seats.iter().map(|(cap, _)| cap)
    }

    /// For each of its seats under these caps, whether it is lent.
    fn seats_under(&self, caps: &[Arc<str>]) -> impl Iterator<Item = bool> {
        let seats = self.seats.iter().filter(|(cap, _)| caps.contains(cap));
        seats.map(|(_, is_lent)| is_lent.load(Ordering::Relaxed))
    }
}

impl Caps {
    pub(super) fn with_parallel(&self, resource: Resource<'_>) -> Vec<Arc<str>> {
        let all = self.0.rows.current();
        let caps = all.iter();
        let caps = caps.filter(|(_, cap)| cap.settings.parallel.is_some());
        let caps = caps.filter(|(_, cap)| cap.settings.applies(resource));
        caps.map(|(name, _)| name.clone()).collect()
    }

    fn lock_places(&self) -> MutexGuard<'_, Places> {
        self.0.places.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wraps the permit for a call to `resource` in a place that can be lent.
    pub(crate) fn place(&self, resource: Resource<'_>, permit: CapPermit) -> Arc<Place> {
        let caps = self.with_parallel(resource).into_iter();
        Arc::new(Place {
            permit,
            seats: caps.map(|cap| (cap, AtomicBool::new(false))).collect(),
            line: Arc::default(),
        })
    }

    /// Offers a place to the calls that `lender` waits for, until it is dropped.
    pub(crate) fn lend(&self, lender: Lender, place: &Arc<Place>) {
        if !place.seats.is_empty() {
            self.lock_places().insert(lender, Arc::downgrade(place));
        }
    }

    /// The lenders that hold a place at the moment. Entries whose place was dropped are removed.
    pub(crate) fn lenders(&self) -> Vec<Lender> {
        let mut places = self.lock_places();
        places.retain(|_, place| place.strong_count() > 0);
        places.keys().copied().collect()
    }

    pub(super) fn places_of(&self, lenders: &[Lender]) -> Vec<Arc<Place>> {
        let places = self.lock_places();
        let place = |lender| places.get(lender)?.upgrade();
        lenders.iter().filter_map(place).collect()
    }

    /// The line of the innermost lender that shares a cap with such a call.
    pub(crate) fn line(&self, resource: Resource<'_>, lenders: &[Lender]) -> Option<Arc<Line>> {
        let (caps, places) = (self.with_parallel(resource), self.places_of(lenders));
        let shares = |place: &&Arc<Place>| place.seats_under(&caps).next().is_some();
        places.iter().find(shares).map(|place| place.line.clone())
    }

    /// Whether one of these lenders can spare a place for such a call.
    pub(crate) fn can_borrow(&self, resource: Resource<'_>, lenders: &[Lender]) -> bool {
        let places = self.places_of(lenders);
        !places.is_empty() && {
            let caps = self.with_parallel(resource);
            let spares = |place: &Arc<Place>| place.seats_under(&caps).any(|is_lent| !is_lent);
            places.iter().any(spares)
        }
    }

    /// For each cap on a call, borrows a slot from the first lender that can spare one.
    fn borrow(&self, resource: Resource<'_>, lenders: &[Lender]) -> Vec<Loan> {
        if lenders.is_empty() {
            return Vec::new();
        }
        let places = self.places_of(lenders);
        let first = |cap: &Arc<str>| places.iter().find_map(|place| Loan::of(place, cap));
        self.with_parallel(resource)
            .iter()
            .filter_map(first)
            .collect()
    }

    /// Like [`Caps::take`], but borrows the slots that these lenders can spare.
    #[inline]
    pub(crate) fn take_with(
        &self,
        (resource, lenders): (Resource<'_>, &[Lender]),
        share: &Share,
        tokens: u64,
        waker: &CapWaker,
    ) -> Result<Option<CapPermit>, CapBlocked> {
        match self.applies(resource) {
            true => self.take_or_ask(
                resource,
                share,
                tokens,
                self.borrow(resource, lenders),
                waker,
            ),
            false => Ok(None),
        }
    }

    /// Counts a call that is already running against its caps, even above a limit. It uses up no rate.
    pub(crate) fn adopt(
        &self,
        (resource, lenders): (Resource<'_>, &[Lender]),
        tenant: &Tenant,
    ) -> Option<CapPermit> {
        let loans = self
            .applies(resource)
            .then(|| self.borrow(resource, lenders))?;
        let (mut state, _) = self.lock();
        let subject = state.subject(resource, tenant);
        let subject = subject.map(|subject| state.holder.borrowing(subject, &lent(&loans)));
        let taken = subject.map(|subject| state.holder.adopt(&subject));
        drop(state);
        self.0.has_work.notify_one();
        Some(CapPermit::new(self.0.clone(), taken?, 0, loans))
    }
}

/// The caps under which a call with these loans needs no place.
pub(super) fn lent(loans: &[Loan]) -> Vec<Arc<str>> {
    loans.iter().map(Loan::cap).collect()
}
