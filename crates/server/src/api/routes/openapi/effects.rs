//! The members about doubts and possible effects. The Rust types of their schemas are released, and cannot grow.

use serde_json::{Value, json};

/// Adds them to the schemas of a document.
pub(super) fn add(schemas: &mut Value) {
    for (list, word) in [
        ("/WaitFilter/enum", "outcome"),
        ("/WaitingForFilter/enum", "outcome"),
        ("/BulkRequest/properties/action/enum", "fail"),
    ] {
        if let Some(Value::Array(words)) = schemas.pointer_mut(list) {
            words.push(word.into());
        }
    }
    add_to_views(schemas);
    add_to_actions(schemas);
}

fn add_to_views(schemas: &mut Value) {
    let (runs, steps) = (
        ["Run", "RunSteps", "RunSummary"],
        ["ExecutedStep", "StepOutline"],
    );
    let addresses = || list(&plain("string"));
    let text =
        "The calls with `reconcile` whose outcome is being looked up, or is asked of a person.";
    put(schemas, &runs, "calls_in_doubt", addresses(), text);
    let text = "Whether the run has ended during a doubt, so that its undos wait for `POST /runs/{id}/undo`.";
    put(schemas, &runs, "undos_kept_back", plain("boolean"), text);
    let text = "The at-most-once calls that have failed with an error which does not rule out their effect.";
    put(schemas, &runs[..2], "possible_effects", addresses(), text);
    let text = "Set if the run may have come further than the store has recorded.";
    put(schemas, &runs, "rewound", named("RunRewind"), text);
    let text =
        "What a person should know first: after a rewind, that it may have been answered before.";
    put(
        schemas,
        &["OpenWait", "Waiting"],
        "warning",
        plain("string"),
        text,
    );
    let text = "Set while the call is in doubt.";
    put(schemas, &steps, "in_doubt", named("CallDoubt"), text);
    let text =
        "How its last doubt has ended: reconciled, late, no_effect, failed, assumed or repeated.";
    put(schemas, &steps, "settled", plain("string"), text);
    let text = "What identifies the call to the outside.";
    put(
        schemas,
        &["StepHistory"],
        "reference",
        plain("string"),
        text,
    );
    let text = "The call, if the kind is `outcome`.";
    put(
        schemas,
        &["OpenWait"],
        "outcome",
        named("OutcomeQuestion"),
        text,
    );
}

fn add_to_actions(schemas: &mut Value) {
    let calls = || list(&named("PossibleEffect"));
    let text = "The calls besides `unknown_outcomes` that may have had an effect, and that the fork may make again.";
    put(schemas, &["ForkPreview"], "possible_effects", calls(), text);
    let text =
        "The first of the calls that may have had an effect, and that a retry would make again.";
    put(schemas, &["BulkPreview"], "possible_effects", calls(), text);
    let text = "How many of the runs have such calls.";
    put(
        schemas,
        &["BulkPreview"],
        "runs_with_possible_effects",
        plain("integer"),
        text,
    );
    let text = "Refuse a retry that would repeat an at-most-once call which may have had an effect, and is not named.";
    put(
        schemas,
        &["BulkRequest", "RetryOptions"],
        "refuse_unknown_outcomes",
        plain("boolean"),
        text,
    );
}

fn put(schemas: &mut Value, owners: &[&str], member: &str, mut shape: Value, description: &str) {
    shape["description"] = description.into();
    for owner in owners {
        schemas[*owner]["properties"][member] = shape.clone();
    }
}

fn plain(kind: &str) -> Value {
    json!({ "type": kind })
}

fn list(items: &Value) -> Value {
    json!({ "type": "array", "items": items })
}

fn named(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}
