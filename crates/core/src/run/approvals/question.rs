//! Records the question with which a call asks for approval, such as `Call refund with {"amount":250}?`, and reads
//! back the decision. The question is built from the approval's *terms*, which say who may approve, what they are
//! shown, and how long the call waits.

use std::sync::Arc;

use serde_json::{Value, json};

use super::arguments::recorded_arguments;
use super::state::Consent;
use crate::event::{AddedEvent, Event, WaitKind};
use crate::ids::{StepIndex, ToolName};
use crate::json::Json;
use crate::limits::{QUESTION_BYTES, SHOWN_INPUT_BYTES};
use crate::plan::parse_duration;
use crate::run::Run;
use crate::run::machine::context::Context;
use crate::run::values::hide;
use crate::tool::{ApprovalTerms, ErrorKind, ToolError, cut_each};

impl Run {
    /// The decision that has let a call start: `approved`, `by`, `comment` and `at`.
    pub fn approval(&self, step: StepIndex) -> Option<Value> {
        let Consent { by, at, data } = self.facts.approvals.consent(step)?;
        // Only a decision with a large edit is stored as a payload, and no task waits for that to be loaded.
        let decision = data
            .reference()
            .map_or_else(|| data.to_value(), |_| Value::Null);
        let comment = decision["comment"].as_str();
        Some(json!({ "approved": true, "by": by, "comment": comment, "at": at }))
    }

    /// The step, tool, workflow or plan that a question names.
    pub(in crate::run) fn approval_target(&self, step: StepIndex) -> &str {
        let recorded = self.recorded_call(step).map(|call| &call.target);
        let added = self.facts.graph.call(step).map(|call| &call.name);
        recorded
            .or(added)
            .or(self.tool(step))
            .map_or("", ToolName::as_str)
    }

    /// Whether the approver may change the call's input. That is allowed only for an agent's tool call that has
    /// neither started nor been approved before, since an earlier approval was for the input as it is.
    pub(in crate::run) fn is_input_editable(&self, step: StepIndex) -> bool {
        self.facts.graph.call(step).is_some()
            && self.step(step).is_some_and(|state| state.input.is_none())
            && !self.facts.approvals.was_released(step)
    }

    /// Makes a call wait if this input still needs an approval, or fails it if the question cannot be asked. Returns
    /// false if the call may start.
    pub(in crate::run) fn hold_for_approval(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        input: &Json,
        caller: Option<ApprovalTerms>,
    ) -> bool {
        let Some(terms) = self.missing_approval(step, input, caller) else {
            return false;
        };
        // A caller whose input has no names gives them in its terms, and the question shows those instead.
        let is_shown_as_sent =
            input.size() <= SHOWN_INPUT_BYTES && terms.arguments == recorded_arguments(input);
        let shown = if is_shown_as_sent {
            hide::json(input).to_value()
        } else {
            cut_each(&terms.arguments).into()
        };
        if let Err(error) = self.ask_approval(cx, step, terms, &shown) {
            cx.note(self.failure(step, error));
        }
        true
    }

    /// Records the approval question of a call. If the terms have no text, the question quotes `shown`, the displayed
    /// form of the input.
    pub(in crate::run) fn ask_approval(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        terms: ApprovalTerms,
        shown: &Value,
    ) -> Result<(), ToolError> {
        let text = question_text(&terms, self.approval_target(step), shown)?;
        let timeout = terms
            .timeout
            .as_deref()
            .and_then(|time| parse_duration(time).ok());
        let mut events = vec![Event::StepWaiting {
            kind: WaitKind::Approval,
            text: Some(text.into()),
            until: timeout.map(|timeout| cx.now.after(timeout)),
        }];
        if let Some(approvers) = terms.approvers.clone() {
            events.push(Event::ApproversNamed(approvers.into()));
        }
        // The terms of a short form, such as `approve: true`, are not recorded.
        if !terms.is_short {
            events.push(AddedEvent::ApprovalAsked(Arc::new(terms)).into());
        }
        // The question is recorded whole or not at all, so check that the run has room for each event before noting
        // any.
        for event in &events {
            self.check_room(event, cx.limits)?;
        }
        for event in events {
            cx.note(self.about(step, event));
        }
        Ok(())
    }
}

/// The whole text of a question: its warning, its sentence and its files.
fn question_text(terms: &ApprovalTerms, target: &str, shown: &Value) -> Result<String, ToolError> {
    let sentence = match &terms.text {
        Some(text) if text.len() > QUESTION_BYTES => {
            let size = text.len();
            let problem =
                format!("approve: the text has {size} bytes; shorten it to {QUESTION_BYTES} bytes");
            return Err(ToolError::new(ErrorKind::Limit, problem));
        }
        Some(text) => text.to_string(),
        None => {
            let shown = shown
                .as_str()
                .map_or_else(|| shown.to_string(), str::to_owned);
            format!("{}{shown}?", opening(target))
        }
    };
    // The warning comes first, since lists cut long questions short.
    let warning = terms.warning.iter().map(ToString::to_string);
    let files = terms.files.iter().map(Value::to_string);
    Ok(Vec::from_iter(warning.chain([sentence]).chain(files)).join(" "))
}

/// The first words of a question whose terms have no text.
pub(in crate::run) fn opening(target: &str) -> String {
    format!("Call {target} with ")
}
