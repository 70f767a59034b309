//! Warns when a workflow's function returns and leaves a model's tool call without a result.
//!
//! Many calls rightly get none: they are the structured answer, a hand-off, or the tool at which an agent stops. So a call
//! counts only where it does harm:
//!
//! * the new state of the thread has it without a result, and providers refuse such a conversation;
//! * or the function has made no further call, and returns an empty text.

use serde_json::Value;

use super::Serving;
use super::unrecorded::OF_FRAMEWORKS;
use crate::json::Json;
use crate::model::ToolCall;
use crate::run::state::proxy::plain_name;
use crate::warning::{Warning, WarningKind};
use crate::workflow::WorkflowEnd;

/// The members in which frameworks keep the result of a tool, beside the id of its call.
const RESULTS: [&str; 6] = [
    "content",
    "output",
    "result",
    "response",
    "error",
    "errorText",
];

impl Serving<'_, '_> {
    /// Warns about the tool calls in model answers that no later request continued.
    pub(in crate::run::workflow) fn warn_of_unanswered(&mut self, end: &WorkflowEnd) {
        let (run, mut state, mut warnings) = (&*self.run, None, Vec::new());
        for (step, calls) in &run.live.requests.tool_calls {
            if run.parent_of(*step) != Some(self.workflow) {
                continue;
            }
            let state = state
                .get_or_insert_with(|| end.state.as_ref().map(Json::to_value).unwrap_or_default());
            let last = run
                .record(self.workflow)
                .and_then(|it| it.calls.keys().next_back());
            let is_mute =
                last == Some(step) && end.output.as_ref().is_some_and(|it| it.as_str() == r#""""#);
            for call in calls {
                let is_answer = || {
                    OF_FRAMEWORKS
                        .iter()
                        .any(|it| plain_name(&call.name).starts_with(it))
                };
                let harm = match has_result(state, call, false) {
                    Some(false) => {
                        "the thread's state keeps it so, and providers will refuse that conversation"
                    }
                    None if is_mute && !is_answer() => "the workflow returns an empty answer",
                    Some(true) | None => continue,
                };
                let message = format!(
                    "the model's call of {:.64} has got no result: {harm}; if the framework waits for an approval of \
                     its own, give the step `approve` instead, and otherwise run the tool or drop the call",
                    call.name
                );
                let mut warning = Warning::new(WarningKind::UnansweredCall, &message);
                warning.step = run.address(*step);
                warnings.push(warning);
            }
        }
        if let Some(given) = run.warnings_of(self.code, &warnings, None) {
            self.apply(given);
        }
    }
}

/// Whether a result follows the last mention of a call in a value; `None` if the value has neither.
fn has_result(value: &Value, call: &ToolCall, is_of_tool: bool) -> Option<bool> {
    let Value::Object(members) = value else {
        return value
            .as_array()?
            .iter()
            .rev()
            .find_map(|item| has_result(item, call, is_of_tool));
    };
    let is_of_tool = is_of_tool || value["role"] == "tool";
    let has = |text: &str| !text.is_empty() && members.values().any(|member| member == text);
    if has(&call.id) {
        if is_of_tool || RESULTS.iter().any(|name| members.contains_key(*name)) {
            return Some(true);
        } else if has(&call.name) || value["function"]["name"] == call.name {
            return Some(false);
        }
    }
    members
        .values()
        .filter_map(|member| has_result(member, call, is_of_tool))
        .max()
}
