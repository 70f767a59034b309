//! `testing.models`, which only the node of a testing kit has: the address at which the kit answers for all models.

use std::sync::Arc;

use crane_actors::models::{ModelHeaders, ModelSettings};
use crane_core::model::{ModelSpec, Models, Price};
use crane_core::money::Usd;
use crane_models::{Provider, Wire};

use super::super::reader::Reader;
use super::ModelsConfig;

/// The model of a step that names none, unless the file has one for that.
const DEFAULT: &str = "scripted";
/// What a million tokens of any kind cost with a model that the file does not have, so that budgets of money work.
const DOLLAR: Usd = Usd(1_000_000_000);

/// Reads the setting. With it, the entries that were `configured` in the file lose their addresses and credentials,
/// and entries for all other names and wires replace those from the environment.
pub(in crate::config) fn redirect(
    reader: &mut Reader,
    configured: &[Arc<str>],
    config: &mut ModelsConfig,
) {
    let mut section = reader.section("testing");
    let Some(url) = section.optional("models", Provider::parse_url, ToString::to_string) else {
        return;
    };
    config.models.retain(|name, _| configured.contains(name));
    for (settings, provider) in config.models.values_mut() {
        provider.url.clone_from(&url);
        settings.key = None;
        settings.headers = ModelHeaders::default();
    }
    let entry = |wire: Wire, model: &str| {
        let (url, model) = (url.clone(), model.to_owned());
        (settings(), Provider { wire, url, model })
    };
    let models = &mut config.models;
    if models.values().all(|(_, other)| other.takes_any_model()) {
        config.default = vec![DEFAULT.into()];
        models.insert(DEFAULT.into(), entry(Wire::OpenAi, DEFAULT));
    }
    for wire in Wire::ALL.into_iter().filter(|wire| wire.family() == *wire) {
        let mut others = models.values().map(|(_, other)| other);
        if !others.any(|other| other.takes_any_model() && other.wire.family() == wire) {
            let name = format!("{DEFAULT}-{}", wire.as_str());
            models.insert(name.into(), entry(wire, Provider::ANY_MODEL));
        }
    }
    models.insert(Models::STAND_IN.into(), entry(Wire::OpenAi, DEFAULT));
}

fn settings() -> ModelSettings {
    let price = Price {
        input: DOLLAR,
        cached: DOLLAR,
        output: DOLLAR,
        cache_write: None,
    };
    ModelSettings {
        spec: ModelSpec {
            context: None,
            max_output: None,
            price: Some(price),
        },
        key: None,
        headers: ModelHeaders::default(),
        requests_per_minute: None,
        tokens_per_minute: None,
    }
}
