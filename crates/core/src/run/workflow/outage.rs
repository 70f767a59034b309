//! Decides how a workflow's function, or a local call in it, ends after one of its model requests failed.
//!
//! Suppose that a provider is down for ten minutes. The function's agent framework raises an error, or swallows it and
//! returns an incomplete result. If the workflow has the option `outage`, the node accepts neither end: it interrupts
//! the attempt, and starts another after a pause. Otherwise the end counts, and a return gets a warning.
//!
//! ```text
//!   it returns or raises ─┬─ an outage, within the workflow's `outage` ──> another attempt after a pause
//!                         └─ otherwise it ends; if it returns, with `model_failed`
//! ```
//!
//! A provider's error is *open* while a replay would send its request anew, and *followed* once the caller has gone on
//! after it, so that a replay gets the error again. In this file, `ending` is the function or the local call whose
//! attempt is about to end.

use std::time::Duration;

use super::entry::{CutShort, Deciding};
use crate::event::{Event, Fact, Guard, Note, WaitKind};
use crate::ids::StepIndex;
use crate::plan::Delivery;
use crate::run::machine::report::bounded;
use crate::run::{Phase, Run, StepStatus};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};
use crate::warning::{Warning, WarningKind};

/// Stands for the error of a [stalled request](Run::stalled_request), which has none yet.
const GAVE_UP: &str = "the client gave up while the request waited for the provider to come back";

/// An outage that a function or a local call waits for.
struct Outage {
    /// A model call that failed or is stalled because of the outage.
    failed: StepIndex,
    /// The followed errors whose requests are sent anew too.
    forgotten: Vec<StepIndex>,
    pause: Duration,
}

impl Deciding<'_, '_> {
    /// Puts off the end of the function or of a local call while a provider is down. Returns whether it did.
    pub(super) fn waits_for_provider(
        &mut self,
        ending: StepIndex,
        has_raised: bool,
    ) -> Result<bool, CutShort> {
        let Some(outage) = (self.run).outage_for(self.workflow, ending, has_raised, self.cx.now)
        else {
            return Ok(false);
        };
        // If these errors stayed followed, the next attempt would get them from the record, and never find out that
        // the provider is back.
        for step in outage.forgotten {
            let call = self.run.recorded_call(step).ok_or(CutShort)?;
            self.note(&Note::ErrorForgotten(call.id.clone()))?;
        }
        let cause = self.run.final_error(outage.failed);
        let message = format!(
            "waits for the provider of {}, which is down: {}",
            self.run.name_of(outage.failed),
            cause.map_or(GAVE_UP, |error| &error.message)
        );
        // An interrupted attempt is not the fault of the code, so `retry` does not count it.
        let event = Event::StepAttemptFailed {
            error: bounded(ToolError::new(ErrorKind::Interrupted, message)),
            retry_at: self.cx.now.after(outage.pause),
            duration_us: self.attempt_time(ending),
        };
        self.apply(self.run.about(ending, event))?;
        Ok(true)
    }
}

impl Run {
    /// The error of a step that has failed.
    fn final_error(&self, step: StepIndex) -> Option<&ToolError> {
        let state = self.step(step).filter(|it| it.status == StepStatus::Failed);
        state?.error.as_ref()
    }

    /// The open errors that the current attempt of a function or a local call may have seen. They come from its own
    /// requests, and from earlier requests that it could have joined, because those failed after it started.
    fn open_errors(&self, workflow: StepIndex, ending: StepIndex) -> Vec<StepIndex> {
        let caller = self.as_caller(ending);
        let present = self.occasion(workflow, caller.as_deref());
        let began = self.step(ending).map(|state| state.attempted_at);
        let errors = self.provider_errors(workflow, &caller);
        let open = errors.into_iter().flat_map(|errors| &errors.open);
        let own = open.filter(|(asked, step)| {
            *asked == present || self.step(*step).and_then(|state| state.completed_at) > began
        });
        own.map(|(_, step)| *step).collect()
    }

    /// A request of `ending` that has not ended, but has met an outage: it waits for the model's circuit breaker, or
    /// has failed before. The client's own timeout can end the caller meanwhile, before the request has any error.
    fn stalled_request(&self, workflow: StepIndex, ending: StepIndex) -> Option<StepIndex> {
        let proxy = self.proxy(workflow).filter(|proxy| proxy.running > 0)?;
        let caller = self.as_caller(ending);
        let failing_since = &proxy.errors.get(&caller)?.failing_since;
        let is_stalled = |step: &StepIndex| {
            let found = self.step(*step).zip(proxy.requests.get(step));
            found.is_some_and(|(state, request)| {
                !state.status.is_ended()
                    && (state.queued() == Some(WaitKind::Breaker)
                        || failing_since.contains_key(&request.identity()))
            })
        };
        let calls = proxy.by_caller.get(&caller)?;
        calls.iter().copied().rfind(is_stalled)
    }

