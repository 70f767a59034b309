//! The models of a node, each with all of its settings, and the clients that are made of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_actors::models::{LabelBudget, Model, ModelOptions, ModelSettings};
use crane_core::model::PriceTier;
use crane_models::proxy::ProviderWires;
use crane_models::{Additions, HttpModel, Provider, Timeouts};

/// The models of a node, and the budgets that pay for them.
#[derive(Debug)]
pub(crate) struct ConfiguredModels {
    /// The models, by the name that plans use.
    pub(crate) models: BTreeMap<Arc<str>, ConfiguredModel>,
    /// The model that answers for all other names. Only the node of a testing kit has one.
    pub(crate) stand_in: Option<ConfiguredModel>,
    /// The models of a step that names none, in the order of failover.
    pub(crate) default: Vec<Arc<str>>,
    /// `[budgets.labels]`
    pub(crate) labels: BTreeMap<String, LabelBudget>,
}

/// One model. Where a setting is `None`, its client has the default.
#[derive(Debug)]
pub(crate) struct ConfiguredModel {
    pub(crate) settings: ModelSettings,
    pub(crate) provider: Provider,
    /// The rates that replace the price in `settings` for large requests, in any order.
    pub(crate) tiers: Vec<PriceTier>,
    pub(crate) timeouts: Option<Timeouts>,
    /// What it adds to its requests.
    pub(crate) additions: Option<Additions>,
    /// The headers that it takes from the callers of the model proxy.
    pub(crate) forward_headers: Option<Vec<String>>,
}

impl ConfiguredModels {
    /// The models with their clients, which connect at their first call.
    pub(crate) fn into_options(self) -> ModelOptions {
        let models = self.models.into_iter();
        let models = models.map(|(name, model)| (name, model.into_client()));
        let mut options = ModelOptions {
            planner: None,
            wires: Some(Arc::new(ProviderWires)),
            models: models.collect(),
            default: self.default,
            labels: self.labels,
        };
        if let Some(stand_in) = self.stand_in {
            let (settings, client) = stand_in.into_client();
            options.set_stand_in(settings, client);
        }
        options
    }
}

impl ConfiguredModel {
    /// A model without tiers, whose client has all defaults.
    pub(super) fn new(settings: ModelSettings, provider: Provider) -> Self {
        Self {
            settings,
            provider,
            tiers: Vec::new(),
            timeouts: None,
            additions: None,
            forward_headers: None,
        }
    }

    fn into_client(self) -> (ModelSettings, Arc<dyn Model>) {
        let client = HttpModel::new(self.provider)
            .with_timeouts(self.timeouts.unwrap_or_default())
            .with_forward_headers(self.forward_headers.unwrap_or_default())
            .with_price_tiers(self.tiers)
            .with_additions(self.additions.unwrap_or_default());
        (self.settings, Arc::new(client))
    }
}
