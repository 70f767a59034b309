//! Names and attributes of spans. Models, agents and tools follow OpenTelemetry's semantic conventions for GenAI.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use crane_actors::models::ModelLocation;
use crane_core::Timestamp;
use crane_core::model::{StopReason, TokenUsage};
use crane_core::trace::{Operation, Span, SpanOutcome};
use reqwest::Url;

use crate::otlp::{self, AnyValue, ArrayValue, KeyValue, Value};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The node that spans come from.
#[derive(Clone, Debug, Default)]
pub struct SpanSource {
    /// The name of the service.
    pub service: String,
    /// The name of the node.
    pub node: String,
    /// Its models, by the names that plans use.
    pub models: BTreeMap<Arc<str>, ModelLocation>,
}

impl SpanSource {
    /// The request that exports these spans.
    pub(crate) fn request(&self, spans: &[Span]) -> otlp::ExportTraceServiceRequest {
        let mut attributes = Attributes::default();
        attributes.string("service.name", &self.service);
        attributes.string("service.version", VERSION);
        attributes.string("service.instance.id", &self.node);
        let scope_spans = vec![otlp::ScopeSpans {
            scope: Some(otlp::InstrumentationScope {
                name: "crane".to_owned(),
                version: VERSION.to_owned(),
            }),
            spans: spans.iter().map(|span| self.span(span)).collect(),
        }];
        let resource = Some(otlp::Resource {
            attributes: attributes.0,
        });
        otlp::ExportTraceServiceRequest {
            resource_spans: vec![otlp::ResourceSpans {
                resource,
                scope_spans,
            }],
        }
    }

    fn span(&self, span: &Span) -> otlp::Span {
        let mut attributes = Attributes::default();
        attributes.string("crane.run_id", span.run);
        attributes.number("crane.round", span.round.0);
        let is_call = matches!(span.operation, Operation::Tool(_) | Operation::Model { .. });
        if let Some((step, attempt)) = &span.step {
            attributes.string("crane.step", step);
            if is_call {
                attributes.number("crane.attempt", attempt.0);
            }
        }
        if let Some(cost) = span.cost {
            attributes.add("crane.cost_usd", Value::Double(cost.dollars()));
        }
        let (outcome, status) = match span.outcome {
            SpanOutcome::Completed => ("completed", None),
            SpanOutcome::Cancelled => ("cancelled", None),
            SpanOutcome::Failed(kind) => {
                attributes.string("error.type", kind);
                (
                    "failed",
                    Some(otlp::Status {
                        message: kind.to_owned(),
                        code: otlp::STATUS_CODE_ERROR,
                    }),
                )
            }
        };
        attributes.string("crane.outcome", outcome);
        otlp::Span {
            trace_id: span.context.trace.into(),
            span_id: span.context.span.into(),
            parent_span_id: span.parent.map(Vec::from).unwrap_or_default(),
            name: self.describe(&span.operation, &mut attributes),
            kind: match span.operation {
                Operation::Model { .. } => otlp::SPAN_KIND_CLIENT,
                _ => otlp::SPAN_KIND_INTERNAL,
            },
            start_time_unix_nano: nanoseconds(span.start),
            // The start may be by the clock of another node.
            end_time_unix_nano: nanoseconds(span.end.max(span.start)),
            attributes: attributes.0,
            status,
        }
    }

    /// Adds the attributes of an operation, and returns the name of its span.
    fn describe(&self, operation: &Operation, attributes: &mut Attributes) -> String {
        match operation {
            Operation::Run { name, labels } => {
                for (label, value) in labels {
                    attributes.string(&format!("crane.label.{label}"), value);
                }
                name.as_ref()
                    .map_or_else(|| "run".to_owned(), |name| format!("run {name}"))
            }
            Operation::Step(id) => format!("step {id}"),
            Operation::Wait(kind) => format!("wait {}", kind.as_str()),
            Operation::Agent(id) => {
                attributes.gen_ai("invoke_agent", "gen_ai.agent.name", id.as_str())
            }
            Operation::Tool(name) => {
                attributes.gen_ai("execute_tool", "gen_ai.tool.name", name.as_str())
            }
            Operation::Model { name, usage, stop } => {
                attributes.string("crane.model", name);
                attributes.answer(*usage, *stop);
                let location = self.models.get(name);
                if let Some(location) = location {
                    attributes.provider(location);
                }
                attributes.gen_ai(
                    "chat",
                    "gen_ai.request.model",
                    location.map_or(&**name, |location| &location.model),
                )
            }
        }
    }
}

#[derive(Default)]
struct Attributes(Vec<KeyValue>);

impl Attributes {
    fn add(&mut self, key: &str, value: Value) {
        self.0.push(KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue { value: Some(value) }),
        });
    }

    fn string(&mut self, key: &str, value: impl Display) {
        self.add(key, Value::String(value.to_string()));
    }

    fn number(&mut self, key: &str, value: impl TryInto<i64>) {
        self.add(key, Value::Int(value.try_into().unwrap_or(i64::MAX)));
    }

    /// Adds an operation and its target, and returns the name of its span.
    fn gen_ai(&mut self, operation: &str, key: &str, target: &str) -> String {
        self.string("gen_ai.operation.name", operation);
        self.string(key, target);
        format!("{operation} {target}")
    }

    fn provider(&mut self, location: &ModelLocation) {
        let provider = match location.wire.as_str() {
            "openai-responses" => "openai",
            "gemini" => "gcp.gemini",
            wire => wire,
        };
        self.string("gen_ai.provider.name", provider);
        if let Ok(url) = Url::parse(&location.url)
            && let Some((host, port)) = url.host_str().zip(url.port_or_known_default())
        {
            self.string("server.address", host);
            self.number("server.port", port);
        }
    }

    fn answer(&mut self, usage: Option<TokenUsage>, stop: Option<StopReason>) {
        if let Some(usage) = usage {
            self.number("gen_ai.usage.input_tokens", usage.input);
            self.number("gen_ai.usage.output_tokens", usage.output);
            self.number("gen_ai.usage.cache_read.input_tokens", usage.cached);
            self.number("gen_ai.usage.reasoning.output_tokens", usage.reasoning);
        }
        let reason = match stop {
            Some(StopReason::End) => "stop",
            Some(StopReason::Length) => "length",
            Some(StopReason::Refusal) => "content_filter",
            None => return,
        };
        let values = vec![AnyValue {
            value: Some(Value::String(reason.to_owned())),
        }];
        self.add(
            "gen_ai.response.finish_reasons",
            Value::Array(ArrayValue { values }),
        );
    }
}

fn nanoseconds(at: Timestamp) -> u64 {
    u64::try_from(at.0).unwrap_or(0).saturating_mul(1_000)
}
