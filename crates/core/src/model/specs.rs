//! The declarations of `llm` and `agent`, for checks of plans, lists of tools and planners.

use serde_json::{Value, json};

use super::{AGENT, LLM};
use crate::limits;
use crate::tool::ToolSpec;

/// The declarations of the tools that runs carry out with models.
pub fn tool_specs() -> [ToolSpec; 2] {
    let mut agent = input();
    agent["properties"]["tools"] = tools();
    agent["properties"]["max_turns"] = json!({
        "description": "Most answers of the model.",
        "type": "integer", "minimum": 1, "maximum": limits::MOST_TURNS, "default": limits::AGENT_TURNS,
    });
    agent["properties"]["continue"] = json!({
        "description": "An ended step whose conversation comes first.",
        "type": ["object", "null"],
        "properties": { "run": { "type": "string" }, "step": { "type": "string" } },
        "required": ["run", "step"],
        "additionalProperties": false,
    });
    let tools = [
        (
            LLM,
            "Gets one answer from a language model: {text}, or the object of a schema.",
            input(),
        ),
        (
            AGENT,
            "Lets a language model call tools until it has an answer: {text}, or the object of a schema.",
            agent,
        ),
    ];
    tools.map(|(name, description, input)| ToolSpec {
        timeout: limits::MODEL_REQUEST_TIME,
        ..ToolSpec::new(name, description, input)
    })
}

fn input() -> Value {
    json!({
        "type": "object",
        "additionalProperties": false,
        "properties": {
            "model": {
                "description": "A configured model, or several in the order of failover; by default models.default.",
                "type": ["string", "array"], "items": { "type": "string" }, "minItems": 1,
            },
            "instructions": { "description": "The system prompt.", "type": ["string", "null"] },
            "prompt": { "description": "The question. Anything but a string is sent as JSON." },
            "messages": {
                "description": "A conversation in place of the prompt, or before it. A string is a message of the user.",
                "type": "array",
                "items": {
                    "type": ["string", "object"],
                    "properties": { "role": { "enum": ["system", "user", "assistant"] }, "content": {} },
                    "required": ["role", "content"],
                    "additionalProperties": false,
                },
            },
            "files": {
                "description": "Images, PDFs and texts that go with the prompt: file values, or binary outputs of http.",
                "type": ["array", "null"], "items": {},
            },
            "temperature": { "description": "How random the answer is.", "type": ["number", "null"], "minimum": 0, "maximum": 2 },
            "reasoning": { "description": "How much the model thinks first.", "enum": ["off", "low", "medium", "high", null] },
            "schema": { "description": "JSON Schema of the answer.", "type": ["object", "null"] },
            "max_output": { "description": "Most tokens of one answer.", "type": "integer", "minimum": 1, "maximum": u32::MAX },
        },
    })
}

fn tools() -> Value {
    json!({
        "description": "What the model may call: names of tools, patterns such as orders.*, or objects.",
        "type": "array",
        "maxItems": limits::AGENT_TOOLS,
        "items": {
            "type": ["string", "object"],
            "additionalProperties": false,
            "properties": {
                "name": { "description": "A tool, or a pattern.", "type": "string" },
                "plan": { "description": "A plan under plans, or a stored one.", "type": "string" },
                "description": { "description": "For the model; by default that of the tool.", "type": "string" },
                "schema": { "description": "JSON Schema of the arguments; by default that of the tool.", "type": "object" },
                "approve": {
                    "description": "Which calls a person must approve: destructive, always, never, or the terms.",
                    "if": { "type": "object" },
                    "then": crate::tool::ApprovalRule::schema(),
                    "else": { "enum": ["destructive", "always", "never"] },
                },
                "approve_timeout": { "description": "How long a call waits for that; by default without end.", "type": "string" },
                "approvers": crate::approvers::Approvers::schema(),
                "input": { "description": "Fixed arguments, which the model neither sees nor sets.", "type": "object" },
                "retry": { "description": "The retry policy of its calls; by default the agent's.", "type": "object" },
                "delivery": { "enum": ["at_least_once", "at_most_once"] },
                "timeout": { "description": "Longest time of one attempt.", "type": "string" },
            },
        },
    })
}
