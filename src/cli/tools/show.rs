//! Tools as text for people.

use std::time::Duration;

use crane_api_types::{Breaker, LastError, Tool, WorkflowSettings};
use crane_core::breaker::{Mode, State};
use serde_json::Value;

use crate::output::{self, Table};

/// Longest line about a field of an input, in characters.
const FIELD_CHARS: usize = 100;

/// Several tools, a line each.
pub(super) fn list(tools: &[Tool]) -> String {
    let mut table = Table::new([
        "TOOL",
        "BREAKER",
        "PAUSED UNTIL",
        "KIND",
        "TIMEOUT",
        "DESCRIPTION",
    ]);
    for tool in tools {
        table.row([
            tool.name.clone(),
            breaker_of_hosts(tool),
            tool.paused_until.map(output::seconds).unwrap_or_default(),
            kind(tool).to_owned(),
            timeout(tool),
            tool.description.clone(),
        ]);
    }
    table.remove_if_empty("PAUSED UNTIL");
    table.render()
}

/// One tool with all its details. `outage` is a workflow's setting for how long its runs wait for a model provider that
/// is down. In a cluster, `node` is the node that has counted the tool's calls.
pub(super) fn describe(tool: &Tool, outage: Option<&str>, node: Option<&str>) -> String {
    let each = match tool.name.as_str() {
        "http" => " for each host",
        _ => "",
    };
    let mut lines = vec![
        format!("tool         {}", tool.name),
        format!("description  {}", tool.description),
        format!("kind         {}", kind(tool)),
        format!("timeout      {}", timeout(tool)),
    ];
    lines.extend(outage.map(|time| format!("outage       {time}")));
    match &tool.workflow {
        Some(workflow) => lines.extend(settings(tool, workflow)),
        None => lines.push(format!("concurrency  {}{each}", tool.concurrency)),
    }
    if let Some(rate) = tool.rate_limit {
        lines.push(format!("rate limit   {rate}/s{each}"));
    }
    lines.push(format!("breaker      {}", breaker_of_hosts(tool)));
    for transition in tool.breaker.transitions.iter().rev() {
        let (from, to) = (transition.from.as_str(), transition.to.as_str());
        let (at, reason) = (transition.at, &transition.reason);
        lines.push(format!("             {at} {from} -> {to}: {reason}"));
    }
    if let Some(until) = tool.paused_until.map(output::seconds) {
        lines.push(format!("paused       until {until}, after a 429"));
    }
    let scope = node.map_or_else(String::new, |node| {
        format!(" on {node}; each node has its own calls and breakers, and `crane cluster status` has the total")
    });
    lines.push(format!(
        "calls        {}{scope}",
        calls(tool.running, tool.waiting)
    ));
    if let Some((workers, slots)) = tool.workers.zip(tool.slots) {
        lines.push(format!("workers      {workers}"));
        lines.push(format!("slots        {slots} free"));
    }
    if let Some(LastError { at, message, .. }) = &tool.last_error {
        lines.push(format!("last error   {at} {message}"));
    }
    for host in &tool.origins {
        let (state, calls) = (breaker(&host.breaker), calls(host.running, host.waiting));
        let origin = &host.origin;
        let pause = host.paused_until.map(output::seconds);
        let pause = pause.map_or_else(String::new, |until| format!(", paused until {until}"));
        lines.push(format!(
            "host         {origin}: breaker {state}{pause}, {calls}"
        ));
        if let Some(LastError { at, message, .. }) = &host.last_error {
            lines.push(format!("             {at} {message}"));
        }
    }
    for (position, line) in fields(&tool.input_schema).into_iter().enumerate() {
        let title = if position == 0 { "input" } else { "" };
        lines.push(output::fitted(&format!("{title:13}{line}")));
    }
    lines.join("\n")
}

