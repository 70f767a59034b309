//! Warns when a workflow's function returns and leaves a model's tool call without a result.
//!
//! This happens, for example, when a framework stops its agent to wait for an approval of its own, and the function
//! takes that for the end. But many calls rightly get no result: they are the structured answer, a hand-off, or the
//! tool at which an agent stops. So a call counts only where it does harm:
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
            // The thread's state may be large, so it is parsed only if there is a tool call to look for.
            let state = state
                .get_or_insert_with(|| end.state.as_ref().map(Json::to_value).unwrap_or_default());
            let last = run
                .record(self.workflow)
                .and_then(|it| it.calls.keys().next_back());
            let ends_with_empty_text =
                last == Some(step) && end.output.as_ref().is_some_and(|it| it.as_str() == r#""""#);
            for call in calls {
                let is_answer = || {
                    OF_FRAMEWORKS
                        .iter()
                        .any(|it| plain_name(&call.name).starts_with(it))
                };
                let harm = match has_result(state, call, false) {
                    Some(false) => {
                        "the thread's state keeps the call without one, and providers will refuse that conversation"
                    }
                    None if ends_with_empty_text && !is_answer() => {
                        "the workflow returned an empty answer"
                    }
                    Some(true) | None => continue,
                };
                let message = format!(
                    "the model's call of {:.64} got no result: {harm}. Run that tool, or remove the call from the \
                     conversation. If your framework stopped to ask for an approval, give the step Crane's option \
                     `approve` instead",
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

/// Searches a thread's state for a tool call. Returns whether its last mention is a result, or `None` if it is not
/// mentioned. `is_of_tool` says that `value` lies inside a message with the role `tool`.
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
    // Each framework stores its history differently, so go by shape. An object with the call's id is a result if it is
    // in a tool's message or has a typical member. Otherwise it is the call itself if it has the tool's name.
    if has(&call.id) {
        if is_of_tool || RESULTS.iter().any(|name| members.contains_key(*name)) {
            return Some(true);
        } else if has(&call.name) || value["function"]["name"] == call.name {
            return Some(false);
        }
    }
    // Members have no order, so a result in any of them wins: `Some(true)` is the maximum.
    members
        .values()
        .filter_map(|member| has_result(member, call, is_of_tool))
        .max()
}
