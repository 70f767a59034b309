//! Closes the model proxy for the rest of a function's attempt when a request cannot be served in that attempt, for
//! example because of a budget or a pause. This is called the *fence*.
//!
//! The refusal reaches the agent framework as an HTTP error. The framework may hand it to its model, record it as the
//! error of a step, or return something else in place of the answer. If the run recorded such a result, it would stay
//! in the record even after a person raised the budget. So the run accepts nothing from that attempt that could be a
//! result of the refusal, and ends the attempt as soon as it safely can.
//!
//! ```text
//!   proxy_closed ──> the local calls around the request end without a result
//!                ──> other local calls that are at most once report theirs ──> code_suspended
//! ```

use super::{ENDED, Serving};
use crate::event::Event;
use crate::ids::StepIndex;
use crate::plan::Delivery;
use crate::proxy::{ProxyAnswer, ProxyInput, Refusal};
use crate::run::state::workflows::Stage;
use crate::run::{Outcome, StepStatus};

impl Serving<'_, '_> {
    /// Refuses a request, and all later requests of its attempt.
    pub(super) fn fence(&mut self, input: &ProxyInput) -> ProxyAnswer {
        let proxy = self.run.proxy(self.workflow);
        let mut owners = self.run.budget_owners(self.code);
        // If a budget has closed the proxy already, later requests are told that reason too.
        let is_exhausted = proxy.is_some_and(|proxy| proxy.is_closed)
            && owners.any(|owner| self.run.facts.ledger.account(owner).exhausted.is_some());
        drop(owners);
        self.close(&self.callers(input));
        self.end_closed(false);
        match is_exhausted {
            true => ProxyAnswer::Refused(Refusal::Budget),
            false => ENDED,
        }
    }

    /// Closes the proxy, and ends the attempts of `callers`, the local calls around the refused request.
    pub(super) fn close(&mut self, callers: &[StepIndex]) {
        if !self.is_closed() {
            self.apply(self.run.about(self.code, Event::ProxyClosed));
        }
        for step in callers {
            if self.run.status_of(*step) == Some(StepStatus::Running) {
                self.run.reported(self.cx, *step, Outcome::Released, 0);
                self.commit();
            }
        }
    }

    /// Whether the attempt of the function is fenced.
    pub(in crate::run::workflow) fn is_closed(&self) -> bool {
        let proxy = self.run.proxy(self.workflow);
        proxy.is_some_and(|proxy| proxy.is_closed)
    }

    /// Whether the step is an at-most-once call that is running.
    pub(super) fn is_running_once(&self, step: StepIndex) -> bool {
        self.run.status_of(step) == Some(StepStatus::Running)
            && self.run.delivery(step) == Delivery::AtMostOnce
    }

    /// Ends the attempt of a fenced function, if that is safe by now. `given_up` means that the function has itself
    /// asked to suspend or to end.
    pub(in crate::run::workflow) fn end_closed(&mut self, given_up: bool) {
        let found = self
            .run
            .record(self.workflow)
            .zip(self.run.proxy(self.workflow));
        let Some((record, proxy)) = found.filter(|(_, proxy)| proxy.is_closed) else {
            return;
        };
        // Ending the attempt would make the outcome of a running at-most-once call unknown. So wait for the entry with
        // its result, which comes here again.
        if !given_up
            && record
                .running
                .iter()
                .any(|step| self.is_running_once(*step))
        {
            return;
        }
        // If the proxy was closed because an answer went to the wrong request, a person has to decide.
        let claims = self.run.live.requests.claims.get(&self.workflow);
        if let Some(divergence) = claims.and_then(|claims| claims.divergence.clone()) {
            return self.apply(self.run.about(self.code, Event::CodeDiverged(divergence)));
        }
        // The next attempt starts at once, unless a call waits for a person to raise a budget.
        let resumes = proxy.held == 0;
        // Ignore the interrupted local calls, which would wake the function only to be interrupted again.
        let idle = record.calls.iter().filter(|(step, call)| {
            !resumes
                && matches!(call.stage, Stage::Open | Stage::Blocked | Stage::Ready)
                && self.run.is_local(**step)
        });
        let ids = idle.filter_map(|(step, _)| Some(self.run.recorded_call(*step)?.id.clone()));
        let event = Event::CodeSuspended {
            ignored: ids.collect(),
            resumes,
        };
        self.apply(self.run.about(self.code, event));
    }
}
