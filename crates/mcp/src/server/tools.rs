//! The tools that the server offers: its own, and one for each stored plan and each workflow.

use std::collections::HashSet;

use crane_core::limits;
use rmcp::model::{Tool, ToolAnnotations};
use serde_json::{Map, Value, json};

use super::api::{self, CraneApi, Reply};

/// The prefix for a plan that has the name of a built-in tool. No plan has a dot in its name.
const PLAN: &str = "plan.";
/// The prefix for a workflow whose name would stand for a built-in tool or a plan.
const WORKFLOW: &str = "workflow.";

/// The arguments that the API refuses from a caller who is bound to a tenant.
const UNBOUND_ONLY: [&str; 3] = ["prompt", "plan", "labels"];

/// A tool that every node offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Builtin {
    Submit,
    Wait,
    Get,
    ListRuns,
    Answer,
    Cancel,
    ListWaits,
    ListTools,
}

const BUILTINS: [(Builtin, &str, &str); 8] = [
    (
        Builtin::Submit,
        "submit_run",
        "Starts a durable run from one of prompt, plan, plan_name and workflow, and waits for its result.",
    ),
    (
        Builtin::Wait,
        "wait_for_run",
        "Waits until a run ends or needs an answer, or the time is over; returns its status and result.",
    ),
    (
        Builtin::Get,
        "get_run",
        "Returns a run with its plan and the input and output of each step.",
    ),
    (Builtin::ListRuns, "list_runs", "Lists runs, newest first."),
    (
        Builtin::Answer,
        "answer_run",
        "Ends a wait of a run: a question (step, answer), an approval (step, approved) or a signal (signal, answer).",
    ),
    (Builtin::Cancel, "cancel_run", "Cancels a run."),
    (
        Builtin::ListWaits,
        "list_waits",
        "Lists the steps that wait for an approval, an answer or a signal.",
    ),
    (
        Builtin::ListTools,
        "list_tools",
        "Lists the tools that steps of a plan can call, with their input schemas.",
    ),
];

impl Builtin {
    pub(super) fn named(name: &str) -> Option<Self> {
        BUILTINS
            .iter()
            .find(|tool| tool.1 == name)
            .map(|tool| tool.0)
    }

