//! Names and attributes of spans. Models, agents and tools follow OpenTelemetry's semantic conventions for GenAI.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use crane_actors::models::ModelLocation;
use crane_core::Timestamp;
use crane_core::model::{Receipt, StopReason, TokenUsage};
use crane_core::trace::{Operation, Span, SpanOutcome};
use reqwest::Url;

use crate::otlp::{self, AnyValue, ArrayValue, KeyValue, Value};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The providers that have a name of their own in the conventions, by the end of their hosts.
const PROVIDERS: &[(&str, &str)] = &[
    (".groq.com", "groq"),
    (".mistral.ai", "mistral_ai"),
    (".deepseek.com", "deepseek"),
    (".x.ai", "x_ai"),
    (".perplexity.ai", "perplexity"),
    (".openai.azure.com", "azure.ai.openai"),
    (".cognitiveservices.azure.com", "azure.ai.openai"),
    (".ai.azure.com", "azure.ai.inference"),
    ("aiplatform.googleapis.com", "gcp.vertex_ai"),
    (".generativelanguage.googleapis.com", "gcp.gemini"),
    (".anthropic.com", "anthropic"),
];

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
    /// The request that exports these spans. `resource` adds attributes, or replaces any but the name of the service.
    pub(crate) fn request(
        &self,
        spans: &[Span],
        resource: &BTreeMap<String, String>,
    ) -> otlp::ExportTraceServiceRequest {
        let own = [
            ("service.version", VERSION),
            ("service.instance.id", &self.node),
        ];
        let given = resource.iter().map(|(key, value)| (&**key, &**value));
        let all = own.into_iter().chain(given);
        let mut attributes = Attributes::default();
        for (key, value) in BTreeMap::from_iter(all.chain([("service.name", &*self.service)])) {
            attributes.string(key, value);
        }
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
        if let Some(conversation) = &span.conversation {
            attributes.string("gen_ai.conversation.id", conversation);
            if let (Operation::Tool(_), Some((step, _))) = (&span.operation, &span.step) {
                attributes.string("gen_ai.tool.call.id", step);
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
            name: match function_of(span) {
                Some(workflow) => {
                    attributes.gen_ai("invoke_workflow", "gen_ai.workflow.name", workflow)
                }
                None => self.describe(&span.operation, &mut attributes),
            },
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
            Operation::Model {
                name,
                usage,
                stop,
                has_calls,
                receipt,
            } => {
                attributes.string("crane.model", name);
                attributes.answer(*usage, receipt);
                attributes.finish_reason(*stop, *has_calls);
                let location = self.models.get(name);
                if let Some(location) = location {
                    attributes.provider(location);
                }
                let model = match location.map(|location| location.model.as_str()) {
                    // A model that is configured as `*` stands for any model of its provider.
                    Some("*") => receipt.model.as_deref(),
                    configured => configured,
                };
                attributes.gen_ai("chat", "gen_ai.request.model", model.unwrap_or(name))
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
        self.string("gen_ai.provider.name", provider_name(location));
        if let Ok(url) = Url::parse(&location.url)
            && let Some((host, port)) = url.host_str().zip(url.port_or_known_default())
        {
            self.string("server.address", host);
            self.number("server.port", port);
        }
    }

    fn answer(&mut self, usage: Option<TokenUsage>, receipt: &Receipt) {
        if let Some(id) = &receipt.id {
            self.string("gen_ai.response.id", id);
        }
        if let Some(model) = &receipt.model {
            self.string("gen_ai.response.model", model);
        }
        if let Some(usage) = usage {
            self.number("gen_ai.usage.input_tokens", usage.input);
            self.number("gen_ai.usage.output_tokens", usage.output);
            self.number("gen_ai.usage.cache_read.input_tokens", usage.cached);
            self.number(
                "gen_ai.usage.cache_creation.input_tokens",
                receipt.cache_write,
            );
            self.number("gen_ai.usage.reasoning.output_tokens", usage.reasoning);
        }
    }

    fn finish_reason(&mut self, stop: Option<StopReason>, has_calls: bool) {
        let reason = match stop {
            Some(StopReason::End) if has_calls => "tool_calls",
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

/// The name of the workflow, if the span is an attempt of its function.
fn function_of(span: &Span) -> Option<&str> {
    let (Operation::Tool(workflow), Some((step, _))) = (&span.operation, &span.step) else {
        return None;
    };
    step.as_str().ends_with(":code").then(|| workflow.as_str())
}

/// The provider's name: from its host if that is a known one, and otherwise from its API format (`wire`).
fn provider_name(location: &ModelLocation) -> &str {
    let url = Url::parse(&location.url).ok();
    let host = format!(
        ".{}",
        url.as_ref().and_then(Url::host_str).unwrap_or_default()
    );
    let known = PROVIDERS.iter().find(|(end, _)| host.ends_with(end));
    match (known, location.wire.as_str()) {
        (Some((_, name)), _) => name,
        (None, "openai-responses") => "openai",
        (None, "gemini") => "gcp.gemini",
        (None, wire) => wire,
    }
}

fn nanoseconds(at: Timestamp) -> u64 {
    u64::try_from(at.0).unwrap_or(0).saturating_mul(1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_a_provider_by_its_host_or_else_by_its_wire() {
        for (wire, host, name) in [
            ("openai", "api.groq.com", "groq"),
            ("openai", "api.mistral.ai", "mistral_ai"),
            ("anthropic", "api.deepseek.com", "deepseek"),
            ("openai-responses", "api.x.ai", "x_ai"),
            ("openai", "mine.openai.azure.com", "azure.ai.openai"),
            ("openai", "mine.services.ai.azure.com", "azure.ai.inference"),
            (
                "gemini",
                "us-east1-aiplatform.googleapis.com",
                "gcp.vertex_ai",
            ),
            ("openai-responses", "api.minimax.ai", "openai"),
            ("gemini", "localhost", "gcp.gemini"),
        ] {
            let location = ModelLocation {
                wire: wire.to_owned(),
                url: format!("https://{host}/v1"),
                model: "m".to_owned(),
            };
            assert_eq!(provider_name(&location), name, "{host}");
        }
    }
}