    /// The outage, if any, that is a reason to try a function or a local call again instead of accepting its end.
    fn outage_for(
        &self,
        workflow: StepIndex,
        ending: StepIndex,
        has_raised: bool,
        now: Timestamp,
    ) -> Option<Outage> {
        let caller = self.as_caller(ending);
        let errors = self.provider_errors(workflow, &caller)?;
        // Waiting means running the code again, which an at-most-once call does not allow.
        let may_repeat = self.phase == Phase::Running
            && !self.part_of(ending).is_stopped
            && (self.is_code(ending) || self.delivery(ending) == Delivery::AtLeastOnce);
        if !may_repeat {
            return None;
        }
        // Look for a request that the outage has hit. If the code raised, a followed error is a candidate too: the
        // call that made it count as followed may only have been the cleanup in a `finally` block.
        let open = self.open_errors(workflow, ending).into_iter();
        let suspected = has_raised.then(|| self.suspected_errors(workflow, &caller));
        let suspected = self.without_later_effect(workflow, suspected.unwrap_or_default());
        let failed = (open.chain(suspected.iter().copied())).find(|step| {
            self.final_error(*step)
                .is_some_and(|it| it.kind.is_outage())
        });
        let failed = failed.or_else(|| self.stalled_request(workflow, ending))?;
        // The outage is measured from the oldest failure that is still unresolved. If it were measured from this one,
        // a prompt that differs in each attempt would restart the clock, and the wait would never end.
        let of_suspected = suspected
            .iter()
            .filter_map(|it| errors.followed.get(it)?.failing_since);
        let since = errors
            .failing_since
            .values()
            .copied()
            .chain(of_suspected)
            .min();
        let pause = self.pause_in_outage(ending, since.unwrap_or(now), now)?;
        Some(Outage {
            failed,
            forgotten: suspected,
            pause,
        })
    }

    /// Filters `failed` down to the calls after which the function made no at-most-once call. If an earlier request
    /// were sent anew and succeeded, the replay could take a path that skips that effect.
    fn without_later_effect(
        &self,
        workflow: StepIndex,
        mut failed: Vec<StepIndex>,
    ) -> Vec<StepIndex> {
        if let Some(record) = self.record(workflow).filter(|_| !failed.is_empty()) {
            let is_once =
                |step: StepIndex| !self.is_wait(step) && self.guard_of(step) == Guard::AtMostOnce;
            let effect = record.calls.iter().rfind(|(step, _)| is_once(**step));
            let effect = effect.map(|(_, call)| call.added);
            failed.retain(|step| record.calls.get(step).map(|call| call.ended) > effect);
        }
        failed
    }

    /// The warning for a function or a local call that returns although its latest request to a model has failed.
    pub(super) fn warning_of_failed_model(
        &self,
        workflow: StepIndex,
        ending: StepIndex,
    ) -> Option<Fact> {
        let gave_up;
        let (step, error) = match self.stalled_request(workflow, ending) {
            Some(step) => {
                gave_up = ToolError::new(ErrorKind::Timeout, GAVE_UP);
                (step, &gave_up)
            }
            None => {
                let open = self.open_errors(workflow, ending).pop();
                let step = open.or_else(|| self.latest_model_call(workflow, ending))?;
                (step, self.final_error(step)?)
            }
        };
        // Only failures of the provider deserve this warning. Running out of budget is not one of them.
        let is_of_provider =
            self.is_proxied(step) || error.kind.is_outage() || error.kind == ErrorKind::OutOfMoney;
        if !is_of_provider || error.kind == ErrorKind::Budget {
            return None;
        }
        let advice = match error.kind.is_outage() && self.longest_outage(ending).is_none() {
            true => {
                "raise that error, or give the workflow the option outage=\"15m\", which makes it wait that long for \
                 a provider that is down"
            }
            false => "raise that error, unless it does not need the model's answer",
        };
        let message = format!(
            "the code returned after its latest model request, {}, had failed, so its result may be incomplete. Check \
             the result, and let the code {advice}. The error was: {:.300}",
            self.name_of(step),
            error.message
        );
        let warning = Warning::new(WarningKind::ModelFailed, &message);
        // If a step and its enclosing function report the same failure, warn only once.
        let is_new = !self.facts.warnings.has(&warning);
        is_new.then(|| self.warnings_of(ending, &[warning], None))?
    }

    /// The latest model call of a local call, or of a function including all its local calls.
    fn latest_model_call(&self, workflow: StepIndex, ending: StepIndex) -> Option<StepIndex> {
        let (record, proxy) = (self.record(workflow)?, self.proxy(workflow));
        let caller = self.as_caller(ending);
        // This gives the event by which a model call is ordered, and `None` for a call that does not count.
        let event_of = |step: StepIndex| {
            let call = self.recorded_call(step)?;
            let state = record.calls.get(&step)?;
            // Among parallel requests, a failed one counts by when it ended, however early it was sent.
            let failed = self.final_error(step).map(|_| state.ended);
            let Some(request) = proxy.and_then(|proxy| proxy.requests.get(&step)) else {
                return self
                    .asks_own_model(step)
                    .then(|| failed.unwrap_or(state.added));
            };
            // An error of an earlier attempt that this one did not get again says nothing about this result.
            let is_outdated = call.parent == caller
                && !self.can_answer(step)
                && !self.is_failure_handled(step)
                && request.asked != self.occasion(workflow, caller.as_deref());
            (!is_outdated).then(|| failed.unwrap_or(request.sent))
        };
        let with_time = |step: &StepIndex| Some((event_of(*step)?, *step));
        let latest = match &caller {
            Some(_) => proxy?
                .by_caller
                .get(&caller)?
                .iter()
                .filter_map(with_time)
                .max(),
            None if self.facts.models.is_used() => record.calls.keys().filter_map(with_time).max(),
            None => None,
        };
        let (_, latest) = latest?;
        let has_asked_inside = |later: StepIndex| {
            self.facts.models.request(later).is_some()
                && self.status_of(later) == Some(StepStatus::Completed)
                && self.parent_of(later) != Some(workflow)
                && self.outward_steps(later).any(|around| around == workflow)
        };
        // The function's failed request is not its latest one if a model has answered since, inside one of its calls.
        // An inner workflow keeps such requests in a record of its own, so search all later steps.
        let mut later = (latest.position() + 1..self.steps.len()).map(StepIndex::from_position);
        let is_own_failure =
            caller.is_none() && self.is_proxied(latest) && self.final_error(latest).is_some();
        (!is_own_failure || !later.any(has_asked_inside)).then_some(latest)
    }
}
