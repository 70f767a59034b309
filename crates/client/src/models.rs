//! Language models of a server.

use crane_api_types::{LanguageModel, ModelPrompt, ModelTrial, PricedModel};

use super::{Client, Error};

impl Client {
    /// The models, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn models(&self) -> Result<Vec<LanguageModel>, Error> {
        self.get(self.route(&["models"])).await
    }

    /// The same with the tiers of their prices.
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
