//! Reads the answers of Gemini's Interactions API. An answer is a list of steps: thoughts, outputs and calls.
//!
//! ```text
//!   interaction.created   (step.start  step.delta*  step.stop)*   interaction.completed   [DONE]
//! ```

use crane_core::model::{ModelFailure, StopReason, TokenUsage};
use serde_json::Value;

use crate::failure;
use crate::parts::{Extra, Part};
use crate::wire::draft::{Draft, count, grow, list, output_within, string, text_of};

/// The member of a streamed call in which its arguments grow. Its first event has `{}` in their place.
const STREAMED_ARGUMENTS: &str = "streamed_arguments";

pub(super) fn read(draft: &mut Draft, event: &Value) -> Result<(), ModelFailure> {
    let (place, delta, step) = (&event["index"], &event["delta"], &event["step"]);
    let interaction = event.get("interaction").unwrap_or(event);
    draft.identify(&interaction["id"], &interaction["model"]);
    // Each of these has the sum so far.
    let sums = [&interaction["usage"], &event["metadata"]["total_usage"]];
    draft.usage = sums.into_iter().find_map(read_usage).or(draft.usage);
    match (string(&event["event_type"]), string(&delta["type"])) {
        ("step.start", _) => {
            draft.text.push_str(&output_text(step));
            draft.put(place, step.clone());
        }
        ("step.delta", "text") => draft.text.push_str(string(&delta["text"])),
        ("step.delta", "arguments_delta") => {
            let piece = string(&delta["arguments"]);
            grow(draft.item(place), STREAMED_ARGUMENTS, piece);
        }
        ("interaction.completed", _) => return end(draft, interaction),
        ("error", _) => return Err(failure::of_event(event)),
        ("", _) if event["status"].is_string() => return end(draft, event),
        _ => {}
    }
    Ok(())
}

fn end(draft: &mut Draft, interaction: &Value) -> Result<(), ModelFailure> {
    let stop = match string(&interaction["status"]) {
        status @ ("failed" | "cancelled" | "queued" | "in_progress") => {
            let unexplained = Value::from(format!("the interaction has the status {status}"));
            let error = interaction["errors"].get(0).unwrap_or(&unexplained);
            return Err(failure::of_event(error));
        }
        "incomplete" | "budget_exceeded" => StopReason::Length,
        _ => StopReason::End,
    };
    // The last event of a stream may repeat its steps.
    if draft.items.is_empty() {
        for step in list(&interaction["steps"]) {
            draft.text.push_str(&output_text(step));
            draft.put(&Value::Null, step.clone());
        }
    }
    draft.stop = Some(stop);
    draft.is_over = true;
    Ok(())
}

fn output_text(step: &Value) -> String {
    match step["type"] == "model_output" {
        true => text_of(&step["content"]),
        false => String::new(),
    }
}

fn read_usage(usage: &Value) -> Option<TokenUsage> {
    let prompt = usage["total_input_tokens"].as_u64()?;
    let input = prompt.saturating_add(count(&usage["total_tool_use_tokens"]));
    let reasoning = count(&usage["total_thought_tokens"]);
    let output = count(&usage["total_output_tokens"]).saturating_add(reasoning);
    Some(TokenUsage {
        input,
        cached: count(&usage["total_cached_tokens"]),
        output: output_within(&usage["total_tokens"], input, output),
        reasoning,
    })
}

pub(super) fn parts(draft: &Draft) -> Vec<Part> {
    let calls = draft.items.values().filter(|step| is_call(step));
    let calls = calls.map(|call| {
        let streamed = call.get(STREAMED_ARGUMENTS).filter(|text| *text != "");
        let arguments = streamed.unwrap_or(&call["arguments"]);
        Part::call(&call["name"], arguments, Extra::new())
    });
    let text = Part::Text(draft.text.clone(), Extra::new());
    std::iter::once(text).chain(calls).collect()
}

/// Whether a step calls one of the caller's tools.
pub(super) fn is_call(step: &Value) -> bool {
    step["type"] == "function_call"
}

/// Whether a client could act on this event of a stream. The first event of a call may have all its arguments, and
/// nothing tells that from a call whose arguments follow.
pub(super) fn is_actionable(event: &Value) -> bool {
    is_call(&event["step"]) || !matches!(string(&event["status"]), "" | "queued" | "in_progress")
}
