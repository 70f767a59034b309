//! Keeps a function that tries again from paying again unnoticed.
//!
//! Suppose that a loop puts a timeout of the language around `pay(7)`. The timeout drops the call, which goes on, and
//! the loop calls `pay(7)` again. That is an *equal* call: it has the same caller, target, label and arguments. Before
//! it begins, [`may_begin`] rules on it:
//!
//! ```text
//!   call_added ─┬─ Join ──> call_joined ────> the earlier call ends ─┬─ with its outcome
//!               │                                                    └─ not done: it is made after all
//!               ├─ Wait ──> call_deferred ──> the earlier call is settled ──> it is made
//!               └─ Warn, Begin ──> it is made
//! ```
//!
//! `guard.rs` comes first, and may hold the function before the call is added.

use std::sync::Arc;

use super::entry::{CutShort, Deciding};
use super::request::Request;
use crate::event::{AddedEvent, Event, Fact, Guard};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::RECENT_EFFECT;
use crate::run::machine::context::Context;
use crate::run::state::equal_calls::{Concern, Follows};
use crate::run::state::workflows::Slot;
use crate::run::{
    Awaiting, Earlier, EffectState, Occasion, Ruling, Run, Safeguard, StepStatus, may_begin,
};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};
use crate::warning::{Warning, WarningKind};

impl Deciding<'_, '_> {
    /// Compares a call that is about to begin with the equal ones before it. Returns whether it now waits for one.
    pub(super) fn follow_equal_call(
        &mut self,
        step: StepIndex,
        request: &Request,
    ) -> Result<bool, CutShort> {
        let is_made_with = |other| self.has_asked_for(other);
        let ruled = (self.run).rule_on_equal_calls(step, self.cx.now, &is_made_with);
        let Some((earlier, ruling)) = ruled else {
            return Ok(false);
        };
        let address = self.run.address(earlier).ok_or(CutShort)?;
        let approve = request.approve.clone().map(Arc::new);
        // An SDK follows these rules only once all nodes know the two events.
        let may_follow = self
            .run
            .call_state(step)
            .is_some_and(|it| it.cancelling.is_droppable());
        let event = match ruling {
            Ruling::Join if may_follow => {
                self.cx
                    .decision
                    .events
                    .extend(self.run.warning_of_join(step));
                AddedEvent::CallJoined {
                    earlier: address,
                    approve,
                }
            }
            Ruling::Wait if may_follow => AddedEvent::CallDeferred {
                earlier: address,
                approve,
            },
            _ => {
                let warning = self.run.warning_of_equal_call(step, earlier);
                self.cx.decision.events.extend(warning);
                return self.commit().map(|()| false);
            }
        };
        self.apply(self.run.added(step, event)).map(|()| true)
    }

    /// Whether this entry has asked for the call. A function sends the calls that it has made when it blocks, so those of
    /// earlier entries are older than that.
    fn has_asked_for(&self, call: StepIndex) -> bool {
        let before_entry = self.reply.events.0;
        self.run.call_state(call).is_some_and(|it| {
            // A call that starts over keeps the event that first added it.
            it.added > before_entry || self.run.is_due(call) && it.changed > before_entry
        })
    }
}

impl Run {
    /// The equal call that keeps this one from simply beginning, and the ruling that follows from it. `is_made_with`
    /// tells whether the function made another call together with this one, without blocking between them.
    fn rule_on_equal_calls(
        &self,
        step: StepIndex,
        now: Timestamp,
        is_made_with: &dyn Fn(StepIndex) -> bool,
    ) -> Option<(StepIndex, Ruling)> {
        let calls = &self.record_around(step)?.equal_calls;
        if calls.is_empty() || !self.mode().has_effects() || self.effect_state(step).stands() {
            return None;
        }
        let likeness = self.likeness(step)?;
        let rulings = |concern| {
            let others = calls.find(likeness, concern).filter(|it| *it != step);
            others.map(move |earlier| {
                let awaiting = self.awaiting(earlier, concern, now, is_made_with(earlier));
                let occasion = Occasion::EqualCall(awaiting);
                (earlier, may_begin(occasion, self.as_equal_call(earlier)))
            })
        };
        let joined = rulings(Concern::Unclaimed).rfind(|(_, ruling)| *ruling == Ruling::Join);
        joined.or_else(|| {
            // The oldest running call is the one that the function is most likely to have stopped waiting for.
            rulings(Concern::Open)
                .chain(rulings(Concern::Unclaimed))
                .chain(rulings(Concern::Uncertain))
                .chain(rulings(Concern::Running).take(1))
                .find(|(_, ruling)| *ruling != Ruling::Begin)
        })
    }

    /// What the function has done about an earlier call, which is listed under `concern`.
    fn awaiting(
        &self,
        earlier: StepIndex,
        concern: Concern,
        now: Timestamp,
        is_made_with_new_call: bool,
    ) -> Awaiting {
        let completed = self
            .step(earlier)
            .filter(|it| it.status == StepStatus::Completed);
        let is_old = (completed.and_then(|it| it.completed_at))
            .is_some_and(|at| now.since(at) > RECENT_EFFECT);
        match self.is_left_unread(earlier) {
            true if concern == Concern::Unclaimed && !is_old => Awaiting::Dropped,
            true => Awaiting::Lapsed,
            false if self.status_of(earlier) == Some(StepStatus::Failed) => Awaiting::Lapsed,
            false if is_made_with_new_call => Awaiting::Both,
            false => Awaiting::Unclear,
        }
    }

