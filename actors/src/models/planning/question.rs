//! What is sent to a model. The instructions depend on the node's tools and models alone, so that providers can cache them.

use crane_core::event::Accepted;
use crane_core::json::kind;
use crane_core::tool::ToolCatalog;
use serde_json::json;

use crate::tools::ToolSet;

/// Names of the run's input that are sent to a model.
const INPUT_NAMES: usize = 100;

const LANGUAGE: &str = r#"You turn the user's goal into a plan that a runtime executes. Answer with one JSON object and nothing else.

Example:
{"final_goal":"Double the sum of 2 and 3","steps":[{"id":"sum","tool":"calculator","input":{"expression":"2 + 3"}},{"id":"double","tool":"calculator","input":{"expression":"${steps.sum.output} * 2"}}]}

Rules:
- Use as few steps as possible, and only the tools below. The "input" of a step must match the schema of its tool.
- Each "id" is unique, begins with a letter, and has only letters, digits and underscores.
- "${...}" in a string holds a Jinja expression over steps.ID.output and input.NAME. A string that is nothing but one expression keeps the type of its value. Write "$${" for a literal "${".
- Steps run in parallel unless one refers to another or has "depends_on":["ID"]. Use that where the order matters.
- The result is the output of the last step, or "output" beside "steps": any JSON with expressions.
- A step may have "when":"steps.ID.output > 0" (otherwise it is skipped), "on_error":"continue", "timeout":"30s", "reasoning":"one sentence".
- "for_each":"${LIST}" repeats a step for each ${item}; its output is the list of the outputs.
- In place of "tool" and "input" a step may have "wait":"10m", or ask a person: "wait":{"approval":"QUESTION"} or "wait":{"ask":"QUESTION"}. Ask for approval before anything that is hard to undo.
- The output of http has "status", "body" and, for JSON, "json". That of llm and agent has "text", or is the object of their "schema".
- Plans have no access to secrets or credentials.
- If the tools cannot reach the goal, answer {"impossible":"REASON"}."#;

/// The system prompt.
pub(super) fn instructions(tools: &ToolSet) -> String {
    let models = tools.models();
    let names: Vec<_> = models.specs.keys().collect();
    let usage = match models.default.is_empty() {
        true => "name one in \"model\"",
        false => "leave \"model\" out unless the goal names one",
    };
    let mut text = format!(
        "{LANGUAGE}\n- Models for llm and agent: {}; {usage}.\n\nTools:",
        json!(names)
    );
    for spec in tools.specs().filter(|spec| spec.workflow.is_none()) {
        let tool = json!({ "name": spec.name, "description": spec.description, "input_schema": spec.input_schema });
        text.push_str(&format!("\n{tool}"));
    }
    text
}

/// The prompt, with the names and types of the run's input. Its values are not sent: they cannot give orders to the
/// model, and one plan serves for all of them.
pub(super) fn goal(run: &Accepted) -> String {
    let input = run.input.to_value();
    let members = input.as_object().into_iter().flatten().take(INPUT_NAMES);
    let mut names: Vec<_> = members
        .map(|(name, value)| format!("input.{name:.64} is {}", kind(value)))
        .collect();
    names.sort_unstable();
    let prompt = run.prompt.as_deref().unwrap_or_default();
    match names.is_empty() {
        true => prompt.to_owned(),
        false => format!("{prompt}\n\nValues for expressions: {}.", names.join(", ")),
    }
}

/// The response to an invalid plan.
pub(super) fn repair(problem: &str) -> String {
    format!(
        "The plan is invalid: {problem}\nAnswer with the whole corrected plan as one JSON object."
    )
}