/// A line for each setting that a workflow has, but for its timeout.
fn settings(tool: &Tool, workflow: &WorkflowSettings) -> impl Iterator<Item = String> {
    let strict = workflow.strict.filter(|strict| *strict).map(Value::from);
    let quiet = Some(&tool.quiet).filter(|kinds| !kinds.is_empty());
    let all = [
        ("schedule", workflow.schedule.clone()),
        ("hook", workflow.hook.clone()),
        ("concurrency", workflow.concurrency.clone()),
        ("thread", tool.thread.clone()),
        ("budget", workflow.budget.clone()),
        ("strict", strict),
        ("quiet", quiet.map(|kinds| kinds.as_slice().into())),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some(format!("{name:13}{}", value?)))
}

/// A line for each field of an input, the required ones first, and a last line on where the rest is.
fn fields(schema: &Value) -> Vec<String> {
    let required = schema["required"].as_array().map_or(&[][..], Vec::as_slice);
    let is_required = |name: &str| required.iter().any(|one| one.as_str() == Some(name));
    let mut fields = Vec::from_iter(schema["properties"].as_object().into_iter().flatten());
    fields.sort_by_key(|(name, _)| !is_required(name));
    let describe = |(name, field): (&String, &Value)| {
        let types = match &field["type"] {
            Value::Array(types) => types.as_slice(),
            one => std::slice::from_ref(one),
        };
        let types: Vec<&str> = types.iter().filter_map(Value::as_str).collect();
        let mut notes = Vec::from_iter((!types.is_empty()).then(|| types.join(" or ")));
        notes.extend(is_required(name).then(|| "required".to_owned()));
        let mut line = name.clone();
        if !notes.is_empty() {
            line.push_str(&format!(" ({})", notes.join(", ")));
        }
        if let Some(description) = field["description"].as_str() {
            line.push_str(&format!(": {description}"));
        }
        output::one_line(&line, FIELD_CHARS)
    };
    let last = "`-o json` prints the whole schema".to_owned();
    fields.into_iter().map(describe).chain([last]).collect()
}

fn calls(running: usize, waiting: usize) -> String {
    format!("{running} running, {waiting} waiting")
}

fn kind(tool: &Tool) -> &'static str {
    // "Stateless" refers to state on this node: a repeated call may still change something elsewhere.
    match (tool.stateful, tool.idempotent) {
        _ if tool.workflow.is_some() => "workflow",
        _ if tool.pure => "pure",
        (true, true) => "stateful",
        (true, false) => "stateful, not idempotent",
        (false, true) => "stateless",
        (false, false) => "stateless, not idempotent",
    }
}

fn timeout(tool: &Tool) -> String {
    if let Some(workflow) = &tool.workflow {
        return workflow.timeout.as_deref().unwrap_or("none").to_owned();
    }
    let timeout = Duration::try_from_secs_f64(tool.timeout_ms / 1_000.0);
    timeout.map(output::duration).unwrap_or_default()
}

/// The state of a tool's breaker, which is that of its worst host, and how many hosts are in that state.
fn breaker_of_hosts(tool: &Tool) -> String {
    let (state, text) = (tool.breaker.state, breaker(&tool.breaker));
    let hosts = tool.origins.iter();
    let count = hosts.filter(|host| host.breaker.state == state).count();
    if count == 0 || state == State::Closed || tool.breaker.mode != Mode::Auto {
        return text;
    }
    let all = output::counted(tool.origins.len(), "host");
    format!("{text} for {count} of {all}")
}

/// The state of a breaker, and whether an operator has forced it.
pub(super) fn breaker(breaker: &Breaker) -> String {
    let forced = if breaker.mode == Mode::Auto {
        ""
    } else {
        " (forced)"
    };
    format!("{}{forced}", breaker.state.as_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_the_fields_of_an_input_with_the_required_first() {
        let properties = json!({
            "body": {},
            "limit": {"type": ["integer", "null"]},
            "url": {"type": "string", "description": "The address"},
        });
        let schema = json!({"properties": properties, "required": ["url"]});
        let lines = [
            "url (string, required): The address",
            "body",
            "limit (integer or null)",
        ];
        assert_eq!(fields(&schema)[..3], lines);
        assert_eq!(fields(&json!(true)), ["`-o json` prints the whole schema"]);
    }
}