    /// The equal call whose effect this one may repeat, now that its wait for `awaited` is over. Other calls may have
    /// waited with it, may still be in doubt, or may have completed meanwhile.
    fn repeated_after_wait(
        &self,
        step: StepIndex,
        awaited: StepIndex,
        now: Timestamp,
    ) -> Option<StepIndex> {
        if self.effect_state(awaited).stands() {
            return Some(awaited);
        }
        let read = self.recorded_call(step)?.after;
        let is_made_with = |other| self.call_state(other).is_some_and(|it| it.added > read);
        if let Some((earlier, _)) = self.rule_on_equal_calls(step, now, &is_made_with) {
            return Some(earlier);
        }
        // A completed call is listed no more, but the function had not seen it complete when it made this one.
        let changes = self.record_around(step)?.changed_after(read);
        let mut changed = changes.filter_map(|(_, slot)| match slot {
            Slot::Call(other) => Some(other),
            Slot::Value(_) => None,
        });
        changed.find(|other| {
            !is_made_with(*other)
                && self.effect_state(*other) == EffectState::Done
                && self.minds_equal_calls(*other)
                && self.likeness(*other) == self.likeness(step)
        })
    }

    /// A call as an equal one has to know it. A fork's copy has the options with which its source first recorded it, so
    /// only its guard shows that it became at most once before it began.
    fn as_equal_call(&self, step: StepIndex) -> Earlier {
        let mut earlier = self.as_earlier(step);
        if self.is_kept(step) && self.guard_of(step) == Guard::AtMostOnce {
            earlier.safeguard = earlier.safeguard.max(Safeguard::AtMostOnce);
        }
        if self.is_due(step) {
            earlier.state = EffectState::Running;
        }
        earlier
    }

    /// Ends the wait of a call for an equal one, which has ended or is settled.
    pub(in crate::run) fn end_wait_for_equal_call(&self, cx: &mut Context<'_>, step: StepIndex) {
        let Some(following) = self.following(step) else {
            return;
        };
        let earlier = following.earlier;
        if following.how == Follows::Joins && self.take_outcome(cx, step, earlier) {
            return;
        } else if self.is_left_unread(step) {
            // Its caller gave it up before it began, and may have made another call in its place.
            return cx.note(self.withdrawal(step));
        }
        if let Some(repeated) = self.repeated_after_wait(step, earlier, cx.now) {
            let warning = self.warning_of_equal_call(step, repeated);
            cx.decision.events.extend(warning);
        }
        let input = self.recorded_input(step).and_then(|it| self.payload(it));
        let asks = following.approve.as_deref().zip(input);
        if !asks.is_some_and(|(terms, input)| {
            self.hold_for_approval(cx, step, input, Some(terms.clone()))
        }) {
            cx.note(self.release_of(step));
        }
    }

    /// Ends a call with the outcome of the one that it has joined. Returns false if that one has none to give, because
    /// it had no effect and would have been tried again.
    fn take_outcome(&self, cx: &mut Context<'_>, step: StepIndex, earlier: StepIndex) -> bool {
        if let Some(output) = self.output(earlier).cloned() {
            // Released clients know no way for a call to complete without an attempt.
            let attempt = self.last_attempt(step).next();
            let input = Json::null();
            cx.note(Event::StepStarted { input }.of(step, attempt));
            cx.note(Event::completed_with(output).of(step, attempt));
            return true;
        }
        let failed = self
            .step(earlier)
            .filter(|it| it.status == StepStatus::Failed);
        let error = match failed.and_then(|it| it.error.clone()) {
            Some(error) if error.had_no_effect() => return false,
            Some(error) => error,
            None if self.effect_state(earlier).is_in_doubt() => {
                let joined = self.name_of(earlier);
                let message = format!(
                    "it has joined the call {joined}, which was cut off and may have had its effect"
                );
                ToolError::new(ErrorKind::OutcomeUnknown, message)
            }
            None => return false,
        };
        cx.note(self.failure(step, error));
        true
    }

    /// Whether an SDK warns of an abandoned effect, because it cannot know that an equal call has joined that call.
    pub(super) fn overlooks_join(&self, warning: &Warning) -> bool {
        let about = || self.find(warning.step.as_ref()?.as_str());
        *warning.kind == *WarningKind::AbandonedEffect.as_str()
            && about().is_some_and(|step| self.is_claimed(step))
    }

    fn warning_of_join(&self, step: StepIndex) -> Option<Fact> {
        let target = &self.recorded_call(step)?.target;
        let message = format!(
            "this call of {target} was not made: it got the outcome of an equal call that the workflow had stopped \
             waiting for. If one call is enough, do nothing. To make both, give this one another name or other \
             arguments"
        );
        self.warning(step, WarningKind::JoinedCall, &message)
    }

    fn warning_of_equal_call(&self, step: StepIndex, earlier: StepIndex) -> Option<Fact> {
        let target = &self.recorded_call(step)?.target;
        let standing = match self.effect_state(earlier) {
            EffectState::NotBegun => "was about to begin",
            EffectState::Running => "was still running",
            EffectState::Done => "had already had its effect",
            _ => "may have had its effect",
        };
        let message = format!(
            "this call of {target} was made although an equal one {standing}; check whether the effect happened \
             twice. To try again safely, give the step `retry` and `reconcile` (a function that looks up whether the \
             effect happened); if both calls are wanted, give them different names"
        );
        self.warning(step, WarningKind::RepeatedEffect, &message)
    }
}
