//! Placeholders that list `llm` and `agent` among the tools. Calling one directly fails: a run executes these steps
//! itself, since only a run has a budget and can add steps.

use std::sync::Arc;

use crane_actors::tool::{CallContext, Outcome, Tool};
use crane_core::model::tool_specs;
use crane_core::tool::{ToolError, ToolSpec};
use futures_util::future::BoxFuture;
use serde_json::Value;

struct ModelStep(ToolSpec);

/// `llm` and `agent`.
pub(crate) fn tools() -> [Arc<dyn Tool>; 2] {
    tool_specs().map(|spec| Arc::new(ModelStep(spec)) as _)
}

impl Tool for ModelStep {
    fn spec(&self) -> ToolSpec {
        self.0.clone()
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let problem = format!(
            "{} works only as a step of a run; `crane models try NAME` tests a model",
            self.0.name
        );
        Box::pin(async { Err(ToolError::invalid_input(problem)) })
    }
}
