//! The members about a run's workflow and its own calls. The Rust types of runs are released, and cannot grow.

use serde_json::{Value, json};

/// Moves them from the schema `RunOverview` to those of runs.
pub(super) fn add(schemas: &mut Value) {
    let overview = schemas
        .as_object_mut()
        .and_then(|all| all.shift_remove("RunOverview"));
    let overview = overview.unwrap_or_default();
    for (member, shape) in overview["properties"].as_object().into_iter().flatten() {
        for owner in ["Run", "RunSteps", "RunSummary"] {
            schemas[owner]["properties"][member] = shape.clone();
        }
    }
    schemas["StepOutline"]["properties"]["own"] = json!({
        "description": "Whether the run's `calls` count this step.",
        "type": "boolean",
    });
    if let Some(Value::Array(words)) = schemas.pointer_mut("/StatusFilter/enum") {
        words.push("held".into());
    }
}
