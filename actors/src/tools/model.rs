//! A model of this node, with the gate and the actor that it has like a tool.

use std::sync::Arc;
use std::time::Duration;

use crane_core::limits;
use crane_core::model::TieredPrice;
use crane_core::tool::{ToolError, ToolSpec};
use futures_util::future::BoxFuture;
use serde_json::Value;

use crate::observe::metrics::models::ModelMetrics;
use crate::ports::model::{Model, ModelSettings};
use crate::ports::tool::{CallContext, Outcome, Tool};
use crate::tools::entry::ToolEntry;

/// How the name of a model's gate begins. The name of a tool cannot contain a colon.
pub(crate) const GATE_PREFIX: &str = "model:";

/// A model with all that belongs to it.
#[derive(Debug)]
pub(crate) struct ModelEntry {
    pub(crate) settings: ModelSettings,
    pub(crate) price: Option<TieredPrice>,
    pub(crate) model: Arc<dyn Model>,
    pub(crate) gate: Arc<ToolEntry>,
    pub(crate) metrics: ModelMetrics,
}

/// Declares the permits and the breaker of the model of this name and timeout. No catalog lists it.
pub(crate) struct ModelGate(pub(crate) Arc<str>, pub(crate) Duration);

impl Tool for ModelGate {
    fn spec(&self) -> ToolSpec {
        let name = format!("{GATE_PREFIX}{}", self.0);
        let mut spec = ToolSpec::new(&name, "A language model", Value::Bool(false));
        spec.concurrency = limits::MODEL_PERMITS;
        spec.timeout = self.1;
        spec.breaker.slow_call = spec.timeout;
        spec.breaker.permit_deadline = spec.timeout;
        spec
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let error = ToolError::permanent("a model is not a tool; use the tool llm");
        Box::pin(std::future::ready(Err(error)))
    }
}
