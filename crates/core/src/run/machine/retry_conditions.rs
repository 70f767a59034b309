//! Decides where a series of attempts ends: at the policy's `max_attempts` or `within`, or at an exception that its
//! `unless` names.
//!
//! None of these says anything about the effect of the call. The last attempt fails with its own error, so a call that
//! may have had its effect is in doubt as it would be without them. That is why `unless` is an event of its own, and
//! not a kind of error: a permanent error denies an effect.

use std::time::Duration;

use super::context::Context;
use crate::event::{CallKind, Event, Fact};
use crate::ids::{Attempt, StepIndex};
use crate::limits::{Limits, QUICK_ATTEMPTS, SLOW_ATTEMPT_PAUSE, SLOW_ATTEMPTS_PERCENT};
use crate::plan::Step;
use crate::retry::RetryTerms;
use crate::run::Run;
use crate::time::Timestamp;
use crate::tool::ErrorKind;
use crate::warning::WarningKind;

const NO_ROOM: &str = "a failed call was not tried again although its `retry.within` had time left, because the run's \
    history neared its size limit. Set a higher `retry.max` for longer pauses between attempts, or raise \
    limits.run_bytes in crane.toml";

impl Run {
    /// The pause before a step's next attempt, after `failed` attempts and if its backoff asks for `wanted`. `None` if
    /// the policy allows no further attempt.
    pub(in crate::run) fn allowed_pause(
        &self,
        step: StepIndex,
        retry: &RetryTerms,
        (failed, wanted): (u32, Duration),
        now: Timestamp,
        limits: &Limits,
    ) -> Option<Duration> {
        if self.facts.calls.declined.get(&step) == Some(&self.last_attempt(step)) {
            return None;
        }
        let Some(within) = retry.within else {
            return (failed < retry.policy.max_attempts).then_some(wanted);
        };
        // Each attempt adds events, so a long series has to slow down, and must not take all of the run's room.
        let is_slow = failed >= QUICK_ATTEMPTS.min(limits.attempts);
        let pause = match is_slow {
            true => wanted.max(SLOW_ATTEMPT_PAUSE),
            false => wanted,
        };
        if self.time_trying(step, now).saturating_add(pause) > within {
            return None;
        }
        if is_slow && self.facts.bytes > limits.run_bytes / 100 * SLOW_ATTEMPTS_PERCENT {
            self.notice(step, WarningKind::NotRetried, NO_ROOM);
            return None;
        }
        Some(pause)
    }

    /// The time since the start of the first attempt in a step's current series, without the pauses of the run.
    fn time_trying(&self, step: StepIndex, now: Timestamp) -> Duration {
        // A retry of the run, and the next turn of a poll, reset the count of failures and so begin a new series.
        let since = self
            .step(step)
            .and_then(|state| match state.failed_attempts {
                0 => Some(state.attempted_at),
                _ => self.facts.calls.trying_since.get(&step).copied(),
            });
        let until = self.facts.paused_at.unwrap_or(now);
        since.map_or(Duration::ZERO, |since| until.since(since))
    }

    /// Remembers the start of the attempt that is about to be folded as failed, if it is the first of a series.
    pub(super) fn note_first_attempt(&mut self, step: StepIndex) {
        let first = self.step(step).filter(|state| state.failed_attempts == 0);
        if let Some(began) = first.map(|state| state.attempted_at) {
            self.facts.calls.trying_since.insert(step, began);
        }
    }

    /// The fold of `retry_declined`. The fact outlasts the attempt, since a doubt about that may be settled days later.
    pub(super) fn fold_retry_declined(&mut self, step: StepIndex, attempt: Attempt) {
        self.facts.calls.declined.insert(step, attempt);
    }

    /// Amends a decision that fails the call of a workflow although that call has `retry`.
    pub(super) fn warn_of_unused_retries(&self, cx: &mut Context<'_>) {
        let decided = cx.decision.events.iter();
        let warnings = Vec::from_iter(decided.filter_map(|fact| self.unused_retry(fact)));
        if !warnings.is_empty() {
            // They come first, since the decision may also end the run.
            cx.decision.events.splice(..0, warnings);
        }
    }

    fn unused_retry(&self, fact: &Fact) -> Option<Fact> {
        let (Event::StepFailed { error, .. }, Some((step, _))) = (&fact.event, fact.step) else {
            return None;
        };
        let call = self.recorded_call(step)?;
        if call.kind != CallKind::Workflow || error.kind != ErrorKind::Permanent {
            return None;
        }
        // The policy is that of the function's step, which a child run has one level further down.
        let plan = self.plan.as_deref()?;
        let inside = |outer: &&Step| plan.body(outer.carried_out()?).steps.first();
        let mut steps = std::iter::successors(self.definition(step), inside);
        let retry = steps.find(|step| step.has_retry)?.retry_terms();
        if retry.within.is_none() && retry.policy.max_attempts == 1 {
            return None;
        }
        let message = format!(
            "the workflow \"{}\" failed and was not tried again. `retry` on a workflow's call counts only when its own \
             code raises Transient. Give `retry` to the step that fails, or call the workflow in a loop",
            call.target
        );
        self.warning(step, WarningKind::NotRetried, &message)
    }
}
