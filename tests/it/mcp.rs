//! MCP in both directions, against a shell script and against Crane itself. `tests/e2e/mcp` has the tests with public
//! servers and clients.

mod agents;
mod children;
pub(crate) mod server;
mod urls;

use serde_json::{Value, json};

/// A plan that calls one tool.
fn plan(tool: &str) -> Value {
    json!({ "steps": [{ "id": "a", "tool": tool }] })
}

#[track_caller]
fn assert_has(text: &(impl ToString + ?Sized), part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "missing {part:?} in {text}");
}
