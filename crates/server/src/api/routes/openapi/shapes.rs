//! The OpenAPI schemas (*shapes*) that are written by hand, because no derive can express them.

use crane_api_types::RunSelection;
use crane_core::run::OpenWaits;
use crane_core::{Limits, StepStatus, limits, plan};
use serde_json::{Value, json};

use crate::api::routes::bodies;
use crate::api::routes::bodies::requests::NamedPerson;

/// Replaces the placeholders among the schemas of a document.
pub(super) fn replace(schemas: &mut Value, limits: &Limits, prompt_chars: usize) {
    add_plan(schemas, limits);
    add_approvals(schemas);
    add_new_run(schemas, prompt_chars);
    schemas["StatusFilter"] = one_of_or_empty(RunSelection::status_words());
    schemas["WaitFilter"] = one_of_or_empty(OpenWaits::KINDS.map(OpenWaits::name));
    schemas["WaitingForFilter"] = one_of_or_empty(RunSelection::wait_words());
    schemas["StepStatusFilter"] = one_of_or_empty(StepStatus::ALL.map(StepStatus::as_str));
    schemas["ListedRun"] = json!({
        "description": "A RunSummary with `view=summary`, else a Run.",
        "oneOf": [
            { "$ref": "#/components/schemas/Run" },
            { "$ref": "#/components/schemas/RunSummary" },
        ],
    });
    schemas["ViewedRun"] = json!({
        "description": "A Run; with `view=steps` a RunSteps, with `view=summary` a RunSummary.",
        "oneOf": [
            { "$ref": "#/components/schemas/Run" },
            { "$ref": "#/components/schemas/RunSteps" },
            { "$ref": "#/components/schemas/RunSummary" },
        ],
    });
    schemas["RetryOptions"]["additionalProperties"] = json!(false);
    schemas["ApiError"]["properties"]["details"] = json!({
        "description": "More for programs, depending on the type; `errors` lists all findings of a validation_error.",
        "type": "object",
        "properties": {
            "errors": {
                "type": "array",
                "items": {
                    "type": "object",
                    "required": ["path", "message"],
                    "properties": { "path": { "type": "string" }, "message": { "type": "string" } },
                },
            },
        },
    });
}

/// The rule by which calls are approved, and what an approver sees of a call. Both are types of `crane_core`, which
/// derives no schemas.
fn add_approvals(schemas: &mut Value) {
    let approve = &mut schemas["ToolDeclaration"]["properties"]["approve"];
    let mut rule = crane_core::tool::ApprovalRule::schema();
    rule["type"] = json!(["object", "boolean", "null"]);
    rule["description"] = approve["description"].take();
    *approve = rule;
    schemas["CallToApprove"] = json!({
        "description": "A call that waits for its approval.",
        "type": "object",
        "required": ["target", "arguments", "files", "editable"],
        "properties": {
            "target": { "description": "The step, tool, workflow or plan that is called.", "type": "string" },
            "text": { "description": "The question, if its author has written one.", "type": "string" },
            "warning": { "description": "What to know about an earlier call.", "type": "string" },
            "arguments": { "description": "The arguments by name, without credentials.", "type": "object" },
            "cut": {
                "description": "The names of the arguments that are cut short. `GET /runs/{id}/approvals` has them whole.",
                "type": "array",
                "items": { "type": "string" },
            },
            "files": { "description": "The files of the question and of the arguments.", "type": "array", "items": { "type": "object" } },
            "editable": { "description": "Whether the approval may have another `input`.", "type": "boolean" },
        },
    });
}

/// Takes `null` out of the types of a schema.
pub(super) fn not_null(schema: &mut Value) {
    if let Some(Value::Array(types)) = schema.get_mut("type") {
        types.retain(|name| name != "null");
        if let [only] = types.as_slice() {
            schema["type"] = only.clone();
        }
    }
}

/// Marks objects without known members as open, since some client generators leave out an object that lists no members.
pub(super) fn open_objects(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            let is_object = match members.get("type") {
                Some(Value::String(name)) => name == "object",
                Some(Value::Array(names)) => names.iter().any(|name| name == "object"),
                _ => false,
            };
            if is_object && !members.contains_key("properties") {
                members
                    .entry("additionalProperties")
                    .or_insert(Value::Bool(true));
            }
            members.values_mut().for_each(open_objects);
        }
        Value::Array(items) => items.iter_mut().for_each(open_objects),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// A run message: a goal, a plan, a stored plan or a workflow, only one of them; `null` counts as absent.
