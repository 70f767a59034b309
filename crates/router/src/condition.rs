//! Reports what is blocking a node's work: waiting calls, stuck tools, or a store that refuses runs. The node's own
//! health checks use this, and other nodes can request it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crane_actors::Runtime;
use crane_actors::runtime::ToolView;
use crane_actors::tools::EndpointView;
use crane_core::breaker;
use crane_core::event::WaitKind;
use serde::{Deserialize, Serialize};

/// How long a tool's calls may wait without any of them starting before the tool counts as stuck.
const STANDSTILL: Duration = Duration::from_secs(30);
/// The most stuck tools or hosts that a health check names.
const SHOWN_TROUBLE: usize = 10;

/// The report of a node on what holds up its work.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeCondition {
    /// The tool, the reason and the number of its waiting calls. Without a reason, they wait for a slot or the rate
    /// limit.
    pub waiting: Vec<(String, Option<WaitKind>, usize)>,
    /// The health checks `tools` and `storage` if they are degraded, each with its detail.
    pub degraded: BTreeMap<String, String>,
}

impl NodeCondition {
    pub(crate) fn of(runtime: &Runtime) -> Self {
        let mut waiting = Vec::new();
        let mut counted = BTreeSet::new();
        for tool in runtime.tools() {
            // Each tool of an MCP server has the counts of the whole server, which is named `NAME.*`.
            let server = tool.spec.name.as_str().split_once('.');
            let server = server.and_then(|(name, _)| runtime.tool(&format!("{name}.*")));
            let tool = server.unwrap_or(tool);
            if !counted.insert(tool.spec.name.to_string()) {
                continue;
            }
            let calls = waiting_calls(&tool).into_iter();
            let calls = calls.filter(|(_, count)| *count > 0);
            waiting.extend(calls.map(|(kind, count)| (tool.spec.name.to_string(), kind, count)));
        }
        for model in runtime.models() {
            if model.gate.waiting > 0 {
                let kind = is_cut_off(&model.gate).then_some(WaitKind::Breaker);
                waiting.push((format!("model {}", model.name), kind, model.gate.waiting));
            }
        }
        let checks = [
            ("storage", storage_trouble(runtime)),
            ("tools", tool_trouble(runtime, true)),
        ];
        let degraded = checks
            .into_iter()
            .filter_map(|(name, trouble)| Some((name.to_owned(), trouble?)))
            .collect();
        Self { waiting, degraded }
    }
}

fn is_cut_off(view: &EndpointView) -> bool {
    view.breaker.state != breaker::State::Closed
}

/// The waiting calls of a tool: those behind a breaker, and the others.
fn waiting_calls(tool: &ToolView) -> [(Option<WaitKind>, usize); 2] {
    let (cut_off, other) = match &tool.declared {
        Some(_) if is_cut_off(&tool.own) => (tool.waiting, None),
        Some((_, staffing)) => (0, (staffing.workers == 0).then_some(WaitKind::NoWorker)),
        None => {
            let hosts = tool.endpoints.iter().map(|(_, view)| view);
            let views = hosts.chain([&tool.own]).filter(|view| is_cut_off(view));
            (views.map(|view| view.waiting).sum::<usize>(), None)
        }
    };
    [
        (Some(WaitKind::Breaker), cut_off),
        (other, tool.waiting.saturating_sub(cut_off)),
    ]
}

/// Why the health check `storage` is degraded, if it is.
pub fn storage_trouble(runtime: &Runtime) -> Option<String> {
    let refusal = runtime.refusing().map(|error| match error {
        crane_store::Error::DiskReserve { .. } => format!("new runs are refused: {error}"),
        // The text may name a host.
        _ => "new runs are refused: the store is not available; see the log".to_owned(),
    });
    refusal.or_else(|| runtime.store_warning().map(str::to_owned))
}

/// Why the health check `tools` is degraded, if it is. Hosts, errors and counts are shown only to trusted callers, who
/// may read them elsewhere as well.
pub fn tool_trouble(runtime: &Runtime, is_trusted: bool) -> Option<String> {
    let mut trouble = Vec::new();
    for tool in runtime.tools() {
        let name = tool.spec.name.as_str();
        let hosts = tool.endpoints.iter().map(|(host, view)| (Some(host), view));
        for (host, view) in hosts.chain([(None, &tool.own)]) {
            trouble.extend(stuck(name, host.filter(|_| is_trusted), view, is_trusted));
        }
    }
    trouble.dedup();
    let more = trouble.len().saturating_sub(SHOWN_TROUBLE);
    trouble.truncate(SHOWN_TROUBLE);
    if more > 0 {
        trouble.push(format!("{more} more"));
    }
    Some(trouble.join("; ")).filter(|trouble| !trouble.is_empty())
}

/// Why calls of a tool do not get through, if they do not.
fn stuck(
    tool: &str,
    host: Option<&Arc<str>>,
    view: &EndpointView,
    is_trusted: bool,
) -> Option<String> {
    let name = host.map_or_else(|| tool.to_owned(), |host| format!("{tool} for {host}"));
    if view.breaker.state == breaker::State::Open {
        let error = view.last_error.as_ref().filter(|_| is_trusted);
        let error = error.map_or_else(String::new, |error| format!(" ({})", error.message));
        return Some(format!("the breaker of {name} is open{error}"));
    }
    (view.standstill >= STANDSTILL).then(|| {
        if !is_trusted {
            return format!("{name} is busy");
        }
        let seconds = view.standstill.as_secs();
        let (running, waiting) = (view.running, view.waiting);
        format!("{name} is busy: {waiting} calls wait for {seconds} s, {running} are running")
    })
}
