//! Checks and applies a person's decisions about a workflow: the approval of a call, and `keep`, `repeat` or `fail` for
//! a function that is *held* because it diverged from its recorded calls.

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
    schema: Some(json!({ "type": "string", "enum": ["keep", "repeat", "fail"] })),
    default: None,
    approvers: None,
});

/// The resolution in an answer; `Some(None)` for `fail`.
fn read(answer: &Value) -> Option<Option<Resolution>> {
    match answer.as_str()? {
        "keep" => Some(Some(Resolution::Keep)),
        "repeat" => Some(Some(Resolution::Repeat)),
        "fail" => Some(None),
        _ => None,
    }
}

impl Run {
    /// The question of a function that is or was held.
    pub(in crate::run) fn wait_of_code(&self, step: StepIndex) -> Option<&Wait> {
        self.is_code(step).then(|| &*DECISION)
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
                // This decision needs the same right as an approval.
                _ if signal.kind == SignalKind::Data => {
                    Err(Rejected::MayNotApprove(self.name_of(step)))
                }
                None => refuse("the answer must be \"keep\", \"repeat\" or \"fail\""),
                // Both `keep` and `repeat` would only let the error fail the workflow.
                Some(Some(_)) if divergence.error.is_some() => refuse(
                    "the function has raised an error, so there is no call to keep or repeat; correct the code and use try-now, or answer \"fail\"",
                ),
                Some(Some(Resolution::Keep)) if !divergence.may_keep => {
                    refuse("no recorded result is left to keep; answer \"repeat\" or \"fail\"")
                }
                Some(_) => Ok(()),
            };
        }
        let is_asking = !self.is_input_editable(step) && self.hold(step) == Some(Hold::Approval);
        match is_asking && !signal.data.to_value()["input"].is_null() {
            true if self.recorded_call(step).is_none() => refuse(
                "the input of this call cannot be changed; approve it without one, or reject it",
            ),
            true => refuse(
                "the input of a workflow's call cannot be changed; approve it without one, or reject it",
            ),
            false => Ok(()),
        }
    }

    /// Reruns each function that is held for a question which ended in this turn or no longer blocks it. The function
    /// then goes on, or is held again with a current reason.
    pub(in crate::run) fn outdated_holds(&self, turn: &Turn) -> Vec<Fact> {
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
            "diverged, and was failed{by}: {}",
            what.map_or("", |what| what)
        );
        self.failure(code, ToolError::permanent(problem))
    }
}
