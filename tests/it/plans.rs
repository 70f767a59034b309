//! The plans in tests/plans, with a local server in place of their addresses and a test tool named `llm`.

#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a helper of a test may panic like the test, and its server ends with it"
)]

use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use crane::config::Config;
use crane::node::Node;
use crane_actors::submit::Request;
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Event, Json, Seq};
use crane_models::Wire;
use crane_models::testing::{Asked, FakeProvider, Scripted};
use serde_json::{Value, json};

use crate::program::{Home, repository};

/// Paths and bodies of the requests to the server.
type Requests = Arc<Mutex<Vec<String>>>;

const PAGE_BYTES: usize = 200 << 10;

/// All services of the plans; the first part of a path is the host that the plan names.
async fn serve(State(requests): State<Requests>, uri: Uri, body: String) -> Response {
    let mut requests = requests.lock().unwrap();
    requests.push(format!("{uri} {body}"));
    if uri.path().starts_with("/pages/") {
        return format!("{uri}{}", " ".repeat(PAGE_BYTES - uri.path().len())).into_response();
    }
    let state = if requests.len() < 4 { "busy" } else { "done" };
    axum::Json(json!({ "id": 7, "state": state, "url": "export.csv" })).into_response()
}

/// Answers a prompt with its length. In a conversation it asks once, and then repeats the answer.
fn model(asked: &Asked) -> Scripted {
    match (&asked.request.schema, asked.prompt()) {
        (None, prompt) => Scripted::text(prompt.len()),
        (_, "Book") => {
            Scripted::text(json!({ "text": "Let me ask", "question": "When?", "done": false }))
        }
        (_, prompt) => {
            Scripted::text(json!({ "text": prompt.lines().last(), "question": null, "done": true }))
        }
    }
}

/// Runs a plan, with `answer` for each wait. Returns its result or error, and the requests that it has made.
async fn run(name: &str, input: Value, answer: Value) -> (Value, Vec<String>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let requests = Requests::default();
    let server = axum::Router::new()
        .fallback(serve)
        .with_state(requests.clone());
    tokio::spawn(axum::serve(listener, server).into_future());
    let (home, provider) = (Home::new(), FakeProvider::start(model));
    let file = Some(home.path(&home.file("crane.toml", provider.toml("any", Wire::OpenAi))));
    let mut config = Config::load(crane::config::Sources {
        file,
        ..Default::default()
    })
    .unwrap()
    .config;
    config.tools.http.allow_private = true;
    let node = Node::in_memory(&config).await.unwrap();
    let runtime = node.runtime();
    runtime.set_public_url("https://crane.example");
    let plan =
        crane::plan_file::read(&repository(&format!("tests/plans/{name}.yaml")), 1 << 20).unwrap();
    let local = |value: &Value| {
        let text = value
            .to_string()
            .replace("https://", &url)
            .replace("30s", "1ms");
        serde_json::from_str(&text).ok()
    };
    let request = Request {
        plan: local(&plan.value),
        input: local(&input),
        ..Request::default()
    };
    let id = runtime.submit(request, false).await.unwrap().run.id;
    let mut follower = runtime.follow(id, Seq(0)).await.unwrap().unwrap();
    while let Some(record) = follower.next().await.unwrap() {
        if let (Event::StepWaiting { .. }, Some((step, _))) = (record.event, record.step) {
            let signal = Signal {
                to: SignalTo::Step(follower.run().address(step).unwrap()),
                data: Json::from_value(&answer),
                by: None,
                key: None,
                kind: SignalKind::Any,
                sender: Default::default(),
            };
            runtime.signal(id, signal).await.unwrap();
        }
    }
    let run = follower.run();
    let outcome = run.result.as_ref().map_or(json!(run.error), Json::to_value);
    (outcome, requests.lock().unwrap().clone())
}

#[tokio::test]
async fn a_refund_is_paid_only_when_approved() {
    let (_, requests) = run("refund", json!({}), json!({ "approved": true })).await;
    assert!(requests[0].contains("Refund 80 EUR? https://crane.example/answer/"));
    assert_eq!(
        requests[1..],
        [r#"/pay.example/refunds {"order":"A-17","amount":80}"#]
    );
    let (error, requests) = run("refund", json!({}), json!({ "approved": false })).await;
    assert_eq!(error, "approval.answer: rejected");
    assert_eq!(requests.len(), 1);
}

#[tokio::test]
async fn an_invoice_that_is_paid_needs_no_reminder() {
    let (result, requests) = run("webhook", json!({}), json!({ "sum": 80 })).await;
    assert_eq!((result, requests.len()), (json!({ "sum": 80 }), 1));
}

#[tokio::test]
async fn an_agent_continues_with_the_answer_of_a_person() {
    let (result, _) = run("agent", json!({ "goal": "Book" }), json!("Monday")).await;
    let messages = ["Book", "Let me ask", "Monday", "Monday", ""];
    assert_eq!(result, json!({ "done": true, "messages": messages }));
}

#[tokio::test]
async fn an_export_is_polled_until_it_is_done() {
    let (result, requests) = run("poll", json!({}), Value::Null).await;
    assert_eq!(result, "export.csv");
    assert_eq!(requests[1..], ["/data.example/exports/7 "; 3]);
}

#[tokio::test]
async fn a_plan_notifies_three_guests_and_then_the_host() {
    let (_, requests) = run("reuse", json!({}), Value::Null).await;
    assert_eq!(
        requests[7..],
        [r#"/mail.example/send {"to":7,"text":"3 invitations are out"}"#]
    );
}

mod long {
    use super::*;

    #[tokio::test]
    #[ignore = "long: a large case"]
    async fn research_reads_200_pages_of_200_kibibytes() {
        let urls: Vec<String> = (0..200)
            .map(|page| format!("https://pages/{page}"))
            .collect();
        let (report, requests) = run(
            "research",
            json!({ "urls": urls, "question": "?" }),
            Value::Null,
        )
        .await;
        let summaries = format!(" {}", PAGE_BYTES + 2).repeat(200);
        assert_eq!(report, json!({ "text": (1 + summaries.len()).to_string() }));
        assert_eq!(requests.len(), 200);
    }
}
