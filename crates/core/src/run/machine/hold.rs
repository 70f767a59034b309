//! Keeps a call waiting before it starts, and lets it start or fail when the wait ends.
//!
//! A call that is ready may still need a person's approval, or room in a budget. It is then *held*. For example, an
//! agent asks for `refund`, which needs approval: the step records a question, and the answer arrives as a signal.
//!
//! ```text
//!   step_waiting ──> signal_received ─┬─ yes ──> step_released ──> step_started
//!        │                            └─ no ───> step_failed
//!        └─────────── its time is over ────────> step_failed
//! ```
//!
//! A workflow's function is held in the same way if it has *diverged*, that is, if its replay did not match its
//! recorded calls. A person then decides how it goes on.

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

    /// The wait against which answers to this step are checked. A `wait` step has one in the plan. A call has none
    /// there, so it gets a built-in one while it asks a person, and after it was answered.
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

    /// Folds the `step_waiting` event with which a step is held before its start.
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
            // If a person is asked to raise the budget, the preceding `budget_exhausted` has left that request in the
            // ledger. Without one, the call waits for something other than a person.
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
        // All other holds are ended by a person. A step can be held several times, so drop its last answer, which
        // would otherwise count for this question too.
        if hold != Hold::Room {
            self.facts.signals.ask_again(step);
            let question_kind = if hold == Hold::Diverged {
                kind
            } else {
                WaitKind::Approval
            };
            self.facts.agenda.asking.insert(step, question_kind);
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

    /// Folds the `step_released` event of a waiting step, which becomes ready to start. `input` is set if the approver
    /// has edited the call's input.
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

    /// Lets a held call start or fail, as the person has decided. It does nothing while there is no answer.
    pub(super) fn follow_hold(&self, cx: &mut Context<'_>, step: StepIndex, hold: Hold) {
        let Some(signal) = self.facts.signals.sent_to(step) else {
            return;
        };
        let answer = self
            .payload(&signal.data)
            .unwrap_or(&signal.data)
            .to_value();
        let input = Some(&answer["input"]).filter(|input| !input.is_null());
        let release = |input| self.about(step, Event::StepReleased { input });
        let error = ToolError::rejected(signal.by.as_deref(), answer["comment"].as_str());
        let facts = match (hold, answer["approved"] == true) {
            // The answer's `input` is here the amount to add to the budget, and not a new input for the call.
            (Hold::Raise(owner, _), true) => {
                let more = input.and_then(|input| Budget::read(input).ok());
                vec![
                    self.budget_set(owner, self.raised(owner, more, cx.limits), cx.limits),
                    release(None),
                ]
            }
            // From now on the budget counts as used up with `fail`, so later calls fail without asking again.
            (Hold::Raise(owner, kind), false) => {
                let failure = self.failure(step, ToolError::raise_refused(kind.as_str(), &error));
                vec![
                    self.exhaustion(step, owner, kind, OnExhausted::Fail),
                    failure,
                ]
            }
            (Hold::Diverged, _) => vec![self.follow_answer(step, &answer, signal.by.as_deref())],
            (Hold::Approval | Hold::Room, true) => vec![release(input.map(Json::from_value))],
            (Hold::Approval | Hold::Room, false) => vec![self.failure(step, error)],
        };
        cx.decision
            .events
            .extend(facts.into_iter().map(|fact| fact.by(signal.by.clone())));
    }
}
