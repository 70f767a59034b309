//! Tracks the [errors of providers](crate::run::state::provider_errors) that a workflow's model requests got through
//! the model proxy, to decide what those requests get when the function runs again.
//!
//! Suppose that a request gets a 500. If the function fails with that error, its next attempt should send the request
//! anew. The error is *open*. But if the function catches it and asks a fallback model, a replay must get the same
//! error, or it would take another path than the recorded one. The error is then *followed*.
//!
//! Errors are tracked for each *caller*, which is the function or one of its local calls. A request is recognized by
//! two hashes: `masked` ignores all dates and times in it, while `identity` ignores only those that were the current
//! time.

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

    /// Updates the caller's errors when a proxied call starts, fails or completes. `before` is its previous stage.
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
        // An error is not open if the provider's response is recorded as the call's answer, or a fork has copied the
        // call. A refusal by a budget stops the function's attempt, so no code ever handles that error.
        let is_open = status == StepStatus::Failed
            && kind != Some(ErrorKind::Budget)
            && !self.can_answer(step)
            && !self.is_kept(step);
        let proxy = self.used_proxy_mut(workflow)?;
        let (requests, errors) = (&proxy.requests, proxy.errors.entry(caller).or_default());
        let request = requests.get(&step)?;
        let masked = request.terms.masked;
        // The request is being sent again, so its old error no longer counts.
        if before == Stage::Ended {
            errors.remove(step, request);
        }
        if is_open {
            errors.open.insert((request.asked, step));
            errors.by_hash.insert((masked, step));
            // Keep the time of the first failure, since a workflow waits for a provider only for a limited time.
            if kind.is_some_and(ErrorKind::is_outage) {
                errors.failing_since.entry(request.identity()).or_insert(at);
            }
        } else if status == StepStatus::Completed {
            // An equal request with a newer time in its prompt is another call, and its answer ends the errors of the
            // earlier ones too. `masked` finds the candidates, and `identity` confirms them.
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
        // The caller no longer waits for this request. Put the start of its outage aside, for `forget_error`.
        let failing_since = errors.failing_since.remove(&request.identity());
        let followed = Followed {
            error,
            failing_since,
        };
        errors.followed.insert(step, followed);
        Some(())
    }

    /// The followed errors that may be why a caller raises now.
    ///
    /// An error can look handled when it was only passing through a `finally` block that made a call. If it stayed
    /// followed, every retry would get it again and fail. So an error is suspected unless a fallback model answered in
    /// its place, or a later failure explains the exception better.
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
        // Collect the other failures that could explain the exception: the open errors of this execution of the caller,
        // and its failed calls that the function has not acted on.
        let is_unhandled = |step: &StepIndex| {
            self.status_of(*step) == Some(StepStatus::Failed)
                && !self.is_proxied(*step)
                && !self.is_failure_handled(*step)
                && (self.recorded_call(*step)).is_some_and(|call| call.parent == *caller)
        };
        let open = errors.open_on(self.occasion(workflow, caller.as_deref()));
        let failures = open.chain(record.calls.keys().copied().filter(is_unhandled));
        let ended = |step: StepIndex| record.calls.get(&step).map_or(Seq(0), |call| call.ended);
        // A failure clears the errors that came before it of suspicion. But a failed `llm` or `agent` call may be the
        // fallback for such an error, so it clears only those before the last call that completed ahead of it.
        let has_completed = |step: &StepIndex| self.status_of(*step) == Some(StepStatus::Completed);
        let last_success_before = |failed: StepIndex| {
            let mut earlier = record.calls.range(..failed).map(|(step, _)| *step);
            earlier.rfind(has_completed).map_or(Seq(0), ended)
        };
        let clears_errors_until = |failed: StepIndex| match self.asks_own_model(failed) {
            true => last_success_before(failed),
            false => ended(failed),
        };
        let cleared_until = failures.map(clears_errors_until).max();
        let suspected = errors.followed.iter().filter(|(step, followed)| {
            !followed.error.has_stand_in && Some(ended(**step)) > cleared_until
        });
        suspected.map(|(step, _)| *step).collect()
    }

    /// Forgets a followed error, so that the caller's next attempt sends the request anew.
    pub(super) fn forget_error(&mut self, workflow: StepIndex, step: StepIndex) -> Option<()> {
        let caller = self.recorded_call(step)?.parent.clone();
        let proxy = self.used_proxy_mut(workflow)?;
        let (request, errors) = (proxy.requests.get(&step)?, proxy.errors.get_mut(&caller)?);
        let since = errors.followed.remove(&step)?.failing_since?;
        // The outage counts from its first failure again, so that following the error has not extended the wait.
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
