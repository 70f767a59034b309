//! Handles a person's answer to a function that is *held*, because it no longer matches its recorded calls.
//!
//! To users, a held function looks like a step that asks a question, and the answer arrives as an ordinary signal.
//! `keep` gives the recorded result to the changed call, `repeat` lets the function go on and make it, and `fail`
//! fails the function. This file refuses answers that do not fit the hold, and turns the others into events. It also
//! refuses an approval that tries to change an input that cannot be changed.

use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::event::{Event, Fact, Resolution, Unmet};
use crate::expr::Template;
use crate::ids::StepIndex;
use crate::plan::{Wait, WaitFor};
use crate::run::state::workflows::Stage;
use crate::run::{Hold, Phase, Rejected, Run, Signal, SignalKind, SignalTo, Turn};
use crate::tool::ToolError;

/// The question that a held function appears to ask.
static DECISION: LazyLock<Wait> = LazyLock::new(|| Wait {
    on: WaitFor::Answer(Template::nothing()),
    schema: Some(one_of(&["keep", "repeat", "fail"])),
    default: None,
    approvers: None,
});
/// The answers for a held function without a recorded result to keep.
static REPEAT_OR_FAIL: LazyLock<Value> = LazyLock::new(|| one_of(&["repeat", "fail"]));
/// The answers for a held function that has raised an error.
static ONLY_FAIL: LazyLock<Value> = LazyLock::new(|| one_of(&["fail"]));

fn one_of(answers: &[&str]) -> Value {
    json!({ "type": "string", "enum": answers })
}

/// Parses an answer. Returns `Some(None)` for `fail`, and `None` for anything but the three known words.
fn read(answer: &Value) -> Option<Option<Resolution>> {
    match answer.as_str()? {
        "keep" => Some(Some(Resolution::Keep)),
        "repeat" => Some(Some(Resolution::Repeat)),
        "fail" => Some(None),
        _ => None,
    }
}

impl Run {
    /// The question against which answers are checked if this step is a function. It is the same for every hold, so
    /// that [`Run::check_answer`] can say why one of the three words does not fit.
    pub(in crate::run) fn wait_of_code(&self, step: StepIndex) -> Option<&Wait> {
        self.is_code(step).then(|| &*DECISION)
    }

    /// The schema of the answers that this step's hold takes, if it is a held function.
    pub(in crate::run) fn answers_to_hold(&self, step: StepIndex) -> Option<&Value> {
        match self.divergence(step)? {
            divergence if divergence.error.is_some() => Some(&ONLY_FAIL),
            divergence if !divergence.may_keep => Some(&REPEAT_OR_FAIL),
            _ => DECISION.schema.as_ref(),
        }
    }

    /// Refuses an answer that a held function or call cannot follow.
    pub(in crate::run) fn check_answer(&self, signal: &Signal) -> Result<(), Rejected> {
        // A held function or call can only be answered by its address.
        let step = match &signal.to {
            SignalTo::Step(address) | SignalTo::Question(address, _) => self.find(address.as_str()),
            SignalTo::Name(_) | SignalTo::Link(_) => None,
        };
        let Some(step) = step else {
            return Ok(());
        };
        let refuse = |problem: &str| {
            Err(Rejected::UnfitAnswer(format!(
                "step {}: {problem}",
                self.name_of(step)
            )))
        };
        if let Some(divergence) = self.divergence(step) {
            return match read(&signal.data.to_value()) {
                // The answer can repeat an effect, so it needs the same right as an approval.
                _ if signal.kind == SignalKind::Data => {
                    Err(Rejected::MayNotApprove(self.name_of(step)))
                }
                None => refuse(
                    "the answer must be \"keep\" (use the recorded result), \"repeat\" (go on, which may repeat an \
                     effect) or \"fail\" (fail the workflow)",
                ),
                // Both `keep` and `repeat` would only let the error fail the workflow.
                Some(Some(_)) if divergence.error.is_some() => refuse(
                    "the workflow raised an error, so there is no call to keep or repeat; fix the code and use \
                     `crane runs try-now`, or answer \"fail\"",
                ),
                Some(Some(Resolution::Keep)) if !divergence.may_keep => refuse(
                    "no recorded result is left to keep; answer \"repeat\" to go on without one, or \"fail\" to \
                         fail the workflow",
                ),
                Some(_) => Ok(()),
            };
        }
        // The step is no held function, but may be a call that waits for its approval. Only some calls of agents may
        // be approved with another input.
        let asks_with_fixed_input =
            !self.is_input_editable(step) && self.hold(step) == Some(Hold::Approval);
        match asks_with_fixed_input && !signal.data.to_value()["input"].is_null() {
            true if self.recorded_call(step).is_none() => refuse(
                "the input of this call cannot be changed; approve it without one, or reject it",
            ),
            true => refuse(
                "the input of a workflow's call cannot be changed; approve it without one, or reject it",
            ),
            false => Ok(()),
        }
    }

    /// The facts that rerun each function that is held for skipping a question, if that question has just ended or no
    /// longer blocks calls. The function then goes on, or is held again with a current reason.
    pub(in crate::run) fn outdated_holds(&self, turn: &Turn) -> Vec<Fact> {
        // A rejected question still blocks calls. It counts only in the turn of the machine in which it ends, or the
        // function would be rerun and held again without end.
        let began = turn.records.first().map(|record| record.seq);
        let is_settled = |step: &StepIndex| {
            let ended = self.call_state(*step).zip(began);
            !self.stands(*step)
                || ended
                    .is_some_and(|(call, began)| call.stage == Stage::Ended && call.ended >= began)
        };
        let is_outdated = |code: &StepIndex| {
            let unmet = self.divergence(*code).and_then(|held| held.unmet.as_ref());
            matches!(unmet, Some(Unmet::Questions(steps)) if steps.iter().any(is_settled))
                && self.phase == Phase::Running
                && !self.part_of(*code).is_stopped
                && !self.is_hold_answered(*code)
        };
        let changed = self.live.functions.changed.iter();
        let codes = changed.filter_map(|workflow| self.code_of(*workflow));
        codes
            .filter(is_outdated)
            .map(|code| self.about(code, Event::StepRetryRequested))
            .collect()
    }

    /// What follows from a person's answer to a held function.
    pub(in crate::run) fn follow_answer(
        &self,
        code: StepIndex,
        answer: &Value,
        by: Option<&str>,
    ) -> Fact {
        if let Some(Some(answer)) = read(answer) {
            return self.about(code, Event::DivergenceResolved { answer });
        }
        let by = by.map(|by| format!(" by {by}")).unwrap_or_default();
        let what = self
            .divergence(code)
            .map(|divergence| divergence.error.as_ref().unwrap_or(&divergence.reason));
        let problem = format!(
            "the replay diverged from the recorded calls, and the workflow was failed{by}: {}",
            what.map_or("", |what| what)
        );
        self.failure(code, ToolError::permanent(problem))
    }
}
