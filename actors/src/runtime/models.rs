//! The models of a node: looking at them, trying them, and their breakers.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::Mode;
use crane_core::event::Labels;
use crane_core::limits;
use crane_core::model::{Completion, Message, ModelCall, ModelRequest, TieredPrice, TokenUsage};
use crane_core::money::Usd;
use crane_core::tenant::Priority;
use crane_core::tool::{ToolCatalog, ToolError};

use super::Runtime;
use crate::models::{self, Calling, ModelCalled, ModelLocation, ModelSettings};
use crate::tools::EndpointView;
use crate::tools::entry::WaitLimit;

/// A model as operators see it.
#[derive(Clone, Debug)]
pub struct ModelView {
    /// The name that plans use.
    pub name: Arc<str>,
    /// Where it is.
    pub location: ModelLocation,
    /// How it is configured.
    pub settings: ModelSettings,
    /// Whether steps that name no model use it.
    pub is_default: bool,
    /// Its breaker and its calls.
    pub gate: EndpointView,
}

/// How a try of a model ended.
#[derive(Debug)]
pub struct ModelTried {
    /// What the model answered.
    pub result: Result<Completion, ToolError>,
    /// What that cost, if price and usage are known.
    pub cost: Option<Usd>,
    /// Time of the request.
    pub took: Duration,
}

impl Runtime {
    #[cfg(test)]
    pub(crate) fn services(&self) -> &crate::step::services::Services {
        &self.services
    }

    /// The models, by name.
    pub fn models(&self) -> Vec<ModelView> {
        let tools = self.services.tools.current();
        tools
            .models()
            .specs
            .keys()
            .filter_map(|name| self.model(name))
            .collect()
    }

    fn model(&self, name: &str) -> Option<ModelView> {
        let entry = self.services.tools.model(name)?;
        let name = Arc::from(name);
        let now = self.services.clock.now();
        let mut gate = entry.gate.gates.view(&None, now);
        let sleeping = self.services.sleeping.count(&entry.gate, now);
        gate.waiting += sleeping.values().sum::<usize>();
        Some(ModelView {
            is_default: self
                .services
                .tools
                .current()
                .models()
                .default
                .contains(&name),
            name,
            location: entry.model.location(),
            settings: entry.settings.clone(),
            gate,
        })
    }

    /// The price of a model with its tiers; `None` for an unknown model or one without a price.
    pub fn model_price(&self, name: &str) -> Option<TieredPrice> {
        self.services.tools.model(name)?.price.clone()
    }

    /// Where each model is, with the headers that it takes from the callers of the model proxy.
    pub fn forwarded_headers(&self) -> Vec<(ModelLocation, Vec<String>)> {
        let tools = self.services.tools.current();
        let entries = tools.models().specs.keys();
        let entries = entries.filter_map(|name| self.services.tools.model(name));
        let models = entries.map(|entry| {
            (
                entry.model.location(),
                entry.model.forward_headers().to_vec(),
            )
        });
        models.collect()
    }

    /// The formats of the providers, if the node has a model proxy.
    pub fn wires(&self) -> Option<&dyn crate::models::proxy::Wires> {
        self.services.proxy.wires.as_deref()
    }

    /// Closes the breaker of a model and ends its pause; `None` for an unknown model.
    pub fn reset_model(&self, name: &str) -> Option<ModelView> {
        let (gate, now) = (self.services.tools.model(name)?.gate.clone(), self.now());
        // They must not appear blocked while a model takes their calls.
        let forced = self
            .model_tools()
            .filter(|tool| tool.gates.view(&None, now).breaker.mode != Mode::Auto);
        self.force_gates(forced.chain([gate]).collect(), Mode::Auto);
        self.model(name)
    }

    /// Asks a model once, outside any run and any budget; `None` for an unknown model.
    pub async fn try_model(&self, name: &str, prompt: String) -> Option<ModelTried> {
        let spec = self.services.tools.model(name)?.settings.spec.clone();
        let max_output = spec
            .max_output
            .unwrap_or(u64::MAX)
            .min(limits::MODEL_TRY_TOKENS);
        let call = ModelCall {
            model: name.into(),
            estimate: TokenUsage {
                input: prompt.len() as u64 / 2,
                output: max_output,
                ..TokenUsage::default()
            },
            request: ModelRequest {
                messages: vec![Message::User(prompt)],
                max_output,
                ..ModelRequest::default()
            },
            has_fallback: false,
        };
        let how = Calling {
            reasoning: None,
            lenders: &[],
            is_charged: true,
            origin: None,
            labels: &Labels::new(),
            priority: Priority::Normal,
            trace: None,
            timeout: None,
            wait_limit: WaitLimit::of_step(Some(Duration::ZERO)),
            recorder: None,
        };
        let ModelCalled { result, took, .. } =
            models::call(&self.services, None, &call, how, &mut |_| {}).await;
        let answer = result.as_ref().ok();
        Some(ModelTried {
            cost: self
                .model_price(name)
                .zip(answer)
                .and_then(|(price, answer)| price.of_answer(answer)),
            result: result.map_err(|failure| failure.error),
            took,
        })
    }
}
