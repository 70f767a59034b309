//! Erasing runs and tenants.

use crane_api_types::Run;
use crane_core::RunId;

use crate::{Client, Error};

impl Client {
    /// Starts the run that erases an ended run, with all that were made from it, and returns it at once.
    ///
    /// # Errors
    /// `run_not_found`; `conflict` if the run or its parent has not ended; or no response.
    pub async fn erase_run(&self, id: RunId) -> Result<Run, Error> {
        self.erase(self.route(&["runs", &id.to_string(), "erase"]))
            .await
    }

    /// Starts the run that erases a tenant, or returns the one that is doing so.
    ///
    /// # Errors
    /// `conflict` if the node has no tenants; or no response.
    pub async fn erase_tenant(&self, name: &str) -> Result<Run, Error> {
        self.erase(self.route(&["tenants", name, "erase"])).await
    }

    pub(crate) async fn erase(&self, mut url: reqwest::Url) -> Result<Run, Error> {
        url.query_pairs_mut().append_pair("wait", "1ms");
        self.read(&self.repeat(self.0.http.post(url)).await?.body)
    }
}
