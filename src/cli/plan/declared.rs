//! Finds the declarations of the tools that workers and MCP servers provide, so that `crane plan` can check a plan that
//! uses them.

use std::sync::Arc;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_client::{Client, NewRun};
use crane_core::tool::{ErrorKind, ToolError, ToolSpec};
use crane_core::workflow::WorkflowSpec;
use futures_util::future::BoxFuture;
use serde_json::Value;

use super::super::blocking::block_on;
use super::super::failure::Failure;
use super::super::request;
use super::super::session::Access;
use super::super::supervised::WorkOptions;
use super::super::target::Place;
use crate::config::Config;
use crate::output;
use crate::plan_file::Document;

/// A tool of which only the declaration is known here.
struct DescribedTool(crane_api_types::Tool);

impl Tool for DescribedTool {
    fn spec(&self) -> ToolSpec {
        let tool = &self.0;
        ToolSpec {
            idempotent: tool.idempotent,
            pure: tool.pure,
            workflow: tool.workflow.as_ref().map(|workflow| WorkflowSpec {
                strict: workflow.strict.unwrap_or_default(),
                budget: workflow.budget.clone(),
                timeout: workflow.timeout.clone().map(Value::String),
                quiet: tool.quiet.clone(),
            }),
            ..ToolSpec::new(&tool.name, &tool.description, tool.input_schema.clone())
        }
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        Box::pin(async {
            Err(ToolError::new(
                ErrorKind::Unavailable,
                "only a worker can call this tool",
            ))
        })
    }
}

/// The tools that the workers of `work` declare, and those already declared in `place`. Neither is consulted if the
/// plan uses only built-in tools.
pub(super) fn tools(
    document: &Document,
    work: &WorkOptions,
    place: &Place,
    config: &Config,
) -> Result<Vec<Arc<dyn Tool>>, Failure> {
    if !request::uses_other_tools(document, config) {
        return Ok(Vec::new());
    }
    let mut all = match work.commands.is_empty() {
        true => Vec::new(),
        false => block_on(of_workers(document, work, place))?,
    };
    let mut stored = block_on(async { place.find()?.call(Access::Inspect, Client::tools).await })
        .unwrap_or_else(|_| {
            output::note("warning: cannot read the declared tools; `crane tools list` shows why");
            Vec::new()
        });
    stored.retain(|old| all.iter().all(|new| new.name != old.name));
    all.extend(stored);
    // No built-in tool has a dot in its name, and every tool of an MCP server has.
    let declared = all
        .into_iter()
        .filter(|tool| tool.schema.is_some() || tool.name.contains('.'));
    Ok(declared
        .map(|tool| Arc::new(DescribedTool(tool)) as _)
        .collect())
}

/// Starts workers until they have declared their tools. Their node stores nothing, so a check changes no declaration.
async fn of_workers(
    document: &Document,
    work: &WorkOptions,
    place: &Place,
) -> Result<Vec<crane_api_types::Tool>, Failure> {
    let (target, run) = (
        place.local(work, false)?,
        NewRun::plan(document.value.clone()),
    );
    let declared = target.open(Access::Declare, async |connection| {
        let client = &connection.client;
        // The caller's own check reports what is wrong with the plan.
        let _ = connection
            .with_late_tools(async || client.plan_only(&run).await)
            .await;
        Ok(client.tools().await?)
    });
    declared.await
}
