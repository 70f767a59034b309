//! Language models of a server.

use std::time::Duration;

use crane_api_types::{
    LanguageModel, ModelCheckBudget, ModelChecks, ModelPrompt, ModelTrial, PricedModel,
};

use super::{Client, Error};

/// How long a server may take for all checks of a model: more than their requests take with the default `timeout`.
const CHECKING: Duration = Duration::from_secs(2 * 3600);

impl Client {
    /// The models, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn models(&self) -> Result<Vec<LanguageModel>, Error> {
        self.get(self.route(&["models"])).await
    }

    /// The language models with the tiers of their prices.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn priced_models(&self) -> Result<Vec<PricedModel>, Error> {
        self.get(self.route(&["models"])).await
    }

    /// Asks a model once, outside any run. The call is not repeated when its response was lost.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown model.
    pub async fn try_model(&self, name: &str, prompt: &ModelPrompt) -> Result<ModelTrial, Error> {
        let url = self.route(&["models", name, "try"]);
        let answer = self.once(self.0.http.post(url).json(prompt)).await?;
        self.read(&answer.body)
    }

    /// What [`Client::check_model`] will spend.
    ///
    /// # Errors
    /// As [`Client::try_model`].
    #[doc(hidden)]
    pub async fn model_check_budget(&self, name: &str) -> Result<ModelCheckBudget, Error> {
        self.get(self.route(&["models", name, "checks"])).await
    }

    /// Checks whether a model does what steps need. The call is not repeated when its response was lost.
    ///
    /// # Errors
    /// As [`Client::try_model`].
    #[doc(hidden)]
    pub async fn check_model(&self, name: &str) -> Result<ModelChecks, Error> {
        let url = self.route(&["models", name, "checks"]);
        let patient = self.patient(CHECKING)?;
        self.read(&patient.once(patient.0.http.post(url)).await?.body)
    }

    /// Closes the breaker of a model.
    ///
    /// # Errors
    /// As [`Client::try_model`].
    pub async fn reset_model(&self, name: &str) -> Result<LanguageModel, Error> {
        let url = self.route(&["models", name, "reset"]);
        let answer = self.repeat(self.0.http.post(url)).await?;
        self.read(&answer.body)
    }
}
