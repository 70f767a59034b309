//! Stored plans of a server.

use crane_api_types::{NEXT, StoredPlan, StoredPlanSummary};
use crane_core::limits::PAGE_RUNS;
use serde_json::Value;

use super::{Client, Error};

impl Client {
    /// Stores a plan under a name, in place of the one that has it. [`crate::NewRun::stored_plan`] starts a
    /// run of it.
    ///
    /// # Errors
    /// The server's refusal with its findings; or no response.
    pub async fn put_plan(&self, name: &str, plan: &Value) -> Result<StoredPlanSummary, Error> {
        let url = self.route(&["plans", name]);
        let answer = self.repeat(self.0.http.put(url).json(plan)).await?;
        self.read(&answer.body)
    }

    /// All stored plans without their texts, by name.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn plans(&self) -> Result<Vec<StoredPlanSummary>, Error> {
        let mut plans = Vec::new();
        let mut next: Option<String> = None;
        loop {
            let mut url = self.route(&["plans"]);
            url.query_pairs_mut()
                .append_pair("limit", &PAGE_RUNS.to_string())
                .extend_pairs(next.iter().map(|name| ("before", name)));
            let answer = self.repeat(self.0.http.get(url)).await?;
            let page: Vec<StoredPlanSummary> = self.read(&answer.body)?;
            plans.extend(page);
            let header = answer.headers.get(NEXT);
            next = header.and_then(|name| Some(name.to_str().ok()?.to_owned()));
            if next.is_none() {
                return Ok(plans);
            }
        }
    }

    /// A stored plan.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown name.
    pub async fn plan(&self, name: &str) -> Result<StoredPlan, Error> {
        self.get(self.route(&["plans", name])).await
    }

    /// Deletes a stored plan and returns what it was. Runs that started with it continue.
    ///
    /// # Errors
    /// As [`Client::plan`].
    pub async fn delete_plan(&self, name: &str) -> Result<StoredPlanSummary, Error> {
        let url = self.route(&["plans", name]);
        let answer = self.repeat(self.0.http.delete(url)).await?;
        self.read(&answer.body)
    }
}
