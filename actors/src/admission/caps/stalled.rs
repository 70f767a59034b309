//! Collects this node's input for detecting deadlocks between caps (cluster-wide limits). A step or a workflow function
//! is *stalled* if it holds a slot, or *place*, under one cap while a nested call waits for a slot under another. The
//! steps and functions that enclose a call are its *lenders*, since they can lend it their slots. A `Seat` names the
//! pool of slots of one cap, or of one tenant under that cap.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError, Weak};

use crane_core::StepIndex;
use crane_core::cap::{Resource, Seat, Stalled};
use crane_core::tenant::Tenant;

use super::{Caps, Lender};

/// The slots that each stalled lender holds and wants. The key also has the step of the outermost function around the
/// lender.
pub(crate) type Stalls = BTreeMap<(Lender, StepIndex), Stalled>;

/// A nested call that needs slots under caps. It counts as waiting until this value is dropped.
#[derive(Debug)]
pub(crate) struct InnerCall {
    lenders: Vec<Lender>,
    caps: Vec<Arc<str>>,
    tenant: Tenant,
}

impl Caps {
    fn inner_calls(&self) -> MutexGuard<'_, Vec<Weak<InnerCall>>> {
        self.0
            .inner_calls
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a call waits. Returns `None` if it has no lenders, or if no cap on parallel calls applies to it.
    pub(crate) fn note_wait(
        &self,
        (resource, lenders): (Resource<'_>, &[Lender]),
        tenant: &Tenant,
    ) -> Option<Arc<InnerCall>> {
        let caps = (!lenders.is_empty()).then(|| self.with_parallel(resource));
        let call = Arc::new(InnerCall {
            caps: caps.filter(|caps| !caps.is_empty())?,
            lenders: lenders.to_vec(),
            tenant: tenant.clone(),
        });
        let mut calls = self.inner_calls();
        if calls.len() == calls.capacity() {
            calls.retain(|call| call.strong_count() > 0);
            let count = calls.len();
            calls.reserve(count);
        }
        calls.push(Arc::downgrade(&call));
        Some(call)
    }

    /// The lenders whose nested calls are waiting now, with the slots that they hold and want.
    pub(crate) fn stalls(&self) -> Stalls {
        let (all, mut stalls) = (self.0.rows.current(), Stalls::new());
        let calls = Vec::from_iter(self.inner_calls().iter().filter_map(Weak::upgrade));
        for call in calls {
            let seat = |cap: &Arc<str>| Seat::of(cap, &all.get(cap)?.settings, &call.tenant);
            let around = self.places_of(&call.lenders);
            let is_lacking = |cap: &&Arc<str>| {
                around
                    .iter()
                    .flat_map(|place| place.caps())
                    .all(|own| own != *cap)
            };
            let wants = Vec::from_iter(call.caps.iter().filter(is_lacking).filter_map(seat));
            let Some((_, code)) = call.lenders.last().filter(|_| !wants.is_empty()) else {
                continue;
            };
            for lender in &call.lenders {
                if let Some(place) = self.places_of(&[*lender]).pop() {
                    let stalled = stalls.entry((*lender, *code)).or_default();
                    let own = place.caps().filter(|cap| !place.permit.has_borrowed(cap));
                    stalled.holds.extend(own.filter_map(seat));
                    stalled.wants.extend(wants.iter().cloned());
                }
            }
        }
        stalls
    }
}
