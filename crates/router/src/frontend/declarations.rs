//! Replicates workers' tool declarations to all nodes. Reachable nodes get them at once, and the others when nodes
//! compare their catalogs.

use std::sync::Arc;

use crane_actors::workers::declaration::DeclareError;
use crane_actors::workers::definition::{CatalogRecord, ToolDefinition};
use crane_core::{ToolName, limits};
use serde_json::Value;
use tokio::time::Instant;

use super::WorkerFrontend;
use super::calls::WorkCall;
use crate::error::{ErrorKind, RouteError};

impl WorkerFrontend {
    /// Declares a tool; that is durable when this returns. Returns the hash of its schema.
    ///
    /// # Errors
    /// A reserved name, an invalid schema, too many tools, or the store fails.
    #[doc(hidden)]
    pub async fn define(
        &self,
        name: &ToolName,
        definition: &ToolDefinition,
        schema: &Value,
    ) -> Result<Option<Arc<str>>, RouteError> {
        let record = self.service.define(name, definition, schema).await?;
        let hash = record
            .as_ref()
            .and_then(|record| Some(record.schemas.first()?.0.clone()));
        self.announce(record).await;
        Ok(hash)
    }

    /// Declares a tool for a worker that takes no new runs. If the tool is declared already, this only adds a schema.
    ///
    /// # Errors
    /// As [`WorkerFrontend::define`].
    #[doc(hidden)]
    pub async fn define_older(
        &self,
        name: &ToolName,
        definition: &ToolDefinition,
        schema: &Value,
    ) -> Result<Arc<str>, RouteError> {
        let (hash, record) = self.service.define_older(name, definition, schema).await?;
        self.announce(record).await;
        Ok(hash)
    }

    /// Deletes a declared tool; that is durable when this returns.
    ///
    /// # Errors
    /// A built-in tool, or the store fails.
    pub async fn delete(&self, name: &ToolName) -> Result<(), RouteError> {
        self.announce(self.service.undefine(name).await?).await;
        Ok(())
    }

    async fn announce(&self, record: Option<CatalogRecord>) {
        if let Some(record) = record {
            self.call_all(&WorkCall::Merge(Box::new(record)), limits::DECLARATION_SYNC)
                .await;
        }
    }

    /// Gets the declarations that this node has missed: from each node that appears, and from all now and then. Runs
    /// until it is dropped.
    pub async fn keep_declarations(&self) {
        let (mut compared, mut since) = (Vec::new(), Instant::now());
        loop {
            if since.elapsed() >= limits::DECLARATION_SYNC {
                (compared, since) = (Vec::new(), Instant::now());
            }
            let mut peers = self.peers();
            compared.retain(|node| peers.contains(node));
            peers.retain(|node| !compared.contains(node));
            for node in peers {
                let known = self.service.catalog().into_iter();
                let call = WorkCall::Records(
                    known
                        .map(|record| (record.name.clone(), record.revision))
                        .collect(),
                );
                let newer: Option<Vec<CatalogRecord>> =
                    self.call(&node, &call, limits::DECLARATION_SYNC).await;
                compared.extend(newer.is_some().then_some(node));
                for record in newer.unwrap_or_default() {
                    if let Err(error) = self.service.merge_record(&record).await {
                        tracing::warn!(tool = %record.name, %error, "a declaration of another node was not stored");
                    }
                }
            }
            tokio::time::sleep(limits::DIAL_PAUSE).await;
        }
    }
}

impl From<DeclareError> for RouteError {
    fn from(error: DeclareError) -> Self {
        match error {
            DeclareError::Invalid(finding) => Self::invalid(&[finding]),
            DeclareError::Store(error) => error.into(),
            DeclareError::Reserved(_) | DeclareError::OfServer(_) | DeclareError::TooMany => {
                Self::new(ErrorKind::Conflict, error.to_string())
            }
        }
    }
}
