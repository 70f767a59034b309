//! The trace of a run that each of three nodes works on.

use super::*;
use crate::program::Server;
use crate::traces::receiver::Receiver;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CALLER: &str = "b7ad6b7169203331";

/// Takes out the node that has sent a span.
fn take_sender(nodes: &mut Vec<Node>, span: &Value) -> Node {
    let sender = nodes
        .iter()
        .position(|node| span["service.instance.id"] == node.name);
    nodes.remove(sender.unwrap())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_trace_is_whole_after_takeover_handover_and_retry() {
    let (receiver, service) = (Receiver::start(), Server::start());
    let mut nodes = shared::three_with(&receiver.toml);
    let body = json!({"plan": {"steps": [{"id": "all", "steps": [
        {"id": "go", "wait": {"approval": "Go?"}},
        {"id": "call", "tool": "http", "input": {"url": service.url}, "depends_on": ["go"]},
        {"id": "done", "wait": {"ask": "Done?"}, "depends_on": ["call"]},
    ]}]}});
    let header = format!("traceparent: 00-{TRACE}-{CALLER}-01\r\n");
    let submit = || nodes[0].serving.post_with("/runs", &header, &body).json();
    let forwarded = std::iter::repeat_with(submit)
        .find(|run| run["node"] != nodes[0].name)
        .unwrap();
    let id = forwarded["run_id"].as_str().unwrap();
    let post = |node: &Node, path: &str| {
        let answer = node.serving.post(&format!("/runs/{id}{path}"), &json!({}));
        assert!(answer.status < 300, "{path}: {}", answer.text());
    };

    post(&nodes[0], "/steps/all.go/approve");
    let unanswered = service.request();
    take_sender(&mut nodes, &receiver.span(id, "wait approval"))
        .serving
        .kill();

    service.request().answer("404 Not Found", "{}");
    let root = receiver.span(id, "run");
    let second = take_sender(&mut nodes, &root);
    second.serving.terminate();
    assert!(second.serving.end().success());

    eventually("the last node owns all shards", || {
        nodes[0]
            .serving
            .ask("GET", "/metrics", "", b"")
            .text()
            .contains("crane_shards_owned 512")
    });
    post(&nodes[0], "/retry");
    service.request().answer_json(&json!({}));
    let path = format!("/runs/{id}");
    eventually("the question", || {
        nodes[0].serving.get(&path).json()["waiting_for"]["kind"] == "ask"
    });
    nodes[0].serving.delete(&path);

    let wanted = [
        "run: step_failed",
        "  step all: permanent",
        "    wait approval",
        "    execute_tool http: lost",
        "    execute_tool http: permanent",
        "  run",
        "    step all",
        "      execute_tool http",
        "      wait ask",
    ];
    assert_eq!(receiver.tree(id, 2, CALLER), wanted);
    assert_eq!(root["trace"], TRACE);
    let last = receiver.span(id, "wait ask");
    assert_eq!(
        [&last["service.instance.id"], &last["crane.outcome"]],
        [nodes[0].name, "cancelled"]
    );
    let lost = receiver.span(id, "execute_tool http");
    assert_eq!(
        lost["traceparent"].as_str(),
        unanswered.header("traceparent")
    );
}
