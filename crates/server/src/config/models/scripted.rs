//! Reads `testing.models`, which redirects all model calls to the scripted answers of an SDK's testing kit. Only a node
//! that such a kit starts has this setting.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_actors::models::{ModelHeaders, ModelSettings};
use crane_core::model::{ModelSpec, Price};
use crane_core::money::Usd;
use crane_models::{Provider, Wire};

use super::super::reader::Reader;
use super::{ConfiguredModel, ConfiguredModels, ModelsConfig};

/// The model of a step that names none, unless the file has one for that.
const DEFAULT: &str = "scripted";
/// The price of a million tokens of any kind for a model that is not in the file, so that budgets in dollars work in
/// tests.
const DOLLAR: Usd = Usd(1_000_000_000);

/// Reads the setting. If it is set, the models that were `configured` in the file get the kit's URL and lose their
/// credentials. The models from the environment are replaced by entries that send all other model names and API formats
/// (*wires*) to the kit too.
pub(in crate::config) fn redirect(
    reader: &mut Reader,
    configured: &[Arc<str>],
    config: &mut ModelsConfig,
) {
    let mut section = reader.section("testing");
    let Some(url) = section.optional("models", Provider::parse_url, ToString::to_string) else {
        return;
    };
    let mut redirected = ConfiguredModels::from_released(config);
    let models = &mut redirected.models;
    models.retain(|name, _| configured.contains(name));
    for model in models.values_mut() {
        model.provider.url.clone_from(&url);
        model.settings.key = None;
        model.settings.headers = ModelHeaders::default();
    }
    let kit = |wire: Wire, model: &str| Provider {
        wire,
        url: url.clone(),
        model: model.to_owned(),
    };
    if models
        .values()
        .all(|other| other.provider.takes_any_model())
    {
        redirected.default = vec![DEFAULT.into()];
        add(models, DEFAULT, kit(Wire::OpenAi, DEFAULT));
    }
    for wire in Wire::ALL.into_iter().filter(|wire| wire.family() == *wire) {
        let mut others = models.values().map(|other| &other.provider);
        if !others.any(|other| other.takes_any_model() && other.wire.family() == wire) {
            let name = format!("{DEFAULT}-{}", wire.as_str());
            add(models, &name, kit(wire, Provider::ANY_MODEL));
        }
    }
    redirected.stand_in = Some(ConfiguredModel::new(settings(), kit(Wire::OpenAi, DEFAULT)));
    *config = redirected.into_released();
}

/// Adds a model of the kit. If the file has one of that name, its tiers and the settings of its client stay.
fn add(models: &mut BTreeMap<Arc<str>, ConfiguredModel>, name: &str, provider: Provider) {
    if let Some(model) = models.get_mut(name) {
        model.settings = settings();
        model.provider = provider;
    } else {
        models.insert(name.into(), ConfiguredModel::new(settings(), provider));
    }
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
