//! Decides what happens when the deadline of a step passes.
//!
//! A step has at most one deadline, whose meaning depends on the step. For a wait, it is the end of the wait. For a
//! loop between two iterations, it is the start of the next one. For a call in doubt, it is the time of the next
//! look-up. For a group, a child run, a call outside the node or a call that waits for approval, it is a timeout.

use super::advance::failed;
use super::messages::{Effect, Outcome};
use super::report::cancelled;
use crate::event::Event;
use crate::ids::StepIndex;
use crate::plan::Action;
use crate::run::machine::context::Context;
use crate::run::{Phase, Run, StepState, StepStatus, doubts};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// Decides what happens at the deadline of a step that has no call running on this node.
    pub(in crate::run) fn time_is_over(&self, cx: &mut Context<'_>, step: StepIndex) {
        let Some((definition, state)) = self.definition(step).zip(self.step(step)) else {
            return;
        };
        if let Some(hold) = self.hold(step) {
            return self.expire_hold(cx, step, hold);
        } else if state.is_in_doubt() {
            return doubts::look_up_is_due(self, cx, step);
        }
        match (&definition.action, state.status) {
            (Action::Wait(wait), _) => self.end_wait(cx, step, definition, wait, state),
            // The pause between two iterations of a loop is over. The next one adds steps, so it must fit into the
            // run's limits.
            (Action::Steps(body), StepStatus::Waiting) => {
                let numbers = self.next_turn(step);
                cx.note(match self.check_growth(1, *body, cx.limits) {
                    Ok(()) => Event::StepsAdded {
                        numbers,
                        calls: Vec::new(),
                    }
                    .of(step, state.attempt),
                    Err(error) => failed(step, state.attempt, error),
                });
            }
            // The step has timed out. The steps inside it end first, so that nothing runs on in a step that has ended.
            (Action::Steps(_) | Action::Dynamic(_) | Action::Child(..), _) => {
                let inside = self.active_inside(step);
                self.give_up(cx, &inside);
                if self.phase == Phase::Cancelling {
                    cx.note(cancelled(step, state.attempt));
                    return;
                }
                let limit = definition.timeout.unwrap_or_default();
                cx.note(failed(step, state.attempt, ToolError::out_of_time(limit)));
            }
            // The call runs outside the node, and has not reported in time. Treat that like a reported timeout, so
            // that the usual rules for retries and at-most-once calls apply.
            (Action::Call(_), _) => {
                let error = ToolError::new(
                    ErrorKind::Timeout,
                    "no report within the step's timeout; check that its worker is running, or raise the step's \
                     `timeout`",
                );
                let took = cx.now.since(state.started_at.unwrap_or(cx.now)).as_micros();
                let took = u64::try_from(took).unwrap_or(u64::MAX);
                self.reported(cx, step, Outcome::Failed(error), took);
            }
        }
    }

    /// The steps inside this one that have begun and not ended, innermost first.
    pub(in crate::run) fn active_inside(&self, step: StepIndex) -> Vec<StepIndex> {
        let mut active = Vec::new();
        let mut to_visit = vec![step];
        while let Some(step) = to_visit.pop() {
            // The steps inside a step come in *parts*: one for a group, and one for each item or iteration of a loop.
            let open = self.facts.graph.inside(step).iter();
            for part in open.filter(|part| !self.part(**part).is_over) {
                let plan = self.plan.as_deref();
                let Some((first, body)) =
                    plan.and_then(|plan| self.facts.graph.steps_of(plan, *part))
                else {
                    continue;
                };
                for offset in 0..body.steps.len() {
                    let step = first.plus(StepIndex::from_position(offset));
                    if self.step(step).is_some_and(StepState::is_active) {
                        active.push(step);
                        to_visit.push(step);
                    }
                }
            }
        }
        // A step is added after the step that encloses it, and so has a higher index.
        active.sort_unstable_by(|a, b| b.cmp(a));
        active
    }

    /// Cancels these steps at once. Running attempts are aborted, and the run does not wait for their reports.
    pub(in crate::run) fn give_up(&self, cx: &mut Context<'_>, steps: &[StepIndex]) {
        for step in steps {
            let Some(state) = self.step(*step) else {
                continue;
            };
            if state.status == StepStatus::Running && self.has_own_attempts(*step) {
                cx.decision.effects.push(Effect::AbortStep {
                    step: *step,
                    attempt: state.attempt,
                });
            }
            cx.note(self.withdrawal(*step));
        }
    }
}
