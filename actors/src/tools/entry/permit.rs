//! The permit for one call of a tool. It holds the call's slots at the tool's *gate* (circuit breaker, concurrency and
//! rate limits) and under *caps* (cluster-wide limits). Returning the permit frees them, and reports the call's outcome
//! to the gate.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::CallOutcome;
use tokio::time::Instant;

use super::{ToolEntry, ToolMsg};
use crate::admission::caps::{CapPermit, Lender, Place};
use crate::admission::gate::Verdict;
use crate::admission::gates::{Admitted, Endpoint};
use crate::admission::queue::InUse;
use crate::admission::{Admission, Request};
use crate::support::clock::Clock;

/// The right to make one call; given back when dropped.
pub(crate) struct CallPermit {
    pub(super) entry: Arc<ToolEntry>,
    pub(super) endpoint: Endpoint,
    pub(super) clock: Clock,
    pub(super) admitted: Option<Admitted>,
    pub(super) caps: Option<CapPermit>,
    /// Replaces `caps` if the call is a workflow's function, which lends its slots to its nested calls.
    pub(super) place: Option<Arc<Place>>,
    /// Set if the tool's queue counts the call for its tenant.
    pub(super) in_use: Option<InUse>,
    pub(super) started: Instant,
}

impl CallPermit {
    /// Restarts the measurement of the call's duration.
    pub(crate) fn restart(&mut self) {
        self.started = Instant::now();
    }

    /// Reports the tokens that the call has used. With `None` it was not made, and does not count against the quota.
    pub(crate) fn used(&self, tokens: Option<u64>) {
        if let Some(admitted) = &self.admitted {
            self.entry.gates.used(admitted, tokens);
        }
        if let Some(caps) = &self.caps {
            caps.used(tokens);
        }
    }

    /// Whether this permit holds a slot that other calls may be waiting for, under a cap or under its tool's
    /// `max_parallel`.
    pub(crate) fn is_limited(&self) -> bool {
        self.caps.is_some()
            || self.place.is_some()
            || self.entry.spec().concurrency < crane_core::limits::HELD_TASKS
    }

    /// Returns the permit of a call that continues under another node. Its caps keep counting the call until that node
    /// takes over.
    pub(crate) fn hand_over(mut self) {
        if let Some(caps) = self.caps.take() {
            caps.hand_over();
        }
        if let Some(place) = self.place.take() {
            place.permit.hand_over();
        }
    }

    /// Lets the nested calls that the step `lender` waits for borrow this permit's slots under caps.
    pub(crate) fn lend(&mut self, admission: &Admission, request: Request<'_>, lender: Lender) {
        if let Some(caps) = self.caps.take() {
            let place = self.place.insert(admission.place(request, caps));
            admission.caps.lend(lender, place);
        }
    }

    /// Reports how the call ended and gives the permit back. Returns how long it took.
    pub(crate) fn finish(mut self, verdict: Verdict) -> Duration {
        let took = self.started.elapsed();
        self.give_back(verdict, took);
        took
    }

    fn give_back(&mut self, verdict: Verdict, took: Duration) {
        // Free the caps before the gate, since the next call is chosen as soon as the gate has room.
        (self.caps, self.place) = (None, None);
        if let Some(in_use) = self.in_use.take() {
            self.entry.queue().release(&in_use);
        }
        let Some(admitted) = self.admitted.take() else {
            return;
        };
        let now = self.clock.now();
        let gates = &self.entry.gates;
        let freed = gates.report(&self.endpoint, admitted, verdict, took, now);
        if freed.changed || freed.any {
            self.entry.send(ToolMsg::Look);
        } else if freed.same {
            self.entry.send(ToolMsg::Grant(self.endpoint.clone()));
        }
    }
}

impl std::fmt::Debug for CallPermit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CallPermit")
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        if self.admitted.is_some() {
            // A panic counts against the tool; a killed attempt does not.
            let outcome = if std::thread::panicking() {
                CallOutcome::Failure { retry_after: None }
            } else {
                CallOutcome::Abandoned
            };
            let took = self.started.elapsed();
            self.give_back(outcome.into(), took);
        }
    }
}
