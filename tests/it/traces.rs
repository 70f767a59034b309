//! Traces of one node, as a collector receives them. `cluster/traces.rs` has those of several nodes.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod export;
pub(crate) mod receiver;

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};
use serde_json::{Value, json};

use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, Server};
use receiver::Receiver;

/// A node with these settings, and its collector.
fn traced(home: &Home, settings: &str) -> (Serving, Receiver) {
    let receiver = Receiver::start();
    home.file("crane.toml", format!("{}{settings}", receiver.toml));
    (Serving::start(home), receiver)
}

#[test]
fn tools_workers_and_mcp_get_the_span_of_their_attempt() {
    let (home, service) = (Home::new(), Server::start());
    home.file("fake.sh", include_str!("mcp/fake.sh"));
    let (node, receiver) = traced(&home, "[mcp.fake]\ncommand = \"sh fake.sh\"\n");
    let _worker = home.start(&format!(
        "work --tool mine --server http://{} --env TRACEPARENT -- printenv TRACEPARENT",
        node.address
    ));
    eventually("the tool is declared", || {
        node.get("/tools/mine").status == 200
    });
    let id = node.submit(&json!({"plan": {"name": "calls", "output": "${steps.c.output}", "steps": [
        {"id": "a", "tool": "http", "input": {"url": service.url}, "retry": {"max_attempts": 2}},
        {"id": "b", "tool": "fake.read", "input": {}, "depends_on": ["a"]},
        {"id": "c", "tool": "mine", "input": {}, "depends_on": ["b"]},
    ]}}));
    let sent = ["500 Error", "200 OK"].map(|status| {
        let call = service.request();
        let parent = call.header("traceparent").unwrap().to_owned();
        call.answer(status, "\"PRIVATE\"");
        parent
    });
    let wanted = [
        "run calls",
        "  execute_tool http: transient",
        "  execute_tool http",
        "  execute_tool fake.read",
        "  execute_tool mine",
    ];
    assert_eq!(receiver.tree(&id, 1, ""), wanted);
    let spans = receiver.spans(&id);
    let parent = |position: usize| spans[position]["traceparent"].as_str().unwrap();
    assert_eq!(spans[0]["trace"], id.replace('-', ""));
    assert_eq!(sent, [parent(0), parent(1)]);
    assert!(
        std::fs::read_to_string(home.path("requests"))
            .unwrap()
            .contains(parent(2))
    );
    assert!(
        node.get(&format!("/runs/{id}/result"))
            .text()
            .contains(parent(3))
    );
    assert!(!json!(spans).to_string().contains("PRIVATE"));
}

#[test]
fn models_have_usage_and_cost_but_no_content() {
    let step =
        json!({"id": "solve", "tool": "agent", "input": {"prompt": "PRIVATE", "tools": ["echo"]}});
    let provider = FakeProvider::start(move |asked| {
        let answer = match asked.number {
            0 => Scripted::text(json!({"name": "PRIVATE", "steps": [step]})),
            1 => Scripted::call("echo", json!({"v": "PRIVATE"})),
            _ => Scripted::text("PRIVATE"),
        };
        answer.tokens(100, 50).cache_write(40)
    });
    let settings = provider.toml("m", Wire::Anthropic)
        + "price = { input = 1, output = 2 }\n[planner]\nmodel = [\"m\"]\n";
    let home = Home::new();
    let (node, receiver) = traced(&home, &settings);
    let id = node.submit(&json!({"prompt": "PRIVATE", "labels": {"team": "red"}}));
    let (tree, spans, asked) = (
        receiver.tree(&id, 1, ""),
        receiver.spans(&id),
        provider.requests(),
    );
    let [plans, turn] = ["  ", "    "].map(|indent| format!("{indent}chat {}", asked[0].model));
    assert_eq!(
        tree,
        [
            "run",
            &plans,
            "  invoke_agent solve",
            &turn,
            "    execute_tool echo",
            &turn
        ]
    );
    for (position, asked) in [0, 1, 3].into_iter().zip(asked) {
        let wanted = json!({
            "traceparent": asked.headers["traceparent"], "gen_ai.operation.name": "chat",
            "gen_ai.provider.name": "anthropic", "gen_ai.request.model": asked.model,
            "gen_ai.usage.input_tokens": 100, "gen_ai.usage.output_tokens": 50, "crane.cost_usd": 0.0002,
            "gen_ai.response.id": format!("response-{}", asked.number), "gen_ai.response.model": "m-1",
            "gen_ai.usage.cache_creation.input_tokens": 40,
            "gen_ai.response.finish_reasons": [if position == 1 { "tool_calls" } else { "stop" }],
        });
        for (name, value) in wanted.as_object().unwrap() {
            assert_eq!(spans[position][name], *value, "{name}");
        }
    }
    assert_eq!(
        receiver.span(&id, "invoke_agent solve")["crane.cost_usd"],
        0.0004
    );
    assert_eq!(receiver.span(&id, "run")["crane.label.team"], "red");
    assert!(!json!(spans).to_string().contains("PRIVATE"));
    assert_eq!(spans[2]["gen_ai.tool.call.id"], "solve.1.1");
    for span in &spans[1..5] {
        assert_eq!(span["gen_ai.conversation.id"], format!("{id}/solve"));
    }
    let step = json!({"id": "a", "tool": "llm", "input": {"prompt": "Hello"}});
    let id = node.submit(&json!({"plan": {"steps": [step]}, "labels": {"conversation": "chat-7"}}));
    assert_eq!(
        receiver.span(&id, "chat m")["gen_ai.conversation.id"],
        "chat-7"
    );
}

