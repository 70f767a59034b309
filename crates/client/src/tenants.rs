//! Tenants: their load, their costs and their weights.

use crane_api_types::{Tenant, TenantSettings};

use super::{Client, Error};

impl Client {
    /// The first `limit` tenants that have a load, a cost today or a weight. `sort` is `name`, `wait`, `runs` or `cost`.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn tenants(&self, sort: &str, limit: usize) -> Result<Vec<Tenant>, Error> {
        let mut url = self.route(&["tenants"]);
        url.query_pairs_mut()
            .append_pair("sort", sort)
            .append_pair("limit", &limit.to_string());
        self.get(url).await
    }

    /// One tenant, which need not have any run.
    ///
    /// # Errors
    /// As [`Client::run`]; `conflict` if the server has no tenants.
    pub async fn tenant(&self, name: &str) -> Result<Tenant, Error> {
        self.get(self.route(&["tenants", name])).await
    }

    /// Sets the weight of a tenant on all nodes.
    ///
    /// # Errors
    /// As [`Client::tenant`]; the weight is not from 1 to 1,000.
    pub async fn set_tenant(&self, name: &str, weight: u32) -> Result<Tenant, Error> {
        let request = self.0.http.put(self.route(&["tenants", name]));
        let answer = self
            .repeat(request.json(&TenantSettings { weight }))
            .await?;
        self.read(&answer.body)
    }
}
