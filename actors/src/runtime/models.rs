//! Lists a node's models for operators, makes trial calls to them, and resets their circuit breakers.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::Mode;
use crane_core::event::Labels;
use crane_core::limits;
use crane_core::model::{Completion, Message, ModelCall, ModelRequest, TieredPrice, TokenUsage};
use crane_core::money::Usd;
use crane_core::tenant::Priority;
use crane_core::tool::{ToolCatalog, ToolError};
use serde_json::Value;

use super::Runtime;
use crate::models::{self, Advice, Calling, ModelCalled, ModelLocation, ModelSettings, OnText};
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

/// The outcome of a trial call to a model.
#[derive(Debug)]
pub struct ModelTried {
    /// What the model answered.
    pub result: Result<Completion, ToolError>,
    /// What that cost, if price and usage are known.
    pub cost: Option<Usd>,
    /// Time of the request.
    pub took: Duration,
}

/// How a call outside of any run ended, with what the checks of a model report about it.
#[derive(Debug)]
pub struct ModelAsked {
    /// Its outcome.
    pub tried: ModelTried,
    /// Whether the provider may charge for it.
    pub is_billed: bool,
    /// As [`models::Model::adaptations`], for the request that was sent last.
    pub adaptations: Vec<String>,
    /// What to do about its error.
    pub advice: Option<Advice>,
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
        // Also release the forced breakers of the tools that call models, which must not appear blocked while a model
        // takes their calls.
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
        let asked = self.ask_model(&call, Duration::ZERO, &mut |_| {}).await;
        Some(asked.tried)
    }

    /// Makes a call as a step does, but outside any run and any budget. It waits at most so long for its turn.
    #[doc(hidden)]
    pub async fn ask_model(
        &self,
        call: &ModelCall,
        wait: Duration,
        on_text: OnText<'_>,
    ) -> ModelAsked {
        let how = Calling {
            reasoning: None,
            lenders: &[],
            is_charged: true,
            origin: None,
            labels: &Labels::new(),
            priority: Priority::Normal,
            trace: None,
            timeout: None,
            wait_limit: WaitLimit::of_step(Some(wait)),
            recorder: None,
        };
        let ModelCalled { result, took, .. } =
            models::call(&self.services, None, call, how, on_text).await;
        let entry = self.services.tools.model(&call.model);
        let failure = result.as_ref().err();
        let advice = entry.as_ref().zip(failure).and_then(|(entry, failure)| {
            let headers = entry.settings.headers.0.iter();
            let headers = Vec::from_iter(headers.map(|(name, _)| name.as_str()));
            let error = models::unnamed(&call.model, &failure.error);
            entry.model.advice(&error, &headers)
        });
        let priced = self.model_price(&call.model).zip(result.as_ref().ok());
        ModelAsked {
            is_billed: failure.is_none_or(|failure| failure.is_billed),
            adaptations: entry.map_or_else(Vec::new, |it| it.model.adaptations(&call.request)),
            advice,
            tried: ModelTried {
                cost: priced.and_then(|(price, answer)| price.of_answer(answer)),
                result: result.map_err(|failure| failure.error),
                took,
            },
        }
    }

    /// Whether a step accepts this answer for this schema.
    #[doc(hidden)]
    pub fn fits_schema(&self, schema: &Value, answer: &Value) -> bool {
        let tools = self.services.tools.current();
        tools.check_data(schema, answer).is_empty()
    }
}
