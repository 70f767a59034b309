//! What a person, or the call's own late result, says about a call in doubt.
//!
//! The question is no wait of the run, so nothing that ends waits can reach it: no link, pass, default or timer.

use std::sync::Arc;

use serde::Deserialize;

use crate::event::Settled;
use crate::expr::depth;
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::{ERROR_BYTES, JSON_DEPTH, Limits};
use crate::run::machine::context::Context;
use crate::run::machine::round::is_same;
use crate::run::{LateOutput, Outcome, Rejected, Run, Signal, SignalKind, SignalTo};
use crate::time::Timestamp;
use crate::tool::{NO_EFFECT, ToolError};
use crate::workflow::present;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    outcome: Choice,
    #[serde(default, deserialize_with = "present")]
    output: Option<Json>,
    attempt: Option<Attempt>,
    comment: Option<Arc<str>>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Choice {
    Assume,
    Repeat,
    Fail,
}

impl Answer {
    fn read(data: &Json) -> Option<Self> {
        let text = Some(data.as_str().trim_ascii_start()).filter(|text| text.starts_with('{'));
        let answer: Self = serde_json::from_str(text?).ok()?;
        (answer.output.is_some() == (answer.outcome == Choice::Assume)).then_some(answer)
    }

    fn settles_as(&self) -> Settled {
        match self.outcome {
            Choice::Assume => Settled::Assumed,
            Choice::Repeat => Settled::Repeated,
            Choice::Fail => Settled::Failed,
        }
    }
}

impl Run {
    /// The call that is or was in doubt, if a signal is about its outcome and not about its approval.
    pub fn doubted_by(&self, signal: &Signal) -> Option<StepIndex> {
        let (SignalTo::Step(address) | SignalTo::Question(address, _)) = &signal.to else {
            return None;
        };
        let step = self.find(address.as_str())?;
        let was_settled = self.reconciling(step)?.settled.is_some();
        let is_decision =
            self.wait(step).is_some() && signal.data.to_value()["approved"].is_boolean();
        (!is_decision && (was_settled || self.doubt(step).is_some())).then_some(step)
    }

    /// Settles that call as the signal says.
    pub(in crate::run) fn answer_doubt(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        signal: &Signal,
    ) -> Result<(), Rejected> {
        let answer = self.read_answer(step, signal)?;
        self.check_answer_size(&answer, depth(signal.data.as_str()), cx.limits)?;
        let asked_at = match signal.to {
            SignalTo::Question(_, since) => Some(since),
            SignalTo::Name(_) | SignalTo::Step(_) | SignalTo::Link(_) => None,
        };
        let how = answer.settles_as();
        self.settle_as_answered(cx, step, answer, how, asked_at, signal.by.as_ref())
    }

    /// The call that a late output is about, if it is or was in doubt.
    pub(in crate::run) fn doubted_call(&self, late: &LateOutput) -> Option<StepIndex> {
        let step = self.find(late.step.as_str())?;
        let was_settled = self.reconciling(step)?.settled.is_some();
        (was_settled || self.doubt(step).is_some()).then_some(step)
    }

    /// Settles a call in doubt with the output that its own attempt has reported too late.
    pub(in crate::run) fn settle_late(
        &self,
        cx: &mut Context<'_>,
        late: LateOutput,
    ) -> Result<(), Rejected> {
        let Some(step) = self.doubted_call(&late) else {
            return Err(Rejected::WaitIsOver(late.step.to_string()));
        };
        // It may nest as deeply as an output inside a person's answer.
        let nesting = depth(late.output.as_str()) + 1;
        let answer = Answer {
            outcome: Choice::Assume,
            output: Some(late.output),
            attempt: Some(late.attempt),
            comment: None,
        };
        self.check_answer_size(&answer, nesting, cx.limits)?;
        self.settle_as_answered(cx, step, answer, Settled::Late, None, None)
    }

