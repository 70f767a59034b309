//! The *fence* closes the model proxy for the rest of a function's attempt when a request cannot be served in that
//! attempt, for example because of a budget or a pause. A framework may hand the refusal to its model, record it as the
//! error of a step, or return something else in place of the answer. So the run accepts nothing from that attempt that
//! could be a result of the refusal.
//!
//! ```text
//!   proxy_closed ──> the local calls around the request end without a result
//!                ──> other local calls that are at most once report theirs ──> code_suspended
//! ```
//!
//! A *local call* is a step that runs in the function's own process. A function that has *diverged* from its recorded
//! calls is *held*, which means stopped until a person decides.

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

    pub(super) fn is_running_once(&self, step: StepIndex) -> bool {
        self.run.status_of(step) == Some(StepStatus::Running)
            && self.run.delivery(step) == Delivery::AtMostOnce
    }

    /// Suspends a fenced attempt, unless that would make the outcome of a local call unknown and the function has not
    /// `given_up` itself. The next attempt starts at once, or when a person has raised the budget. An attempt
    /// that has diverged is held instead.
    pub(in crate::run::workflow) fn end_closed(&mut self, given_up: bool) {
        let found = self
            .run
            .record(self.workflow)
            .zip(self.run.proxy(self.workflow));
        let Some((record, proxy)) = found.filter(|(_, proxy)| proxy.is_closed) else {
            return;
        };
        if !given_up
            && record
                .running
                .iter()
                .any(|step| self.is_running_once(*step))
        {
            return;
        }
        let claims = self.run.live.requests.claims.get(&self.workflow);
        if let Some(divergence) = claims.and_then(|claims| claims.divergence.clone()) {
            return self.apply(self.run.about(self.code, Event::CodeDiverged(divergence)));
        }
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