#[test]
fn a_wait_is_one_span_across_a_crash() {
    let home = Home::new();
    let (node, receiver) = traced(&home, "");
    let id = node.submit(&json!({"plan": {"steps": [{"id": "a", "wait": {"approval": "Yes?"}}]}}));
    node.kill();
    let node = Serving::start(&home);
    node.post(&format!("/runs/{id}/steps/a/approve"), &json!({}));
    assert_eq!(receiver.tree(&id, 1, ""), ["run", "  wait approval"]);
    assert_eq!(
        receiver.span(&id, "wait approval")["start"],
        receiver.span(&id, "run")["start"]
    );
}

fn sum() -> Value {
    json!({"steps": [{"id": "a", "tool": "calculator", "input": {"expression": "1+2"}}]})
}

#[test]
fn crane_run_sends_its_spans_before_it_exits() {
    let (home, receiver) = (Home::new(), Receiver::start());
    home.file("crane.toml", &receiver.toml);
    home.file("plan.json", sum().to_string());
    let run = home.json("run plan.json -o json");
    assert_eq!(receiver.spans(run["run_id"].as_str().unwrap()).len(), 2);
}

#[test]
#[ignore = "slow"]
fn a_collector_that_is_down_or_hangs_harms_no_run() {
    let (home, silent) = (Home::new(), Server::start());
    home.file("plan.json", sum().to_string());
    for url in ["http://127.0.0.1:1", &silent.url] {
        home.file("crane.toml", format!("[telemetry]\notlp = \"{url}\"\n"));
        let ended = home.crane("run plan.json");
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert!(ended.stderr.contains("telemetry.otlp"), "{ended:?}");
    }
}

#[test]
fn a_batch_is_repeated_after_503_and_dropped_after_400() {
    let (home, collector) = (Home::new(), Server::start());
    home.file(
        "crane.toml",
        format!(
            "[telemetry]\notlp = \"{}\"\nheaders = [\"x-key=s3cret\"]\n",
            collector.url
        ),
    );
    let node = Serving::start(&home);
    for (statuses, outcome) in [
        (&["400 Bad"][..], "dropped"),
        (&["503 Busy", "200 OK"], "sent"),
    ] {
        // A prompt without a plan has one span.
        node.submit(&json!({"prompt": "gibberish"}));
        for status in statuses {
            let request = collector.request();
            assert_eq!(request.header("x-key"), Some("s3cret"));
            request.answer(status, "");
        }
        let sample = format!("crane_spans_total{{outcome=\"{outcome}\"}} 1\n");
        eventually(&sample, || {
            node.ask("GET", "/metrics", "", b"")
                .text()
                .contains(&sample)
        });
    }
    assert!(!(node.said() + &home.crane("config show").stdout).contains("s3cret"));
}

#[test]
fn invalid_settings_are_refused_without_their_keys() {
    let home = Home::new();
    for line in [
        "otlp = 'localhost:4318'",
        "otlp = 'http://u:s3cret@c'",
        "headers = ['s3cret']",
    ] {
        home.file("crane.toml", format!("[telemetry]\n{line}\n"));
        let ended = home.crane("config check");
        assert_eq!(ended.code, Some(2), "{ended:?}");
        assert!(
            ended.stderr.contains("telemetry.") && !ended.stderr.contains("s3cret"),
            "{ended:?}"
        );
    }
}
