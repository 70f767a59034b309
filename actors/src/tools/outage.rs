//! Makes a step wait when the server behind a group of tools, such as an MCP server, is unavailable. As with an open
//! circuit breaker, the step uses up no attempts, and waits for as long as its `start_within` allows.

use std::time::Duration;

use crane_core::run::{Outcome, StartStep};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Timestamp, limits};

use super::entry::ToolEntry;
use super::registry::ToolSet;

/// The outcome of an attempt whose tool the node did not have when it started.
pub(crate) fn missing(tools: &ToolSet, start: &StartStep, now: Timestamp) -> Outcome {
    let name = &start.tool;
    if !tools.expects(name.as_str()) {
        return Outcome::Failed(ToolError::permanent(format!(
            "this node has no tool named {name}"
        )));
    }
    let reason = format!("the server of {name} is not connected yet; the log shows why");
    put_off(ToolError::unavailable(reason), start, now)
}

/// The outcome of an attempt whose tool has returned an error.
pub(crate) fn failed(
    tool: &ToolEntry,
    error: ToolError,
    start: &StartStep,
    now: Timestamp,
) -> Outcome {
    match tool.group.is_some() && error.kind == ErrorKind::Unavailable {
        true => put_off(error, start, now),
        false => Outcome::Failed(error),
    }
}

fn put_off(error: ToolError, start: &StartStep, now: Timestamp) -> Outcome {
    let waited = start
        .refused_since
        .map_or(Duration::ZERO, |at| now.since(at));
    if waited >= start.start_within.unwrap_or(limits::BREAKER_WAIT) {
        return Outcome::Failed(error);
    }
    let pause = (waited / 2).clamp(2 * limits::RESTART_PAUSE, 2 * limits::RESTART_PAUSE_MAX);
    Outcome::Refused(ToolError {
        retry_after: Some(pause),
        ..error
    })
}
