//! Tracks the [errors of providers](crate::run::state::provider_errors) that a workflow's proxied model calls got, for
//! each *caller* (the function, or one of its local calls). An error is *open* at first, and a replay would send its
//! request anew. Once the caller goes on without an answer, the error is *followed*, and a replay gets the same error
//! again.
//!
//! A *proxied* call is a request that went through the model proxy. Its `masked` hash ignores all dates and times in
//! the request, while its `identity` ignores only those that were the current time.

use std::sync::Arc;

use crate::event::FollowedError;
use crate::ids::{Seq, StepIndex};
use crate::run::state::provider_errors::{Followed, ProviderErrors};
use crate::run::state::proxy::Caller;
use crate::run::state::workflows::Stage;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;
use crate::tool::ErrorKind;

impl Run {
    /// The errors of a function, or of the local call with this id.
    pub(in crate::run) fn provider_errors(
        &self,
        workflow: StepIndex,
        caller: &Caller,
    ) -> Option<&ProviderErrors> {
        self.proxy(workflow)?.errors.get(caller)
    }

    /// The `Caller` under which the requests of this step are tracked: the id of a local call, or `None` for a
    /// function.
    pub(in crate::run) fn as_caller(&self, step: StepIndex) -> Caller {
        let call = self.recorded_call(step).filter(|_| !self.is_code(step));
        call.map(|call| call.id.clone())
    }

    /// Updates the caller's errors when a proxied call changes its stage.
    pub(super) fn track_provider_error(
        &mut self,
        workflow: StepIndex,
        step: StepIndex,
        before: Stage,
        at: Timestamp,
    ) -> Option<()> {
        let caller = self.recorded_call(step)?.parent.clone();
        let state = self.step(step)?;
        let (status, kind) = (state.status, state.error.as_ref().map(|error| error.kind));
        // A refusal by a budget stops the function's attempt, so no code ever handles that error.
        let is_open = status == StepStatus::Failed
            && kind != Some(ErrorKind::Budget)
            && !self.can_answer(step)
            && !self.is_kept(step);
        let proxy = self.used_proxy_mut(workflow)?;
        let (requests, errors) = (&proxy.requests, proxy.errors.entry(caller).or_default());
        let request = requests.get(&step)?;
        let masked = request.terms.masked;
        if before == Stage::Ended {
            errors.remove(step, request);
        }
        if is_open {
            errors.open.insert((request.asked, step));
            errors.by_hash.insert((masked, step));
            if kind.is_some_and(ErrorKind::is_outage) {
                errors.failing_since.entry(request.identity()).or_insert(at);
            }
        } else if status == StepStatus::Completed {
            // An equal request with a newer time in its prompt is another call, and its answer ends the error too.
            errors.failing_since.remove(&request.identity());
            let earlier = errors.by_hash.range((masked, StepIndex(0))..(masked, step));
            for failed in Vec::from_iter(earlier.map(|(_, failed)| *failed)) {
                if let Some(equal) = requests
                    .get(&failed)
                    .filter(|it| it.identity() == request.identity())
                {
                    errors.remove(failed, equal);
                }
            }
        }
        Some(())
    }

    /// Folds the node's note that a caller went on after an error. A fork also has such notes for calls that it did not
    /// copy from its source, and this function ignores those.
    pub(super) fn follow_error(
        &mut self,
        workflow: StepIndex,
        error: Arc<FollowedError>,
    ) -> Option<()> {
        let step = *self.proxy(workflow)?.ids.get(&error.call)?;
        let has_failed = self.status_of(step) == Some(StepStatus::Failed);
        let caller = self
            .recorded_call(step)
            .filter(|_| has_failed)?
            .parent
            .clone();
        let proxy = self.used_proxy_mut(workflow)?;
        let (request, errors) = (proxy.requests.get(&step)?, proxy.errors.entry(caller));
        let errors = errors.or_default();
        errors.open.remove(&(request.asked, step));
        errors.by_hash.insert((request.terms.masked, step));
        let failing_since = errors.failing_since.remove(&request.identity());
        let followed = Followed {
            error,
            failing_since,
        };
        errors.followed.insert(step, followed);
        Some(())
    }

    /// The followed errors that may be why a caller raises now: no fallback model answered instead, and no later
    /// failure would explain it better.
    pub(in crate::run) fn suspected_errors(
        &self,
        workflow: StepIndex,
        caller: &Caller,
    ) -> Vec<StepIndex> {
        let found = self
            .record(workflow)
            .zip(self.provider_errors(workflow, caller));
        let Some((record, errors)) = found.filter(|(_, errors)| !errors.followed.is_empty()) else {
            return Vec::new();
        };
        let is_unhandled = |step: &StepIndex| {
            self.status_of(*step) == Some(StepStatus::Failed)
                && !self.is_proxied(*step)
                && !self.is_failure_handled(*step)
                && (self.recorded_call(*step)).is_some_and(|call| call.parent == *caller)
        };
        let open = errors.open_on(self.occasion(workflow, caller.as_deref()));
        let failures = open.chain(record.calls.keys().copied().filter(is_unhandled));
        let ended = |step: StepIndex| record.calls.get(&step).map_or(Seq(0), |call| call.ended);
        // A failed call of one of the node's own models counts as a failed fallback, unless the function made progress
        // before it.
        let has_completed = |step: &StepIndex| self.status_of(*step) == Some(StepStatus::Completed);
        let progress = |failed: StepIndex| {
            let mut earlier = record.calls.range(..failed).map(|(step, _)| *step);
            earlier.rfind(has_completed).map_or(Seq(0), ended)
        };
        let explains = |failed: StepIndex| match self.asks_own_model(failed) {
            true => progress(failed),
            false => ended(failed),
        };
        let latest = failures.map(explains).max();
        let suspected = errors.followed.iter().filter(|(step, followed)| {
            !followed.error.has_stand_in && Some(ended(**step)) > latest
        });
        suspected.map(|(step, _)| *step).collect()
    }

    /// Forgets a followed error, so that the caller's next attempt sends the request anew.
    pub(super) fn forget_error(&mut self, workflow: StepIndex, step: StepIndex) -> Option<()> {
        let caller = self.recorded_call(step)?.parent.clone();
        let proxy = self.used_proxy_mut(workflow)?;
        let (request, errors) = (proxy.requests.get(&step)?, proxy.errors.get_mut(&caller)?);
        let since = errors.followed.remove(&step)?.failing_since?;
        errors.failing_since.insert(request.identity(), since);
        Some(())
    }

    /// Resets the outage timers of the callers that `is_meant` selects, so that the next failure begins a new outage.
    pub(super) fn restart_outages(&mut self, workflow: StepIndex, is_meant: fn(&Caller) -> bool) {
        let proxy = self.used_proxy_mut(workflow).into_iter();
        for (caller, errors) in proxy.flat_map(|proxy| &mut proxy.errors) {
            if is_meant(caller) {
                errors.failing_since.clear();
            }
        }
    }
}
