//! Tools as text for people.

use std::time::Duration;

use crane_api_types::{Breaker, LastError, Tool};
use crane_core::breaker::Mode;

use crate::output::{self, Table};

/// Several tools, a line each.
pub(super) fn list(tools: &[Tool]) -> String {
    let mut table = Table::new(["TOOL", "BREAKER", "KIND", "TIMEOUT", "DESCRIPTION"]);
    for tool in tools {
        table.row([
            tool.name.clone(),
            breaker(&tool.breaker),
            kind(tool).to_owned(),
            timeout(tool),
            tool.description.clone(),
        ]);
    }
    table.render()
}

/// One tool with all its details. In a cluster, `node` is the node that has counted its calls.
pub(super) fn describe(tool: &Tool, node: Option<&str>) -> String {
    let mut lines = vec![
        format!("tool         {}", tool.name),
        format!("description  {}", tool.description),
        format!("kind         {}", kind(tool)),
        format!("timeout      {}", timeout(tool)),
        format!("concurrency  {}", tool.concurrency),
    ];
    if let Some(rate) = tool.rate_limit {
        lines.push(format!("rate limit   {rate}/s"));
    }
    lines.push(format!("breaker      {}", breaker(&tool.breaker)));
    for transition in tool.breaker.transitions.iter().rev() {
        let (from, to) = (transition.from.as_str(), transition.to.as_str());
        let (at, reason) = (transition.at, &transition.reason);
        lines.push(format!("             {at} {from} -> {to}: {reason}"));
    }
    let scope = node.map_or_else(String::new, |node| {
        format!(" on {node}; each node has its own calls and breakers")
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
        lines.push(format!("host         {}: {state}, {calls}", host.origin));
        if let Some(LastError { at, message, .. }) = &host.last_error {
            lines.push(format!("             {at} {message}"));
        }
    }
    lines.push("input".to_owned());
    let schema = serde_json::to_string_pretty(&tool.input_schema).unwrap_or_default();
    lines.extend(schema.lines().map(|line| format!("  {line}")));
    lines.join("\n")
}

fn calls(running: usize, waiting: usize) -> String {
    format!("{running} running, {waiting} waiting")
}

fn kind(tool: &Tool) -> &'static str {
    // "Stateless" refers to state on this node: a repeated call may still change something elsewhere.
    match (tool.stateful, tool.idempotent) {
        _ if tool.pure => "pure",
        (true, true) => "stateful",
        (true, false) => "stateful, not idempotent",
        (false, true) => "stateless",
        (false, false) => "stateless, not idempotent",
    }
}

fn timeout(tool: &Tool) -> String {
    let timeout = Duration::try_from_secs_f64(tool.timeout_ms / 1_000.0);
    timeout.map(output::duration).unwrap_or_default()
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
