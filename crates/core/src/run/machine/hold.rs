//! *Holds*: calls that wait before they start, for a person's approval or for room in a budget. A workflow's function
//! (`code`) is also held for a person if it has *diverged*, that is, its replay did not match its recorded calls.
//!
//! ```text
//!   step_waiting ──> signal_received ─┬─ yes ──> step_released ──> step_started
//!        │                            └─ no ───> step_failed
//!        └─────────── its time is over ────────> step_failed
//! ```

use std::sync::{Arc, LazyLock};

use crate::budget::{Budget, OnExhausted};
use crate::event::{Event, WaitKind};
use crate::expr::Template;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::plan::{Action, Step, Wait, WaitFor};
use crate::run::machine::context::Context;
use crate::run::{Hold, Run, StepStatus, WaitReason};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

/// The wait that a held call presents to those who answer it: a plain approval.
static APPROVAL: LazyLock<Wait> = LazyLock::new(|| Wait {
    on: WaitFor::Approval(Template::nothing()),
    schema: None,
    default: None,
    approvers: None,
});

impl Run {
    /// Why a call has not started, if it is held.
    pub fn hold(&self, step: StepIndex) -> Option<Hold> {
        match self.step(step)?.wait_reason()? {
            WaitReason::Held(hold) => Some(hold),
            _ => None,
        }
    }

    /// The wait of a step: that of the plan, or the approval that a call asks for or has got.
    pub fn wait(&self, step: StepIndex) -> Option<&Wait> {
        match &self.definition(step)?.action {
            Action::Wait(wait) => Some(wait),
            Action::Call(_) | Action::Steps(_) | Action::Dynamic(_) | Action::Child(..) => {
                (self.facts.agenda.asking.contains_key(&step)
                    || self.facts.signals.answer(step).is_some())
                .then(|| self.wait_of_code(step).unwrap_or(&APPROVAL))
            }
        }
    }

    /// The fold of a call that begins to wait.
    pub(in crate::run) fn begin_hold(
        &mut self,
        step: StepIndex,
        kind: WaitKind,
        question: Option<&Arc<str>>,
        at: Timestamp,
    ) {
        let Some(state) = self.steps.get_mut(step.position()) else {
            return;
        };
        let hold = match kind {
            WaitKind::Budget => self.facts.ledger.question.take().unwrap_or(Hold::Room),
            WaitKind::Diverged => Hold::Diverged,
            _ => Hold::Approval,
        };
        state.ask(WaitReason::Held(hold), state.attempt, question, None, at);
        self.facts.agenda.held.insert(step);
        self.note_unconfirmed(step);
        if hold == Hold::Approval {
            self.forget_approvers(step);
        }
        if hold != Hold::Room {
            self.facts.signals.ask_again(step);
            let asks = if hold == Hold::Diverged {
                kind
            } else {
                WaitKind::Approval
            };
            self.facts.agenda.asking.insert(step, asks);
        }
    }

    /// Sets the deadline of a held call, if it has one.
    pub(super) fn limit_hold(&mut self, step: StepIndex, until: Option<Timestamp>) {
        if let Some(until) = until {
            self.facts.agenda.deadlines.insert((until, step));
            self.change(step, |state| state.until = Some(until));
        }
    }

    /// Fails a held call whose deadline has passed, unless it was answered.
    pub(super) fn expire_hold(&self, cx: &mut Context<'_>, step: StepIndex, hold: Hold) {
        if self.is_hold_answered(step) {
            // The answer came in time, but the run had no slot to act on it.
            return self.follow_hold(cx, step, hold);
        }
        let error = match self
            .approval_terms(step)
            .and_then(|terms| terms.timeout.as_ref())
        {
            Some(time) => ToolError::approval_expired(time),
            None => ToolError::new(
                ErrorKind::Rejected,
                "nobody approved the call in time, so it was not made",
            ),
        };
        cx.note(self.failure(step, error));
    }

    /// The fold of a call that may start now.
    pub(super) fn end_hold(&mut self, step: StepIndex, input: Option<&Json>) {
        // A call that runs in its function's own process is also released when its next attempt is due. So check that
        // somebody really answered.
        let is_answered =
            || self.call_state(step).is_some() && self.facts.signals.sent_to(step).is_some();
        if self.facts.graph.call(step).is_some() || is_answered() {
            self.facts.approvals.release(step, input);
        }
        let is_call = self.definition(step).is_some_and(Step::is_call);
        self.change(step, |state| {
            state.status = StepStatus::Pending;
            state.started_at = state.started_at.filter(|_| is_call);
        });
        self.release(step);
    }

    /// Whether the step has failed because its approval was refused.
    pub fn is_rejected(&self, step: StepIndex) -> bool {
        let error = self.step(step).and_then(|state| state.error.as_ref());
        // Groups and calls that have asked nobody can fail with this kind, too.
        error.is_some_and(|error| error.kind == ErrorKind::Rejected) && self.wait(step).is_some()
    }

    /// Whether a person has answered the question of a held call.
    pub(in crate::run) fn is_hold_answered(&self, step: StepIndex) -> bool {
        self.facts.agenda.asking.contains_key(&step) && self.facts.signals.sent_to(step).is_some()
    }

    /// Lets a held call start or fail, as the person has decided.
    pub(super) fn follow_hold(&self, cx: &mut Context<'_>, step: StepIndex, hold: Hold) {
        let Some(given) = self.facts.signals.sent_to(step) else {
            return;
        };
        let said = self.payload(&given.data).unwrap_or(&given.data).to_value();
        let input = Some(&said["input"]).filter(|input| !input.is_null());
        let release = |input| self.about(step, Event::StepReleased { input });
        let error = ToolError::rejected(given.by.as_deref(), said["comment"].as_str());
        let facts = match (hold, said["approved"] == true) {
            (Hold::Raise(owner, _), true) => {
                let more = input.and_then(|input| Budget::read(input).ok());
                vec![
                    self.budget_set(owner, self.raised(owner, more, cx.limits), cx.limits),
                    release(None),
                ]
            }
            (Hold::Raise(owner, kind), false) => {
                let failure = self.failure(step, ToolError::raise_refused(kind.as_str(), &error));
                vec![
                    self.exhaustion(step, owner, kind, OnExhausted::Fail),
                    failure,
                ]
            }
            (Hold::Diverged, _) => vec![self.follow_answer(step, &said, given.by.as_deref())],
            (Hold::Approval | Hold::Room, true) => vec![release(input.map(Json::from_value))],
            (Hold::Approval | Hold::Room, false) => vec![self.failure(step, error)],
        };
        cx.decision
            .events
            .extend(facts.into_iter().map(|fact| fact.by(given.by.clone())));
    }
}