    fn properties(self) -> Value {
        let field =
            |kind: &str, description: &str| json!({ "type": kind, "description": description });
        let id = field("string", "The id of the run");
        let wait = json!({
            "type": "number", "description": "How long to wait at most; 0 returns at once",
            "minimum": 0, "maximum": limits::LONGEST_WAIT.as_secs(), "default": limits::MCP_WAIT.as_secs(),
        });
        let label = field("string", "Only runs with this label, as NAME=VALUE");
        let limit = field("integer", "1 to 100; 10 by default");
        let key = field("string", "A repeated call with the same key counts once");
        match self {
            Self::Submit => json!({
                "prompt": field("string", "The goal in words"),
                "plan": field("object", r#"A plan, such as {"steps": [{"id": "a", "tool": "calculator", "input": {"expression": "${input.n} * 2"}}]}; later steps use ${steps.a.output}"#),
                "plan_name": field("string", "The name of a stored plan"),
                "workflow": field("string", "The name of a workflow"),
                "input": field("object", "The input of the run"),
                "labels": field("object", "Names and strings, to find the run later"),
                "idempotency_key": key,
                "wait_seconds": wait,
            }),
            Self::Wait => json!({ "run_id": id, "wait_seconds": wait }),
            Self::Get | Self::Cancel => json!({ "run_id": id }),
            Self::ListRuns => json!({
                "status": field("string", "pending, running, waiting, completed, failed or cancelled"),
                "label": label, "limit": limit,
                "before": field("string", "For the next page: the run_id of the last run"),
            }),
            Self::Answer => json!({
                "run_id": id,
                "step": field("string", "The address of the step; may be left out if only one waits"),
                "answer": { "description": "The answer, or the data of the signal: any JSON that fits the schema of the wait" },
                "approved": field("boolean", "The decision of the user about an approval"),
                "comment": field("string", "A comment on that decision"),
                "input": field("object", "Other arguments for the approved call of an agent"),
                "signal": field("string", "The name of a signal, in place of step"),
            }),
            Self::ListWaits => json!({
                "kind": field("string", "approval, ask, signal or diverged"),
                "label": label, "limit": limit,
                "before": field("string", "For the next page: `next` of the last result"),
            }),
            Self::ListTools => json!({}),
        }
    }

    /// Checks the names and types of arguments; the API checks their values.
    pub(super) fn check(self, arguments: &Value) -> Result<(), String> {
        let known = self.properties();
        for (name, value) in members(arguments) {
            let Some(field) = known.get(name) else {
                let names: Vec<_> = members(&known).map(|(name, _)| name).collect();
                return Err(format!("unknown argument {name:?}; known are {names:?}"));
            };
            if let (Some(wanted), Some(given)) = (field["type"].as_str(), type_of(value))
                && wanted != given
                && !(wanted == "integer" && value.is_u64())
            {
                return Err(format!("{name} must be of type {wanted}, not {given}"));
            }
        }
        match known.get("run_id").is_some() && arguments["run_id"].is_null() {
            true => Err("run_id is required".to_owned()),
            false => Ok(()),
        }
    }
}

/// All tools, always in the same order.
pub(super) async fn list(api: &dyn CraneApi) -> Reply<Vec<Tool>> {
    let (mut tools, starts) = (Vec::new(), api::starts(api).await);
    for (builtin, name, description) in BUILTINS {
        let mut properties = builtin.properties();
        if let (Some(_), Value::Object(properties)) = (&starts, &mut properties) {
            properties.retain(|name, _| !UNBOUND_ONLY.contains(&name.as_str()));
        }
        let required = Vec::from_iter(properties.get("run_id").map(|_| "run_id"));
        let schema = json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false });
        let changes = matches!(builtin, Builtin::Submit | Builtin::Answer | Builtin::Cancel);
        tools.push(tool(
            name.to_owned(),
            description.to_owned(),
            &schema,
            !changes,
        ));
    }
    if let Some(starts) = starts {
        tools.extend(of_starts(api, &starts).await?);
        return Ok(tools);
    }
    for summary in api::entries(api, "/plans").await? {
        let name = summary["name"].as_str().unwrap_or_default();
        tools.extend(
            stored(api, name)
                .await?
                .map(|stored| of_plan(name, &stored["plan"])),
        );
    }
    let taken: HashSet<_> = tools.iter().map(|tool| tool.name.to_string()).collect();
    let declared = api::get(api, "/tools".to_owned()).await?;
    let workflows = declared.as_array().into_iter().flatten();
    let workflows = workflows.filter(|tool| tool["workflow"].is_object());
    tools.extend(workflows.map(|workflow| of_workflow(workflow, &taken)));
    Ok(tools)
}

/// One tool for each name that a caller who is bound to a tenant may start. Outside a node, only the name can be read.
pub(super) async fn of_starts(api: &dyn CraneApi, starts: &[String]) -> Reply<Vec<Tool>> {
    let taken = HashSet::from(BUILTINS.map(|(_, name, _)| name.to_owned()));
    let mut tools = Vec::new();
    for name in starts {
        tools.extend(match stored(api, name).await {
            Ok(Some(stored)) => Some(of_plan(name, &stored["plan"])),
            Ok(None) => workflow(api, name)
                .await?
                .map(|it| of_workflow(&it, &taken)),
            Err(error) if error["error_type"] == "forbidden" => {
                let plan = json!({ "final_goal": format!("Runs {name}.") });
                Some(of_plan(name, &plan))
            }
            Err(error) => return Err(error),
        });
    }
    Ok(tools)
}

