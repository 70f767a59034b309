//! Gates: permits, breakers, schemas, dry runs.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crane_core::RunStatus;
use crane_core::breaker::{Mode, State};
use crane_core::tool::ErrorKind;
use serde_json::json;

use super::{Node, one, request};

fn fan(tool: &str, width: usize) -> serde_json::Value {
    let steps: Vec<_> = (0..width)
        .map(|i| json!({ "id": format!("f{i}"), "tool": tool, "input": {} }))
        .collect();
    json!({ "steps": steps })
}

fn breaker(node: &Node, tool: &str) -> State {
    let tools = node.runtime.tools();
    let found = tools.into_iter().find(|t| t.spec.name.as_str() == tool);
    found.unwrap().breaker.state
}

#[tokio::test]
async fn no_more_calls_run_at_once_than_the_tool_has_permits() {
    let node = Node::start().await;
    let id = node.submit(fan("block", 10)).await;
    node.world.open.add_permits(10);
    assert_eq!(node.ended(id).await.status(), RunStatus::Completed);
    assert_eq!(node.world.most_inflight.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn a_breaker_opens_denies_probes_and_closes() {
    let node = Node::start().await;
    node.world.failing.store(true, Ordering::SeqCst);
    for _ in 0..3 {
        let tried = node.runtime.try_tool("flaky", json!({})).await.unwrap();
        assert_eq!(tried.result.unwrap_err().kind, ErrorKind::Transient);
    }
    assert_eq!(breaker(&node, "flaky"), State::Open);
    let denied = node.runtime.try_tool("flaky", json!({})).await.unwrap();
    let error = denied.result.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable);
    assert!(error.message.starts_with("tool_unavailable"), "{error}");
    node.world.failing.store(false, Ordering::SeqCst);
    node.world
        .pass(error.retry_after.unwrap() + Duration::from_millis(1));
    for _ in 0..3 {
        let tried = node.runtime.try_tool("flaky", json!({})).await.unwrap();
        assert!(tried.result.is_ok(), "{tried:?}");
    }
    assert_eq!(breaker(&node, "flaky"), State::Closed);
}

#[tokio::test(start_paused = true)]
async fn a_step_behind_an_open_breaker_waits_for_it_and_succeeds() {
    let node = Node::start().await;
    node.world.failing.store(true, Ordering::SeqCst);
    for _ in 0..3 {
        node.runtime.try_tool("flaky", json!({})).await.unwrap();
    }
    node.world.failing.store(false, Ordering::SeqCst);
    let id = node.submit(one("flaky")).await;
    let run = node.ended(id).await;
    assert_eq!(run.status(), RunStatus::Completed, "{:?}", run.error);
    assert_eq!(run.steps[0].attempt.0, 1, "a refusal is no attempt");
}

#[tokio::test]
async fn an_open_breaker_survives_a_restart_and_can_be_reset() {
    let node = Node::start().await;
    node.world.failing.store(true, Ordering::SeqCst);
    for _ in 0..3 {
        node.runtime.try_tool("flaky", json!({})).await.unwrap();
    }
    node.runtime.shutdown(Duration::from_secs(5)).await.unwrap();
    let node = node.crash().await;
    assert_eq!(breaker(&node, "flaky"), State::Open);
    assert_eq!(
        node.runtime.force_breaker("flaky", Mode::Auto),
        Some(State::Closed)
    );
    node.world.failing.store(false, Ordering::SeqCst);
    let tried = node.runtime.try_tool("flaky", json!({})).await.unwrap();
    assert!(tried.result.is_ok());
    assert_eq!(node.runtime.force_breaker("nothing", Mode::Auto), None);
}

#[tokio::test]
async fn a_forced_breaker_denies_until_it_is_given_back() {
    let node = Node::start().await;
    node.runtime.force_breaker("echo", Mode::ForcedOpen);
    let denied = node.runtime.try_tool("echo", json!({})).await.unwrap();
    let error = denied.result.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable);
    assert!(error.message.contains("crane tools reset echo"), "{error}");
    assert!(!error.message.contains("try again in"), "{error}");
    node.runtime.force_breaker("echo", Mode::Auto);
    let tried = node
        .runtime
        .try_tool("echo", json!({ "v": 1 }))
        .await
        .unwrap();
    assert_eq!(tried.result.unwrap(), json!({ "v": 1 }));
}

#[tokio::test]
async fn an_input_that_misses_the_schema_does_not_reach_the_tool() {
    let node = Node::start().await;
    let tried = node.runtime.try_tool("echo", json!([1])).await.unwrap();
    let error = tried.result.unwrap_err();
    assert_eq!(error.kind, ErrorKind::InvalidInput);
    assert!(error.message.contains("object"), "{error}");
    assert!(node.runtime.try_tool("nothing", json!({})).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn tools_come_and_go_while_the_node_runs() {
    let node = Node::start().await;
    let plan = || request(one("web"));
    node.runtime.submit(plan(), false).await.unwrap();
    let slow = json!({ "steps": [{ "id": "a", "tool": "web", "input": { "host": "slow" } }] });
    let mut runs = Vec::new();
    for _ in 0..5 {
        runs.push(node.submit(slow.clone()).await);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(node.runtime.remove_tool("web"));
    assert!(!node.runtime.remove_tool("web"));
    // The same text as before, which had passed.
    let refused = node.runtime.submit(plan(), false).await.unwrap_err();
    assert!(
        refused.to_string().contains("unknown tool \"web\""),
        "{refused}"
    );
    // The one that waited for a place tries again, and the tool has gone.
    let run = node.ended(runs.pop().unwrap()).await;
    assert_eq!(
        run.error.as_deref(),
        Some("a: this node has no tool named web")
    );
    node.runtime
        .put_tool(super::world::web(&node.world))
        .unwrap();
    let submitted = node.runtime.submit(plan(), false).await.unwrap();
    let run = node.ended(submitted.run.id).await;
    assert_eq!(run.status(), RunStatus::Completed);
}

#[tokio::test]
async fn steps_that_wait_for_a_tool_call_the_one_that_replaces_it() {
    let node = Node::start().await;
    let slow = json!({ "steps": [{ "id": "a", "tool": "web", "input": { "host": "slow" } }] });
    for _ in 0..5 {
        node.submit(slow.clone()).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let web = || {
        let mut tools = node.runtime.tools().into_iter();
        tools.find(|tool| tool.spec.name.as_str() == "web").unwrap()
    };
    while (web().running, web().waiting) != (4, 1) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    node.runtime
        .put_tool(super::world::web(&node.world))
        .unwrap();
    while web().running == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!((web().running, web().waiting), (1, 0));
}

#[tokio::test]
async fn a_dry_run_that_panics_is_an_answer() {
    let node = Node::start().await;
    let tried = node.runtime.try_tool("panic", json!({})).await.unwrap();
    assert_eq!(tried.result.unwrap_err().kind, ErrorKind::Panic);
}

#[tokio::test(start_paused = true)]
async fn a_step_that_takes_too_long_is_stopped() {
    let node = Node::start().await;
    let plan = json!({ "steps": [
        { "id": "a", "tool": "block", "input": {}, "timeout": "5s", "retry": { "max_attempts": 1 } },
    ] });
    let id = node.submit(plan).await;
    let run = node.ended(id).await;
    assert_eq!(run.steps[0].error.clone().unwrap().kind, ErrorKind::Timeout);
    assert_eq!(node.world.inflight.load(Ordering::SeqCst), 0);
}
