//! Converts between [`ConfiguredModels`] and the released [`ModelsConfig`], whose types cannot get new fields.
//!
//! Settings that have no field there are encoded as extra entries of `models`. A price tier is the entry `NAME above
//! TOKENS`, which is the model at the tier's rates. The testing kit's stand-in, which answers for all other model
//! names, is the entry `*`.

use std::sync::Arc;

use crane_actors::models::ModelOptions;
use crane_core::model::{Models, PriceTier};

use crate::config::{ConfiguredModel, ConfiguredModels, ModelsConfig};

/// Stands between the name of a model and the threshold in the name of a tier's entry. No model has a space in its name.
const ABOVE: &str = " above ";

impl ModelsConfig {
    /// The models with their clients, which connect at their first call.
    pub fn options(&self) -> ModelOptions {
        ConfiguredModels::from_released(self).into_options()
    }
}

impl ConfiguredModels {
    /// Reads the models from the released type.
    pub(crate) fn from_released(config: &ModelsConfig) -> Self {
        let entries = config.models.iter();
        let entries = entries.filter(|(name, _)| !name.contains(ABOVE));
        let models = entries.map(|(name, (settings, provider))| {
            let model = ConfiguredModel {
                settings: settings.clone(),
                provider: provider.clone(),
                tiers: tiers_of(config, name),
                timeouts: config.timeouts.get(name).copied(),
                additions: config.additions.get(name).cloned(),
                forward_headers: config.forward_headers.get(name).cloned(),
            };
            (name.clone(), model)
        });
        let mut configured = Self {
            models: models.collect(),
            stand_in: None,
            default: config.default.clone(),
            labels: config.labels.clone(),
        };
        configured.stand_in = configured.models.remove(Models::STAND_IN);
        configured
    }

    /// The models as the released type.
    pub(crate) fn into_released(self) -> ModelsConfig {
        let mut config = ModelsConfig {
            default: self.default,
            labels: self.labels,
            ..ModelsConfig::default()
        };
        for (name, model) in self.models {
            add(&mut config, name, model);
        }
        if let Some(stand_in) = self.stand_in {
            add(&mut config, Models::STAND_IN.into(), stand_in);
        }
        config
    }
}

/// The tiers of a model's price, in no particular order.
fn tiers_of(config: &ModelsConfig, name: &str) -> Vec<PriceTier> {
    let tiers = config.models.iter().filter_map(|(entry, (settings, _))| {
        let above = entry.strip_prefix(name)?.strip_prefix(ABOVE)?;
        Some(PriceTier::new(above.parse().ok()?, settings.spec.price?))
    });
    tiers.collect()
}

/// Adds the entries of a model and of its tiers.
fn add(config: &mut ModelsConfig, name: Arc<str>, model: ConfiguredModel) {
    for tier in &model.tiers {
        let mut settings = model.settings.clone();
        settings.spec.price = Some(tier.price);
        let entry = format!("{name}{ABOVE}{}", tier.above);
        config
            .models
            .insert(entry.into(), (settings, model.provider.clone()));
    }
    if let Some(timeouts) = model.timeouts {
        config.timeouts.insert(name.clone(), timeouts);
    }
    if let Some(additions) = model.additions {
        config.additions.insert(name.clone(), additions);
    }
    if let Some(headers) = model.forward_headers {
        config.forward_headers.insert(name.clone(), headers);
    }
    config.models.insert(name, (model.settings, model.provider));
}

#[cfg(test)]
mod tests {
    use crane_actors::models::{ModelHeaders, ModelSettings};
    use crane_core::model::{ModelSpec, Price};
    use crane_core::money::Usd;
    use crane_models::{Provider, Wire};

    use super::*;

    fn price(rate: u64) -> Price {
        Price {
            input: Usd(rate),
            cached: Usd(rate),
            output: Usd(rate),
            cache_write: None,
        }
    }

    fn entry(rate: u64) -> (ModelSettings, Provider) {
        let settings = ModelSettings {
            spec: ModelSpec {
                context: None,
                max_output: None,
                price: Some(price(rate)),
            },
            key: None,
            headers: ModelHeaders::default(),
            requests_per_minute: None,
            tokens_per_minute: None,
        };
        let provider = Provider {
            wire: Wire::OpenAi,
            url: "http://127.0.0.1:1/v1".parse().unwrap(),
            model: "m".to_owned(),
        };
        (settings, provider)
    }

    #[test]
    fn tiers_and_the_stand_in_are_entries_of_the_released_type() {
        let entries = [("a", 1), ("a above 900", 2), ("*", 3)];
        let released = ModelsConfig {
            models: entries
                .map(|(name, rate)| (name.into(), entry(rate)))
                .into(),
            ..ModelsConfig::default()
        };
        let configured = ConfiguredModels::from_released(&released);
        assert_eq!(configured.models.len(), 1);
        assert_eq!(
            configured.models["a"].tiers,
            [PriceTier::new(900, price(2))]
        );
        assert_eq!(configured.stand_in.as_ref().unwrap().settings, entry(3).0);
        assert_eq!(configured.into_released(), released);
    }
}
