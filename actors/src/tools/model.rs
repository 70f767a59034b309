//! A language model that is configured on this node. Like a tool, it has a *gate* (circuit breaker, concurrency and
//! rate limits) and an actor, so it is represented by a placeholder tool that cannot be called.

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

/// A model with its settings, price, gate and metrics.
#[derive(Debug)]
pub(crate) struct ModelEntry {
    pub(crate) settings: ModelSettings,
    pub(crate) price: Option<TieredPrice>,
    pub(crate) model: Arc<dyn Model>,
    pub(crate) gate: Arc<ToolEntry>,
    pub(crate) metrics: ModelMetrics,
}

/// Declares the permits and the breaker of a model. No catalog lists it.
pub(crate) struct ModelGate {
    pub(crate) name: Arc<str>,
    pub(crate) timeout: Duration,
    /// How long a request may take if a client of the proxy waits for it.
    pub(crate) longest: Duration,
    /// Whether a testing kit writes its answers.
    pub(crate) is_scripted: bool,
}

impl Tool for ModelGate {
    fn spec(&self) -> ToolSpec {
        let name = format!("{GATE_PREFIX}{}", self.name);
        let mut spec = ToolSpec::new(&name, "A language model", Value::Bool(false));
        spec.concurrency = limits::MODEL_PERMITS;
        spec.timeout = self.timeout;
        spec.breaker.slow_call = self.longest;
        spec.breaker.permit_deadline = spec.timeout;
        if self.is_scripted {
            // An open breaker would block the next test, and all other model names that the scripted model answers for.
            spec.breaker.consecutive_failures = 0;
            spec.breaker.minimum_calls = u32::MAX;
        }
        spec
    }

    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let error = ToolError::permanent("a model is not a tool; use the tool llm");
        Box::pin(std::future::ready(Err(error)))
    }
}
