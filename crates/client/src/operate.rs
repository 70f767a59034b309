//! The condition of a server and its cluster, and orders to nodes.

use crane_api_types::{Cluster, Health, Identity, Ready};
use reqwest::{StatusCode, Url};
use serde::de::DeserializeOwned;

use super::{Client, Error, Refusal};

impl Client {
    /// Whether the server responds at all. Nothing is repeated: a health check asks about this moment.
    ///
    /// # Errors
    /// When it does not.
    pub async fn alive(&self) -> Result<(), Error> {
        let url = self.route(&["health", "live"]);
        self.once(self.0.http.get(url)).await.map(drop)
    }

    /// Whether the server is ready for work. Nothing is repeated.
    ///
    /// # Errors
    /// When there is no response, or not that of a node.
    pub async fn readiness(&self) -> Result<Ready, Error> {
        self.checks(self.route(&["health", "ready"])).await
    }

    /// The condition of the server, part by part. Nothing is repeated.
    ///
    /// # Errors
    /// As [`Client::readiness`].
    pub async fn health(&self) -> Result<Health, Error> {
        self.checks(self.route(&["health"])).await
    }

    async fn checks<T: DeserializeOwned>(&self, url: Url) -> Result<T, Error> {
        let response = self.send(self.0.http.get(url)).await?;
        let answer = self.collect(response).await?;
        match self.read(&answer.body) {
            // A node that is not ready or unhealthy sends its checks with 503.
            Err(_) if !answer.status.is_success() => {
                Err(Error::Refused(Box::new(Refusal::read(&answer))))
            }
            read => read,
        }
    }

    /// The name of this client's token, and what it allows.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn me(&self) -> Result<Identity, Error> {
        self.get(self.route(&["me"])).await
    }

    /// The cluster as the server sees it.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn cluster(&self) -> Result<Cluster, Error> {
        self.get(self.route(&["cluster"])).await
    }

    /// The cluster, with the waiting calls and degraded checks of each node that responds.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn cluster_with_reports(&self) -> Result<Cluster, Error> {
        let mut url = self.route(&["cluster"]);
        url.set_query(Some("reports=true"));
        match self.get(url).await {
            // During an upgrade, the node may not know the parameter.
            Err(Error::Refused(refusal)) if refusal.status == StatusCode::BAD_REQUEST => {
                self.cluster().await
            }
            response => response,
        }
    }

    /// Shuts a node down, the server itself unless another one is named.
    ///
    /// # Errors
    /// As [`Client::run`]; `not_found` for an unknown node. A client with several addresses must name the node.
    pub async fn drain(&self, node: Option<&str>) -> Result<(), Error> {
        // A repeat at the next address would shut a second node down.
        if node.is_none() && self.0.servers.len() > 1 {
            return Err(Error::Address {
                text: self.servers(),
                reason: "a drain needs the name of a node, or a single address".to_owned(),
            });
        }
        let url = self.route(&["admin", "drain"]);
        let request = self.0.http.post(url).query(&[("node", node)]);
        self.repeat(request).await.map(drop)
    }

    /// Tells the server that the worker of a session is dead, so that its tasks are lost without waiting for its lease.
    /// Nothing is repeated.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn end_session(&self, session: &str) -> Result<(), Error> {
        let url = self.route(&["workers", session]);
        self.once(self.0.http.delete(url)).await.map(drop)
    }

    /// The value of a metric without labels; `None` when the server has no such metric.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn metric(&self, name: &str) -> Result<Option<f64>, Error> {
        let answer = self.repeat(self.0.http.get(self.url(&["metrics"]))).await?;
        let text = String::from_utf8_lossy(&answer.body);
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        Ok(text.lines().find_map(value))
    }
}
