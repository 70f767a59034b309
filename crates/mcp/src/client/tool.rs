//! A tool of a server: what its hints mean, and one call of it.

use std::sync::Arc;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_actors::tools::ToolSet;
use crane_core::limits;
use crane_core::tool::{ErrorKind, ToolCatalog, ToolError, ToolSpec};
use futures_util::future::BoxFuture;
use rmcp::model::{self, CallToolRequestParams};
use serde_json::{Value, json};

use super::upstream::Upstream;
use super::{config, result};

pub(super) struct McpTool {
    upstream: Arc<Upstream>,
    /// As the server has listed it.
    pub(super) listed: model::Tool,
    spec: ToolSpec,
}

impl McpTool {
    pub(super) fn new(upstream: Arc<Upstream>, listed: model::Tool) -> Self {
        let config = &upstream.config;
        let name = format!("{}.{}", config.name, listed.name);
        let mut schema = Value::Object((*listed.input_schema).clone());
        if let Err(problem) = ToolSet::default().check_schema(&schema) {
            tracing::warn!(
                tool = name,
                problem,
                "invalid input schema; only the server checks the input"
            );
            schema = json!({ "type": "object" });
        }
        let description = listed.description.as_deref().unwrap_or_default();
        let description: String = description.chars().take(limits::PLAN_TEXT_CHARS).collect();
        let hints = listed
            .annotations
            .clone()
            .filter(|_| config.trust_hints)
            .unwrap_or_default();
        let only_reads = hints.read_only_hint == Some(true);
        let idempotent = only_reads || hints.idempotent_hint == Some(true);
        // Never pure: a read may cost money, and hints may change while a run relies on them.
        let spec = ToolSpec {
            stateful: !only_reads,
            idempotent,
            destructive: !only_reads && hints.destructive_hint != Some(false),
            at_most_once: !idempotent,
            timeout: config.timeout,
            concurrency: limits::MCP_CALLS,
            ..ToolSpec::new(&name, &description, schema)
        };
        Self {
            upstream,
            listed,
            spec,
        }
    }
}

impl Tool for McpTool {
    fn spec(&self) -> ToolSpec {
        self.spec.clone()
    }

    fn call(
        &self,
        input: Value,
        mut context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let (upstream, name) = (self.upstream.clone(), self.listed.name.clone());
        Box::pin(async move {
            let Value::Object(arguments) = input else {
                return Err(ToolError::invalid_input("input must be an object"));
            };
            // Only a call that is not a step waits here. A step waits outside its attempt, where a crash or a timeout
            // leaves no doubt.
            if context.origin.is_none() {
                let _ = tokio::time::timeout(limits::MCP_GRACE, upstream.connected()).await;
            }
            let connection = upstream.connection()?;
            context.secrets.extend(connection.secrets.iter().cloned());
            let call = CallToolRequestParams::new(name).with_arguments(arguments);
            let result = connection
                .call(call, context.clone())
                .await
                .map_err(|error| {
                    let problem = config::hide(&context.secrets, error.to_string());
                    if error.is_invalid_output() {
                        return ToolError::new(error.kind, problem);
                    }
                    let named = match upstream.error(error.kind, &problem) {
                        // The server has refused the call. A plain transient error would leave that open.
                        named if named.kind == ErrorKind::Transient => {
                            ToolError::no_effect(named.message)
                        }
                        named => named,
                    };
                    ToolError {
                        retry_after: error.retry_after,
                        ..named
                    }
                })?;
            match result::output(&json!(result)) {
                Ok(output) => Ok(context.mask(output).into()),
                Err(error) => Err(ToolError::new(
                    error.kind,
                    config::hide(&context.secrets, error.to_string()),
                )),
            }
        })
    }
}

/// The group `NAME.*`, which has the breaker and the permits of a server.
pub(super) struct ServerGroup(pub(super) String);

impl Tool for ServerGroup {
    fn spec(&self) -> ToolSpec {
        ToolSpec {
            concurrency: limits::MCP_CALLS,
            ..ToolSpec::new(
                &format!("{}.*", self.0),
                "All tools of an MCP server.",
                json!({}),
            )
        }
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        Box::pin(async {
            Err(ToolError::invalid_input(
                "this name stands for a server; call one of its tools",
            ))
        })
    }
}
