//! A small collector: it receives OTLP over HTTP, and checks that traces are whole.

use std::collections::BTreeSet;
use std::future::IntoFuture;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::HeaderMap;
use axum::routing::post;
use bytes::Bytes;
use crane_traces::otlp;
use prost::Message;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::program::process::eventually;

pub(crate) struct Receiver {
    /// The section of a configuration that names it.
    pub(crate) toml: String,
    spans: Arc<Mutex<Vec<Value>>>,
    _threads: Runtime,
}

impl Receiver {
    pub(crate) fn start() -> Self {
        let threads = Runtime::new().unwrap();
        let listener = threads.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let toml = format!(
            "[telemetry]\notlp = \"http://{}\"\n",
            listener.local_addr().unwrap()
        );
        let spans = Arc::new(Mutex::new(Vec::new()));
        let kept = spans.clone();
        let receive = move |headers: HeaderMap, body: Bytes| async move {
            assert_eq!(headers["content-type"], "application/x-protobuf");
            for node in otlp::ExportTraceServiceRequest::decode(body)
                .unwrap()
                .resource_spans
            {
                let resource = node.resource.unwrap();
                let spans = node.scope_spans.iter().flat_map(|scope| &scope.spans);
                kept.lock()
                    .unwrap()
                    .extend(spans.map(|span| flat(span, &resource)));
            }
        };
        threads.spawn(
            axum::serve(listener, Router::new().route("/v1/traces", post(receive))).into_future(),
        );
        Self {
            toml,
            spans,
            _threads: threads,
        }
    }

    /// The spans of a run so far.
    pub(crate) fn spans(&self, run: &str) -> Vec<Value> {
        let spans = self.spans.lock().unwrap();
        spans
            .iter()
            .filter(|span| span["crane.run_id"] == run)
            .cloned()
            .collect()
    }

    /// Waits for a span of the run with this name.
    #[track_caller]
    pub(crate) fn span(&self, run: &str, name: &str) -> Value {
        let find = || {
            self.spans(run)
                .into_iter()
                .find(|span| span["name"] == name)
        };
        eventually(name, || find().is_some());
        find().unwrap()
    }

    /// Waits for the end of a round, and checks that the run has one trace with one root below `caller`. Returns a
    /// line for each span, indented by its depth.
    #[track_caller]
    pub(crate) fn tree(&self, run: &str, round: u32, caller: &str) -> Vec<String> {
        let is_end = |span: &Value| {
            span["crane.round"] == round && span["name"].as_str().unwrap().starts_with("run")
        };
        eventually("the span of the round", || {
            self.spans(run).iter().any(is_end)
        });
        let spans = self.spans(run);
        let distinct =
            |field: &str| BTreeSet::from_iter(spans.iter().map(|span| span[field].as_str())).len();
        assert_eq!(
            (distinct("trace"), distinct("id")),
            (1, spans.len()),
            "{spans:#?}"
        );
        assert_eq!(
            spans.iter().filter(|span| span["parent"] == caller).count(),
            1,
            "{spans:#?}"
        );
        let lines = below(&spans, caller);
        assert_eq!(lines.len(), spans.len(), "orphans: {spans:#?}");
        lines
    }
}

fn below(spans: &[Value], parent: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for span in spans.iter().filter(|span| span["parent"] == parent) {
        let parts = [span["name"].as_str(), span["error"].as_str()];
        lines.push(Vec::from_iter(parts.into_iter().flatten()).join(": "));
        lines.extend(
            below(spans, span["id"].as_str().unwrap())
                .iter()
                .map(|line| format!("  {line}")),
        );
    }
    lines
}

/// A span with its attributes and those of its node, as one object.
fn flat(span: &otlp::Span, node: &otlp::Resource) -> Value {
    let [trace, id, parent] = [&span.trace_id, &span.span_id, &span.parent_span_id]
        .map(|id| String::from_iter(id.iter().map(|byte| format!("{byte:02x}"))));
    let mut flat = json!({
        "trace": trace, "id": id, "parent": parent, "traceparent": format!("00-{trace}-{id}-01"),
        "name": span.name, "error": span.status.as_ref().map(|status| &status.message),
        "start": span.start_time_unix_nano,
    });
    for attribute in span.attributes.iter().chain(&node.attributes) {
        flat[&attribute.key] = plain(attribute.value.as_ref().unwrap());
    }
    flat
}

fn plain(value: &otlp::AnyValue) -> Value {
    match value.value.as_ref().unwrap() {
        otlp::Value::String(string) => json!(string),
        otlp::Value::Int(number) => json!(number),
        otlp::Value::Double(number) => json!(number),
        otlp::Value::Array(list) => list.values.iter().map(plain).collect(),
    }
}
