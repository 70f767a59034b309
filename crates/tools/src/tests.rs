//! What the tests of all tools share, and what holds for each tool.
#![allow(clippy::unwrap_used)]

mod double;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crane_actors::tool::{CallContext, Followers, Origin, Outcome};
use crane_actors::tools::ToolSet;
use crane_core::tool::{ToolCatalog, ToolError};
use crane_core::{Address, Attempt, Round, RunId, StepIndex, Timestamp};
use futures_util::future::{BoxFuture, FutureExt};
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};

use super::*;
pub(crate) use double::Double;

/// The output of a call, which all tools here return at its end.
pub(crate) trait Output: Tool {
    fn output(
        &self,
        input: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Value, ToolError>> {
        let call = self.call(input, context);
        async move {
            match call.await? {
                Outcome::Done { output, .. } => Ok(output),
                Outcome::Later => panic!("no tool here works outside its node"),
            }
        }
        .boxed()
    }
}

impl<T: Tool> Output for T {}

/// A call on nobody's behalf.
pub(crate) fn dry_run() -> CallContext {
    CallContext {
        origin: None,
        store: Arc::new(Double::default()),
        fence: None,
        now: Timestamp(1_700_000_000_000_000),
        trace: None,
        followers: Followers::default(),
        secrets: Vec::new(),
        tenant: Default::default(),
    }
}

/// A call of an attempt of the step `step` of one run.
pub(crate) fn attempt(attempt: u32) -> CallContext {
    CallContext {
        origin: Some(Origin {
            run: RunId::from_bytes([7; 16]),
            step: Address::new("step"),
            turn: None,
            index: StepIndex(0),
            round: Round(1),
            attempt: Attempt(attempt),
        }),
        ..dry_run()
    }
}

/// Whether the work needs less processor time than `limit`. The best of ten counts, since the first has cold caches.
pub(crate) fn takes_less_than(limit: Duration, mut work: impl FnMut()) -> bool {
    let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    (0..10).any(|_| {
        let before = used();
        work();
        used() - before < limit
    })
}

/// The standard tools as the check of a plan sees them.
pub(crate) fn catalog() -> ToolSet {
    ToolSet::new(standard(ToolsConfig::default())).unwrap()
}

#[test]
fn every_tool_is_declared_once_with_a_valid_schema() {
    let tools = standard(ToolsConfig::default());
    let names: Vec<_> = tools.iter().map(|tool| tool.spec().name).collect();
    assert_eq!(
        names.iter().map(|name| name.as_str()).collect::<Vec<_>>(),
        [
            "agent",
            "calculator",
            "echo",
            "fail",
            "http",
            "llm",
            "sleep",
            "todo_store"
        ]
    );
    assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
    for tool in tools {
        let spec = tool.spec();
        assert!(
            jsonschema::draft202012::meta::is_valid(&spec.input_schema),
            "{}",
            spec.name
        );
        assert!(jsonschema::validator_for(&spec.input_schema).is_ok());
        assert!(!spec.description.is_empty() && spec.concurrency > 0);
        let Some(properties) = spec.input_schema["properties"].as_object() else {
            continue;
        };
        assert_eq!(
            spec.input_schema["additionalProperties"],
            json!(false),
            "{}",
            spec.name
        );
        for (name, property) in properties {
            assert!(
                property["description"].is_string(),
                "{} of {}",
                name,
                spec.name
            );
        }
    }
}

fn miss(tool: &str, input: &Value) -> Vec<String> {
    let misses = catalog().check_input(tool, input);
    misses.into_iter().map(|(_, message)| message).collect()
}

#[test]
fn the_schemas_accept_what_the_tools_accept() {
    for (tool, input) in [
        ("calculator", json!({"expression": "1 + 1"})),
        ("echo", json!({"anything": [1, 2, {"x": null}]})),
        (
            "fail",
            json!({"kind": "panic", "times": 2, "key": "k", "message": "m"}),
        ),
        ("http", json!({"url": "https://example.com"})),
        (
            "http",
            json!({"method": "POST", "url": "https://example.com", "json": null,
            "headers": {"x": 1}, "query": {"a": [1, "b"], "c": null}, "expect_status": [200, 404]}),
        ),
        (
            "http",
            json!({"url": "https://example.com", "expect_status": 404}),
        ),
        ("sleep", json!({"milliseconds": 10})),
        ("todo_store", json!({"action": "add", "text": "x"})),
        ("todo_store", json!({"action": "list"})),
        ("todo_store", json!({"action": "get", "todo_id": "x"})),
        (
            "todo_store",
            json!({"action": "update", "todo_id": "x", "completed": true}),
        ),
    ] {
        assert_eq!(miss(tool, &input), [""; 0], "{tool} {input}");
    }
}

#[test]
fn errors_of_inputs_are_sentences() {
    for (tool, input, wanted) in [
        ("calculator", json!({}), "expression is required"),
        (
            "calculator",
            json!({"expression": ""}),
            "expression cannot be empty",
        ),
        (
            "calculator",
            json!({"expression": "1".repeat(201)}),
            "expression too long: 201 characters, the limit is 200",
        ),
        ("echo", json!([]), "input must be an object, not an array"),
        (
            "http",
            json!({"url": "https://a", "method": "TRACE"}),
            "unknown method \"TRACE\"; use GET, HEAD, POST, PUT, PATCH, DELETE or OPTIONS",
        ),
        (
            "http",
            json!({"url": "https://a", "expect_status": 99}),
            "expect_status must be 100 or more, not 99",
        ),
        (
            "http",
            json!({"url": "https://a", "expect_status": []}),
            "expect_status cannot be empty",
        ),
        (
            "http",
            json!({"url": "https://a", "boddy": ""}),
            "unknown field \"boddy\"; use method, url, headers, query, json, body or expect_status",
        ),
        ("todo_store", json!({}), "action is required"),
        ("todo_store", json!({"action": "add"}), "text is required"),
        (
            "todo_store",
            json!({"action": "delete"}),
            "todo_id is required",
        ),
        (
            "todo_store",
            json!({"action": "get", "todo_id": null}),
            "todo_id is required",
        ),
        (
            "todo_store",
            json!({"action": "x"}),
            "unknown action \"x\"; use add, list, get, complete, update or delete",
        ),
    ] {
        assert_eq!(miss(tool, &input), [wanted], "{tool} {input}");
    }
}

#[tokio::test]
async fn echo_returns_its_input() {
    let input = json!({"value": [1, 2.5, "x"], "more": null});
    let output = echo::Echo.output(input.clone(), dry_run()).await;
    assert_eq!(output, Ok(input));
}
