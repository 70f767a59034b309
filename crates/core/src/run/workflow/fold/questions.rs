//! Remembers which approvals and questions a workflow has put to people, so that changed code cannot skip one.
//!
//! Suppose that a person rejects a refund, and a deployment then removes the approval from the function. The
//! function's next replay would pay the refund without asking. `guard/questions.rs` stops that call, and this file
//! folds the state that it needs: which recorded calls are *questions* (waits for a person, and calls that asked for
//! their own approval), and whether each of them still *stands*, so that no function may pass it by.
//!
//! A question stops standing when it is granted, when a question that replaced it has ended, or when it is
//! *dismissed*: the function cancels it, or a person lets the function go on without it. If the node cancels it, for
//! example because a replay did not reach it, it is only *withdrawn* and still stands, since nobody has decided to do
//! without it.

use crate::event::{ASK, CallKind, Event, Fact, RecordedCall};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::state::subjects::Asked;
use crate::run::state::workflows::Stage;
use crate::tool::ToolError;

impl Run {
    /// Whether the step is a function's wait for an answer, as opposed to an approval.
    pub(in crate::run) fn is_ask(&self, step: StepIndex) -> bool {
        let is_ask = |call: &RecordedCall| call.target.as_str() == ASK;
        self.is_wait(step) && self.recorded_call(step).is_some_and(is_ask)
    }

    /// Whether this question still stands, so that a function which skips it might do what a person has not allowed.
    pub(in crate::run) fn stands(&self, step: StepIndex) -> bool {
        self.guarded_question(step).is_some()
            && !self.is_granted(step)
            && self.settled_by(step).is_none()
    }

    /// Whether the step is a wait for an approval that has completed with a yes.
    pub(in crate::run::workflow) fn is_granted(&self, step: StepIndex) -> bool {
        let output = self.output(step);
        let output = output.filter(|_| self.is_wait(step) && !self.is_ask(step));
        output.is_some_and(|output| match output.reference() {
            None => output.to_value()["approved"] == true,
            // An output that is large enough to be a payload is a person's yes: a rejection would have failed the step,
            // and a default answer of no is short.
            Some(_) => self.answered_at(step).is_some() || self.is_kept(step),
        })
    }

    /// The fact with which the node cancels a step that its function did not cancel. A question is marked as
    /// withdrawn, so that the fold does not take it for dismissed.
    pub(in crate::run) fn withdrawal(&self, step: StepIndex) -> Fact {
        let withdrawn = self.guarded_question(step).is_some();
        self.about(
            step,
            Event::StepCancelled {
                late: None,
                withdrawn,
            },
        )
    }

    /// Folds `step_cancelled`, before the step changes state: a question that the function cancelled is dismissed.
    /// Earlier releases did not mark withdrawals, so in their runs one is recognized only if the workflow was stopped.
    pub(in crate::run) fn cancel_question(&mut self, step: StepIndex, is_withdrawn: bool) {
        if self.guarded_question(step).is_some() && !is_withdrawn && !self.part_of(step).is_stopped
        {
            self.dismiss_question(step);
        }
    }

    pub(super) fn dismiss_question(&mut self, step: StepIndex) {
        if let Some(call) = self.call_state_mut(step) {
            call.question.get_or_insert_default().is_dismissed = true;
        }
    }

    /// Resets the question of a call that is sent again, since earlier answers no longer count.
    pub(super) fn begin_question(&mut self, step: StepIndex) {
        let call = self.recorded_call(step);
        let asks = call.is_some_and(|call| call.kind.asks(&call.target));
        if let Some(call) = self.call_state_mut(step) {
            call.question = asks.then(Box::default);
        }
    }

    /// Records when and by which code version a question was asked. `replaced.rs` needs both to tell which results the
    /// question was about. A call of a workflow is recorded too, because that workflow may ask somebody.
    pub(super) fn note_asked(&mut self, step: StepIndex) {
        let Some((call, record)) = self.recorded_call(step).zip(self.record_around(step)) else {
            return;
        };
        let asks = call.kind.asks(&call.target) || record.subjects.asking.contains(&call.id);
        // The person may be shown a value that an enclosing function passed down. So in each enclosing workflow, the
        // call that leads to the question counts as a question too.
        let calls = match (asks, call.kind) {
            (true, _) => Vec::from_iter(self.outward_steps(step)),
            (false, CallKind::Workflow) => vec![step],
            (false, _) => return,
        };
        for call in calls {
            let id = self
                .recorded_call(call)
                .filter(|_| asks)
                .map(|it| it.id.clone());
            let Some((workflow, state)) = self.parent_of(call).zip(self.call_state(call)) else {
                continue;
            };
            // The wait itself is asked now. A call that only contains a wait got its input when it was added, so it
            // cannot be about any later result.
            let is_the_wait = call == step && self.is_wait(step);
            let last = if is_the_wait { self.seq } else { state.added };
            let Some(record) = self.record_mut(workflow) else {
                continue;
            };
            record.subjects.asking.extend(id);
            let asked = Asked {
                first: last,
                last,
                by: record.code.map(|_| record.versions.latest.clone()),
                reason: None,
            };
            let known = record
                .subjects
                .questions
                .entry(call)
                .or_insert_with(|| asked.clone());
            // A wait that is asked again is about the newer results, but keeps its position among the other questions.
            if is_the_wait {
                *known = Asked {
                    first: known.first,
                    ..asked
                };
            }
        }
    }

    /// Marks a call as a question when it asks for approval. A call that a fork copied from its source never goes
    /// through that stage, so only a rejection shows that it asked.
    pub(super) fn track_question(&mut self, step: StepIndex, stage: Stage) {
        let is_kept_rejection = || {
            let error = self.step(step).and_then(|state| state.error.as_ref());
            error.is_some_and(ToolError::is_refusal) && self.is_kept(step)
        };
        if (stage == Stage::Asking || stage == Stage::Ended && is_kept_rejection())
            && let Some(call) = self.call_state_mut(step)
        {
            call.question.get_or_insert_default();
        }
    }
}
