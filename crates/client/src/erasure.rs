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
        self.erase(&["runs", &id.to_string(), "erase"]).await
    }

    /// Starts the run that erases a tenant, or returns the one that is doing so.
    ///
    /// # Errors
    /// `conflict` if the node has no tenants; or no response.
    pub async fn erase_tenant(&self, name: &str) -> Result<Run, Error> {
        self.erase(&["tenants", name, "erase"]).await
    }

    async fn erase(&self, route: &[&str]) -> Result<Run, Error> {
        let mut url = self.route(route);
        url.set_query(Some("wait=1ms"));
        self.read(&self.repeat(self.0.http.post(url)).await?.body)
    }
}