/// The request field that starts this tool's plan or workflow (`plan_name` or `workflow`), with its value; `None` for
/// an unknown tool.
pub(super) async fn target_of<'a>(
    api: &dyn CraneApi,
    tool: &'a str,
) -> Reply<Option<(&'static str, &'a str)>> {
    let plan = tool.strip_prefix(PLAN).unwrap_or(tool);
    let name = tool.strip_prefix(WORKFLOW).unwrap_or(tool);
    if let Some(starts) = api::starts(api).await {
        // `plan_name` also finds a workflow, unless a stored plan has its name.
        let mut targets = [("plan_name", plan), ("workflow", name)].into_iter();
        return Ok(targets.find(|(_, name)| starts.iter().any(|start| start == name)));
    }
    if stored(api, plan).await?.is_some() {
        return Ok(Some(("plan_name", plan)));
    }
    Ok(workflow(api, name).await?.map(|_| ("workflow", name)))
}

async fn workflow(api: &dyn CraneApi, name: &str) -> Reply<Option<Value>> {
    let declared = find(api, format!("/tools/{}", api::escape(name))).await?;
    Ok(declared.filter(|tool| tool["workflow"].is_object()))
}

async fn stored(api: &dyn CraneApi, name: &str) -> Reply<Option<Value>> {
    find(api, format!("/plans/{}", api::escape(name))).await
}

async fn find(api: &dyn CraneApi, path: String) -> Reply<Option<Value>> {
    match api::get(api, path).await {
        Err(error)
            if error["error_type"]
                .as_str()
                .is_some_and(|kind| kind.ends_with("not_found")) =>
        {
            Ok(None)
        }
        found => found.map(Some),
    }
}

/// A plan has no schema of its input, so the defaults stand in for one.
fn of_plan(name: &str, plan: &Value) -> Tool {
    let property = |(name, default): (&String, &Value)| {
        let schema = type_of(default).map_or(
            json!({}),
            |kind| json!({ "type": kind, "default": default }),
        );
        (name.clone(), schema)
    };
    let properties: Map<_, _> = members(&plan["input"]).map(property).collect();
    let description = match plan["final_goal"].as_str() {
        Some(goal) => goal.to_owned(),
        None => format!("Runs the stored plan {name}."),
    };
    let prefix = Builtin::named(name).map_or("", |_| PLAN);
    let schema = json!({ "type": "object", "properties": properties });
    tool(format!("{prefix}{name}"), description, &schema, false)
}

fn of_workflow(workflow: &Value, taken: &HashSet<String>) -> Tool {
    let name = workflow["name"].as_str().unwrap_or_default();
    let description = match workflow["description"].as_str() {
        Some("") | None => format!("Runs the workflow {name}."),
        Some(description) => description.to_owned(),
    };
    let is_ambiguous = taken.contains(name) || name.starts_with(PLAN) || name.starts_with(WORKFLOW);
    let prefix = if is_ambiguous { WORKFLOW } else { "" };
    // MCP requires the input schema of every tool to have the type `object`.
    let mut schema = workflow["input_schema"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    schema.insert("type".to_owned(), "object".into());
    tool(
        format!("{prefix}{name}"),
        description,
        &schema.into(),
        false,
    )
}

fn tool(name: String, description: String, schema: &Value, only_reads: bool) -> Tool {
    let mut tool = Tool::new(
        name,
        description,
        schema.as_object().cloned().unwrap_or_default(),
    );
    tool.annotations = Some(ToolAnnotations::new().read_only(only_reads));
    tool
}

/// The members of an object; none of any other value.
pub(super) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The type in JSON Schema; `None` for null, which counts as left out.
fn type_of(value: &Value) -> Option<&'static str> {
    match value {
        Value::Null => None,
        Value::Bool(_) => Some("boolean"),
        Value::Number(_) => Some("number"),
        Value::String(_) => Some("string"),
        Value::Array(_) => Some("array"),
        Value::Object(_) => Some("object"),
    }
}
