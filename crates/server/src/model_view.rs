//! Shows, tries and resets models in the same way for the command line and the API. The error of each function is the
//! message about an unknown model.

use crane_actors::Runtime;
use crane_actors::runtime::ModelView;
use crane_api_types::{
    LanguageModel, ModelPrice, ModelPriceTier, ModelPrompt, ModelTokens, ModelTrial, PricedModel,
};
use crane_core::model::{Price, TieredPrice, TokenUsage};

use crate::tool_view;

/// What to do on a node without models.
pub const NO_MODELS: &str =
    "no models are configured; add [models.NAME] with wire, url and model to crane.toml";
const GREETING: &str = "Reply with a short greeting.";

pub(crate) fn list(runtime: &Runtime) -> Vec<PricedModel> {
    let models = runtime.models().into_iter();
    models.map(|view| priced(runtime, view)).collect()
}

pub(crate) fn reset(runtime: &Runtime, name: &str) -> Result<PricedModel, String> {
    runtime
        .reset_model(name)
        .map(|view| priced(runtime, view))
        .ok_or_else(|| unknown(runtime, name))
}

pub(crate) async fn trial(
    runtime: &Runtime,
    name: &str,
    asked: ModelPrompt,
) -> Result<ModelTrial, String> {
    let prompt = asked.prompt.unwrap_or_else(|| GREETING.to_owned());
    let tried = runtime
        .try_model(name, prompt)
        .await
        .ok_or_else(|| unknown(runtime, name))?;
    let answer = tried.result.as_ref().ok();
    Ok(ModelTrial {
        success: answer.is_some(),
        text: answer.map(|answer| answer.reply.text.clone()),
        stop: answer.map(|answer| answer.stop.as_str().to_owned()),
        usage: answer.and_then(|answer| answer.usage).map(tokens),
        cost_usd: tried.cost.map(|cost| cost.dollars()),
        error: tried.result.err().map(|error| error.to_string()),
        duration_ms: tool_view::milliseconds(tried.took),
    })
}

pub(crate) fn tokens(usage: TokenUsage) -> ModelTokens {
    ModelTokens {
        input: usage.input,
        cached: usage.cached,
        output: usage.output,
        reasoning: usage.reasoning,
    }
}

pub(crate) fn unknown(runtime: &Runtime, name: &str) -> String {
    let names: Vec<_> = runtime
        .models()
        .into_iter()
        .map(|model| model.name)
        .collect();
    match names.is_empty() {
        true => format!("unknown model {name:?}; {NO_MODELS}"),
        false => format!(
            "unknown model {name:?}; the models are {}",
            names.join(", ")
        ),
    }
}

fn priced(runtime: &Runtime, view: ModelView) -> PricedModel {
    let price = runtime.model_price(&view.name);
    let tiers = price.iter().flat_map(TieredPrice::tiers);
    let tiers = tiers.map(|tier| ModelPriceTier::new(tier.above, rates(tier.price)));
    PricedModel::new(model(view), tiers.collect())
}

fn rates(price: Price) -> ModelPrice {
    ModelPrice {
        input: price.input.dollars(),
        cached: price.cached.dollars(),
        output: price.output.dollars(),
        cache_write: price.cache_write.map(|price| price.dollars()),
    }
}

fn model(view: ModelView) -> LanguageModel {
    let (spec, gate) = (view.settings.spec, view.gate);
    LanguageModel {
        name: view.name.to_string(),
        wire: view.location.wire,
        url: view.location.url,
        model: view.location.model,
        default: view.is_default,
        context: spec.context,
        max_output: spec.max_output,
        price: spec.price.map(rates),
        requests_per_minute: view.settings.requests_per_minute,
        tokens_per_minute: view.settings.tokens_per_minute,
        breaker: tool_view::breaker(&gate.breaker),
        paused_until: gate.paused_until,
        running: gate.running,
        waiting: gate.waiting,
        last_error: gate
            .last_error
            .map(|error| tool_view::failure(&error, None)),
    }
}
