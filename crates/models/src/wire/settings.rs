//! Writes a request's temperature and reasoning level in each provider's format.

use crane_core::model::{ModelRequest, Reasoning};
use serde_json::{Value, json};

use super::draft::{list, string};
use crate::provider::Wire;

/// The smallest budget for thinking that Anthropic takes, in tokens.
const LEAST_THINKING: u64 = 1_024;

/// Adds the settings that the request has to its body.
pub(crate) fn add(wire: Wire, request: &ModelRequest, body: &mut Value) {
    if let Some(level) = request.reasoning {
        // The budget is a part of the output, and some of that must be left for the answer.
        let budget = level.tokens().min(request.max_output / 4 * 3);
        match wire {
            Wire::OpenAi => body["reasoning_effort"] = effort(level).into(),
            Wire::OpenAiResponses => body["reasoning"] = json!({"effort": effort(level)}),
            Wire::Anthropic if budget < LEAST_THINKING => {
                body["thinking"] = json!({"type": "disabled"});
            }
            Wire::Anthropic => {
                body["thinking"] = json!({"type": "enabled", "budget_tokens": budget});
            }
            Wire::Gemini => {
                body["generationConfig"]["thinkingConfig"] = json!({"thinkingBudget": budget});
            }
        }
    }
    let Some(temperature) = request.temperature else {
        return;
    };
    match wire {
        Wire::OpenAi | Wire::OpenAiResponses => body["temperature"] = temperature.into(),
        // Anthropic refuses a temperature together with thinking, and its scale ends at 1.
        Wire::Anthropic if body["thinking"]["type"] == "enabled" => {}
        Wire::Anthropic => body["temperature"] = temperature.min(1.0).into(),
        Wire::Gemini => body["generationConfig"]["temperature"] = temperature.into(),
    }
}

/// Takes Anthropic's budget for thinking out of a body whose present turn has begun without thinking, since the
/// answers from one question to the next must all have the same mode.
pub(crate) fn think_from_next_turn(body: &mut Value) {
    let is_result = |block: &Value| block["type"] == "tool_result";
    let continues = |message: &&Value| {
        message["role"] != "user" || list(&message["content"]).iter().any(is_result)
    };
    let turn = list(&body["messages"]).iter().rev().take_while(continues);
    let first = turn.filter(|message| message["role"] == "assistant").last();
    let lacks_thinking =
        first.is_some_and(|first| !string(&first["content"][0]["type"]).ends_with("thinking"));
    if lacks_thinking
        && body["thinking"]["type"] == "enabled"
        && let Some(members) = body.as_object_mut()
    {
        members.shift_remove("thinking");
    }
}

fn effort(level: Reasoning) -> &'static str {
    match level {
        Reasoning::Off => "none",
        other => other.as_str(),
    }
}
