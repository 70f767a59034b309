//! A call with `reconcile` whose attempt may have had its effect does not fail. It is in doubt until it is settled.
//!
//! ```text
//!   call_in_doubt ──> look_up_started ──> look_up_ended ── five times ──> outcome_asked
//!        └──── a finding, a late result or an answer ────> call_settled ──> the end of the attempt
//! ```
//!
//! All of these are [additions](Addition), so a released client sees one slow attempt.

mod answer;
mod fold;
mod look_up;

use std::collections::BTreeSet;
use std::sync::Arc;

use super::messages::Outcome;
use super::overdue::NOT_DONE;
use crate::event::{Addition, Event, Fact, Reconcile, Settled};
use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::{Run, StepStatus};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// This addition about the step's last attempt.
    pub(in crate::run) fn added(&self, step: StepIndex, addition: Addition) -> Fact {
        self.about(step, addition.into())
    }

    /// What the tool of a call declares for reconciling, unless the call has begun with terms of its own.
    pub fn declared_reconcile(&self, step: StepIndex) -> Option<Reconcile> {
        let how = self
            .live
            .catalog
            .get()?
            .reconcile(self.tool(step)?.as_str())?;
        let is_task = self.executor(step).waits_for_a_slot() && !self.is_replay();
        (is_task && self.reconcile(step).is_none()).then_some(how)
    }

    /// Turns the failures of a decision into doubts where that is due. Every way for an attempt to end passes here.
    pub(super) fn raise_doubts(&self, cx: &mut Context<'_>) {
        let doubted = |fact: &Fact| {
            let Event::StepFailed { error, .. } = &fact.event else {
                return None;
            };
            let (step, _) = fact.step.filter(|_| error.leaves_doubt())?;
            self.reconcile(step)?;
            (self.status_of(step) == Some(StepStatus::Running)).then_some(step)
        };
        let steps = BTreeSet::from_iter(cx.decision.events.iter().filter_map(doubted));
        if steps.is_empty() || cx.decision.events.iter().any(|it| it.event.is_terminal()) {
            return;
        }
        let mut lost = BTreeSet::new();
        for fact in std::mem::take(&mut cx.decision.events) {
            let step = fact.step.map(|(step, _)| step);
            match (step.filter(|step| steps.contains(step)), &fact.event) {
                (Some(step), Event::StepAttemptLost { .. }) => _ = lost.insert(step),
                (Some(_), Event::ErrorRaised(_)) => {}
                (Some(step), Event::StepFailed { error, .. }) => {
                    let (error, lost) = (error.clone(), lost.contains(&step));
                    cx.note(self.added(
                        step,
                        Addition::CallInDoubt {
                            error,
                            lost,
                            rewound: false,
                        },
                    ));
                    if self.reconcile(step) == Some(Reconcile::Ask) {
                        cx.note(self.added(step, Addition::OutcomeAsked {}));
                    }
                }
                _ => cx.note(fact),
            }
        }
    }

    /// Turns the timeout of a function's call into an unknown outcome if it has begun a call with `reconcile`, since the
    /// function would take it for a failure, and might try again.
    pub(super) fn doubt_timeouts(&self, cx: &mut Context<'_>) {
        for fact in &mut cx.decision.events {
            let (Event::StepFailed { error, .. }, Some((step, _))) = (&mut fact.event, fact.step)
            else {
                continue;
            };
            let is_within = |inner: StepIndex| match inner == step {
                true => self.reconciling(step).is_none(),
                false => self
                    .outward_steps(inner)
                    .chain(self.awaited_by(inner))
                    .any(|it| it == step),
            };
            let is_own = self.executor(step).is_inline() || error.message.starts_with(NOT_DONE);
            if error.kind == ErrorKind::Timeout
                && is_own
                && self.recorded_call(step).is_some()
                && self.reconciling_steps().any(is_within)
            {
                let message = format!(
                    "{}, and a call inside of it may have had its effect",
                    error.message
                );
                *error = ToolError::new(ErrorKind::OutcomeUnknown, message);
            }
        }
    }

    /// Ends the doubt about a call, and then its attempt as if it had reported this outcome.
    fn settle_doubt(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        (how, comment): (Settled, Option<Arc<str>>),
        outcome: Outcome,
    ) {
        let began = self.step(step).map_or(cx.now, |state| state.attempted_at);
        let duration_us = u64::try_from(cx.now.since(began).as_micros()).unwrap_or(u64::MAX);
        cx.note(self.added(step, Addition::CallSettled { how, comment }));
        let is_of_rewind = self.doubt(step).is_some_and(|it| it.is_of_rewind);
        match outcome {
            // Neither a person's order nor a call that was never made needs an attempt to be left.
            Outcome::Failed(error)
                if (how == Settled::Repeated || how == Settled::NoEffect && is_of_rewind)
                    && !self.part_of(step).is_stopped =>
            {
                let event = Event::StepAttemptFailed {
                    error,
                    retry_at: cx.now,
                    duration_us,
                };
                cx.note(self.about(step, event));
            }
            outcome => self.reported(cx, step, outcome, duration_us),
        }
    }
}
