//! The tools of workers and MCP servers, for the check of a plan outside their node.

use std::sync::Arc;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::tool::{ErrorKind, ToolError, ToolSpec};
use futures_util::future::BoxFuture;
use serde_json::Value;

use super::super::remote::Place;
use super::super::threads::block_on;
use super::super::{request, tools};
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

/// The declared tools of `place`, which is only asked if the plan needs more than the built-in ones.
pub(super) fn tools(document: &Document, place: &Place, config: &Config) -> Vec<Arc<dyn Tool>> {
    if !request::uses_other_tools(document, config) {
        return Vec::new();
    }
    let all = block_on(tools::all(place.clone())).unwrap_or_else(|_| {
        output::note("warning: cannot read the declared tools; `crane tools list` shows why");
        Vec::new()
    });
    // No built-in tool has a dot in its name, and every tool of an MCP server has.
    let declared = all
        .into_iter()
        .filter(|tool| tool.schema.is_some() || tool.name.contains('.'));
    declared
        .map(|tool| Arc::new(DescribedTool(tool)) as _)
        .collect()
}
