//! How a call waits for a tool's permit: it joins the tool's queue, and leaves it when it gets a permit or gives up.
//! Under a cluster-wide concurrency limit, a nested call may instead borrow the slot (a *place*) of a step that waits
//! for it, its *lender*.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crane_core::limits;
use crane_core::tool::{ErrorKind, ToolError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{CallPermit, Refused, ToolEntry, ToolMsg, WaitLimit};
use crate::admission::gates::Endpoint;
use crate::admission::queue::{Decided, Ticket};
use crate::admission::{Admission, Blocked, Cause, Request};
use crate::observe::metrics::Refusal;

/// A call in the queue, which it leaves when this is dropped.
struct Waiting<'a> {
    entry: &'a ToolEntry,
    admission: &'a Admission,
    endpoint: &'a Endpoint,
    ticket: Ticket,
    answer: oneshot::Receiver<Result<CallPermit, Blocked>>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.entry.queue().remove(&self.ticket);
        let now = self.admission.clock.now();
        self.entry.gates.dequeue(self.endpoint, now);
    }
}

impl ToolEntry {
    /// Waits for a permit; fails when the call has waited for longer than it may.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        admission: &Admission,
        request: Request<'_>,
        wait_limit: WaitLimit,
    ) -> Result<CallPermit, Refused> {
        let blocked = match self.try_admit(admission, request) {
            Ok(permit) => return Ok(permit),
            Err(blocked) => blocked,
        };
        let refuse = |why: &Blocked| self.unavailable(admission, request.endpoint, why).into();
        let wait_limit = wait_limit.behind(&blocked);
        if !wait_limit.waits_for(blocked.cause) {
            return Err(refuse(&blocked));
        }
        let mut waiting = self.join(admission, request, wait_limit)?;
        let _noted = admission.note_wait(request);
        tokio::select! {
            answer = &mut waiting.answer => match answer {
                Ok(answer) => answer.map_err(|blocked| refuse(&blocked)),
                Err(_) => Err(self.gone()),
            },
            refused = self.overdue(admission, request, wait_limit) => Err(refused),
            permit = self.borrow(admission, request), if !request.lenders.is_empty() => Ok(permit),
        }
    }

    /// Waits until the call can borrow the slot of one of its lenders, which the calls ahead of it in the tool's queue
    /// cannot use. Borrowers have their own queue, the lender's `line`.
    async fn borrow(self: &Arc<Self>, admission: &Admission, request: Request<'_>) -> CallPermit {
        loop {
            let Some(line) = admission.line(request) else {
                // No lender has a slot that this call needs, but one may get such a slot when it runs again.
                tokio::time::sleep(limits::QUICK_TASK).await;
                continue;
            };
            let _turn = line.turn.lock().await;
            while (admission.line(request)).is_some_and(|now| Arc::ptr_eq(&now, &line)) {
                if admission.can_borrow(request)
                    && let Ok(permit) = self.admit_task(admission, request, &self.waker)
                {
                    return self.counted(admission, request, permit);
                }
                // The gate, a rate or an outer lender may be in the way as well.
                let _ = tokio::time::timeout(limits::TASK_SWEEP, line.freed.notified()).await;
            }
        }
    }

    fn join<'a>(
        &'a self,
        admission: &'a Admission,
        request: Request<'a>,
        wait_limit: WaitLimit,
    ) -> Result<Waiting<'a>, Refused> {
        let (now, mut queue) = (admission.clock.now(), self.queue());
        // Under the lock, so that the queue is not cleared just before the call is added.
        if self.retired.load(Ordering::Acquire) {
            return Err(self.gone());
        }
        if !queue.has_room(admission, &request.share.tenant) {
            self.metrics.refused(Refusal::QueueFull);
            let (waiting, tool) = (self.gates.load(now).waiting, &self.spec.name);
            // The count would show the load of other tenants.
            let message = match admission.has_tenants() {
                true => format!("too many calls of {tool} are waiting already"),
                false => format!("{waiting} calls of {tool} are waiting already"),
            };
            let error = ToolError::new(ErrorKind::Unavailable, message);
            return Err(Refused::for_now(error, limits::REFUSED_PAUSE));
        }
        let (sender, answer) = oneshot::channel();
        let since = wait_limit.since.unwrap_or(now);
        let is_patient = wait_limit.waits_for(Cause::Breaker);
        self.gates.enqueue(request.endpoint, now);
        let ticket = queue.push(admission, request, (since, is_patient), sender);
        drop(queue);
        self.send(ToolMsg::Grant(request.endpoint.clone()));
        Ok(Waiting {
            entry: self,
            admission,
            endpoint: request.endpoint,
            ticket,
            answer,
        })
    }

    /// The refusal for a tool that was replaced or removed. The step tries again at once, and calls the replacement if
    /// there is one.
    fn gone(&self) -> Refused {
        let message = format!("the tool {} was replaced or removed", self.spec.name);
        Refused::withdrawn(ToolError::new(ErrorKind::Unavailable, message))
    }

    /// Resolves when a call has waited for longer than it may, or when the endpoint will clearly be blocked for a
    /// while. In that case the run sleeps, and frees its slot for other runs.
    async fn overdue(
        &self,
        admission: &Admission,
        request: Request<'_>,
        wait_limit: WaitLimit,
    ) -> Refused {
        if wait_limit.limit.is_zero() {
            return std::future::pending().await;
        }
        let end = Instant::now() + wait_limit.limit;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let look = limits::PASSIVATE_AFTER;
            tokio::time::sleep(if left.is_zero() { look } else { look.min(left) }).await;
            let (now, wait) = (admission.clock.now(), self.obstacle(admission, request));
            let error = || self.unavailable(admission, request.endpoint, &wait);
            if Instant::now() >= end && wait_limit.ends_with(wait.cause) {
                return error().into();
            }
            if !wait.cause.is_cut_off() {
                continue;
            }
            let left = end.saturating_duration_since(Instant::now());
            // A breaker that an operator forced open has no known end.
            let sleep = wait
                .until
                .map_or(limits::REFUSED_PAUSE, |until| until.since(now));
            if sleep > limits::PASSIVATE_AFTER && sleep < left {
                return Refused::for_now(error(), sleep);
            }
        }
    }

    /// Grants permits to as many of an endpoint's waiting calls as the limits allow.
    pub(crate) fn grant(self: &Arc<Self>, admission: &Admission, endpoint: &Endpoint) {
        let decided = self.queue().grant(admission, endpoint, |request| {
            self.admit_task(admission, request, &self.waker)
        });
        for Decided { answer, result } in decided {
            let result = result.map(|(mut permit, in_use)| {
                permit.in_use = in_use;
                permit
            });
            // Not under the lock: if the call has gone meanwhile, its permit comes back here.
            if let Err(Ok(unused)) = answer.send(result) {
                unused.used(None);
            }
        }
    }
}