/// Each of the four has a name, which is what generated clients call it.
fn add_new_run(schemas: &mut Value, prompt_chars: usize) {
    let prompt = json!({
        "description": "The goal in words; the planner makes the plan.",
        "type": "string",
        "minLength": 1,
        "maxLength": prompt_chars,
        "pattern": "\\S",
        "examples": ["calculate (10 + 5) * 2"],
    });
    let plan = json!({ "$ref": "#/components/schemas/PlanDocument" });
    let plan_name = json!({
        "description": "The name of a stored plan.",
        "type": "string",
        "pattern": "^[A-Za-z_][A-Za-z0-9_-]{0,63}$",
        "examples": ["refund"],
    });
    schemas["RunOrPlan"] = json!({
        "description": "A run; with `view=summary` its summary, with `plan=only` the plan that it would have, with `plan=graph` its graph.",
        "oneOf": [
            { "$ref": "#/components/schemas/Run" },
            { "$ref": "#/components/schemas/RunSummary" },
            { "$ref": "#/components/schemas/RunPlan" },
            { "$ref": "#/components/schemas/RunGraph" },
        ],
    });
    schemas["PromptRun"] = message("A run of a goal in words.", "prompt", prompt);
    schemas["PlanRun"] = message("A run of a plan.", "plan", plan);
    schemas["StoredPlanRun"] = message("A run of a stored plan.", "plan_name", plan_name);
    schemas["WorkflowRun"] = workflow_run();
    for name in ["PromptRun", "PlanRun", "StoredPlanRun", "WorkflowRun"] {
        bodies::extend_schema::<NamedPerson>(&mut schemas[name]);
    }
    schemas["NewRun"] = json!({
        "description": "A request to run something: exactly one of prompt, plan, plan_name and workflow.",
        "oneOf": [
            { "$ref": "#/components/schemas/PromptRun" },
            { "$ref": "#/components/schemas/PlanRun" },
            { "$ref": "#/components/schemas/StoredPlanRun" },
            { "$ref": "#/components/schemas/WorkflowRun" },
        ],
    });
}

/// The run message in which the field `given` has this schema.
fn message(description: &str, given: &str, schema: Value) -> Value {
    let mut shape = json!({
        "description": description,
        "type": "object",
        "additionalProperties": false,
        "required": [given],
        "properties": {
            "input": {
                "description": "Values for the run's input; they replace the plan's own.",
                "type": ["object", "null"],
            },
            "labels": labels(),
            "delay": {
                "description": "The run starts this much later, at most 365d.",
                "type": ["string", "null"],
                "examples": ["3d"],
            },
            "at": {
                "description": "The run starts at this time, or at once if that is over. It excludes `delay`.",
                "type": ["string", "null"],
                "format": "date-time",
            },
            "priority": {
                "description": "The turns of the run while others of its tenant wait too; by default as in its plan.",
                "enum": ["high", "normal", "low", null],
            },
            "worker_group": {
                "description": "Only workers of this group get the tasks of the run.",
                "type": ["string", "null"],
                "minLength": 1,
                "maxLength": limits::WORKER_NAME_BYTES,
            },
        },
    });
    for field in ["prompt", "plan", "plan_name"] {
        // Not `"type": "null"`, which generators refuse.
        shape["properties"][field] = json!({ "enum": [null] });
    }
    shape["properties"][given] = schema;
    shape
}

fn workflow_run() -> Value {
    let name = json!({
        "description": "The name of a declared workflow.",
        "type": "string",
        "pattern": "^[A-Za-z_][A-Za-z0-9_.-]{0,63}$",
        "examples": ["order"],
    });
    let mut shape = message("A run of a workflow.", "workflow", name);
    let properties = &mut shape["properties"];
    properties["input"]["description"] = json!("The parameters of the function, by name.");
    properties["budget"] = json!({ "$ref": "#/components/schemas/BudgetLimits" });
    properties["timeout"] = json!({
        "description": "The longest time of the workflow, in place of the declared one.",
        "type": ["string", "null"],
        "examples": ["3d"],
    });
    shape
}

fn labels() -> Value {
    json!({
        "description": "Labels to find the run by.",
        "type": ["object", "null"],
        "maxProperties": limits::LABELS,
        "propertyNames": {
            "minLength": 1,
            "maxLength": limits::LABEL_BYTES,
            "pattern": "^[^=]+$",
        },
        "additionalProperties": { "type": "string", "maxLength": limits::LABEL_BYTES },
    })
}

fn one_of_or_empty(names: impl IntoIterator<Item = &'static str>) -> Value {
    let mut words = vec![""];
    words.extend(names);
    json!({ "type": "string", "enum": words })
}

/// The published schema of a plan, its definitions as schemas of the document.
fn add_plan(schemas: &mut Value, limits: &Limits) {
    let mut plan = plan::schema(limits);
    embed(&mut plan);
    let Value::Object(fields) = &mut plan else {
        return;
    };
    fields.shift_remove("$id");
    fields.shift_remove("$schema");
    // Generated clients call it PlanDocument.
    fields.shift_remove("title");
    if let Some(Value::Object(definitions)) = fields.shift_remove("$defs") {
        for (name, definition) in definitions {
            schemas[place(&name)] = definition;
        }
    }
    schemas["PlanDocument"] = plan;
}

/// Where a definition of the plan's schema is in the document.
fn place(definition: &str) -> String {
    let mut letters = definition.chars();
    let first = letters.next().map(|letter| letter.to_ascii_uppercase());
    format!(
        "Plan{}{}",
        first.map(String::from).unwrap_or_default(),
        letters.as_str()
    )
}

/// Points references into the document, and leaves out defaults: generated clients would require or
/// send them.
fn embed(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            members.shift_remove("default");
            for (name, member) in members {
                let definition = member
                    .as_str()
                    .and_then(|text| text.strip_prefix("#/$defs/"));
                match definition {
                    Some(definition) if name == "$ref" => {
                        *member = json!(format!("#/components/schemas/{}", place(definition)));
                    }
                    _ => embed(member),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(embed),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