    fn settle_as_answered(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        answer: Answer,
        how: Settled,
        asked_at: Option<Timestamp>,
        by: Option<&Arc<str>>,
    ) -> Result<(), Rejected> {
        let name = self.name_of(step);
        let Some(doubt) = self.doubt(step) else {
            return self.check_repeated(step, &answer, how);
        };
        let is_earlier = asked_at.is_some_and(|at| at < doubt.since);
        if is_earlier || answer.attempt.is_some_and(|it| it != doubt.attempt) {
            return Err(Rejected::AsksAgain(name));
        } else if how == Settled::Repeated && self.is_body_running(step) {
            return Err(Rejected::UnfitAnswer(self.still_running(step)));
        }
        let who = by.map_or("a person", |by| by);
        let reason = answer.comment.as_ref().unwrap_or(&doubt.error.message);
        let outcome = match (answer.output, answer.outcome) {
            (Some(output), _) => Outcome::Completed(output),
            (None, Choice::Repeat) => {
                let message = format!("{NO_EFFECT}{who} has ordered the call again");
                Outcome::Failed(ToolError::transient(message))
            }
            (None, _) => {
                let message = format!("the call was in doubt, and {who} has failed it: {reason}");
                Outcome::Failed(ToolError::permanent(message))
            }
        };
        self.settle_doubt(cx, step, (how, answer.comment), outcome);
        cx.attribute_to(by);
        Ok(())
    }

    fn read_answer(&self, step: StepIndex, signal: &Signal) -> Result<Answer, Rejected> {
        let name = self.name_of(step);
        if signal.kind == SignalKind::Decision {
            return Err(Rejected::NoApproval(name));
        } else if signal.kind != SignalKind::Any || signal.sender.message.is_some() {
            return Err(Rejected::MayNotApprove(name));
        }
        let Some(answer) = Answer::read(&signal.data) else {
            return Err(Rejected::UnfitAnswer(format!(
                r#"step {name}: the answer about a call in doubt must be {{"outcome": "assume", "output": ...}}, {{"outcome": "repeat"}} or {{"outcome": "fail"}}"#
            )));
        };
        Ok(answer)
    }

    fn check_answer_size(
        &self,
        answer: &Answer,
        nesting: usize,
        limits: &Limits,
    ) -> Result<(), Rejected> {
        let problem = if answer
            .comment
            .as_ref()
            .is_some_and(|it| it.len() > ERROR_BYTES)
        {
            format!("the comment has more than {ERROR_BYTES} bytes; shorten it").into()
        } else if nesting > JSON_DEPTH {
            format!("the answer nests deeper than {JSON_DEPTH} levels; flatten its output").into()
        } else if let Some(output) = &answer.output
            && let Err(error) = self.check_value("output", output, limits)
        {
            error.message
        } else {
            return Ok(());
        };
        Err(Rejected::TooLarge(problem))
    }

    /// Accepts the answer that has settled a call once more, and refuses any other.
    fn check_repeated(
        &self,
        step: StepIndex,
        answer: &Answer,
        how: Settled,
    ) -> Result<(), Rejected> {
        let settled = self
            .reconciling(step)
            .and_then(|call| call.settled.as_ref());
        let settled = settled.filter(|it| answer.attempt.is_none_or(|own| own == it.attempt));
        let outputs = self.output(step).zip(answer.output.as_ref());
        match settled {
            Some(it) if it.how == how && outputs.is_none_or(|(old, new)| is_same(old, new)) => {
                Ok(())
            }
            Some(it) if it.by.is_some() => Err(Rejected::Answered {
                step: self.name_of(step),
                by: it.by.clone(),
                at: it.at,
            }),
            _ => Err(Rejected::WaitIsOver(self.name_of(step))),
        }
    }

    /// Why a call is not repeated yet.
    pub(in crate::run) fn still_running(&self, step: StepIndex) -> String {
        format!(
            "step {}: a worker may still be running the call, so it cannot be repeated yet; wait for its end, or stop that worker",
            self.name_of(step)
        )
    }
}
