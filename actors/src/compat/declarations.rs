//! Keeps the released API for *declarations*, the settings with which a worker registers a tool or a workflow. A tool's
//! *safeguards* are its rules for approval and for reconciling calls.
//!
//! A [`Declaration`] is the packed form of a [`ToolDefinition`], so the codec converts between the two.

use std::sync::Arc;

use crane_core::ToolName;
use crane_core::tool::{ToolError, ToolSpec};
use crane_store::Error;
use futures_util::future::BoxFuture;
use serde_json::Value;

use crate::codec::definitions::{output_schema_of, safeguards_of};
use crate::ports::tool::{CallContext, Outcome, Tool};
use crate::tasks::declaration::{Declaration, DeclareError, Safeguards, ToolRecord};
use crate::tasks::definition::{CatalogRecord, ToolDefinition};
use crate::workers::service::TaskService;

impl Declaration {
    /// JSON Schema of its output, as the worker has sent it.
    pub fn declared_output(&self) -> Option<&Value> {
        output_schema_of(self)
    }

    /// The approval and reconciliation that the tool requires for its calls, or how long the workflow waits for a
    /// model's provider that is down.
    pub fn safeguards(&self) -> Safeguards {
        safeguards_of(self)
    }

    /// This declaration with other safeguards. A tool that reconciles is not idempotent.
    #[must_use]
    pub fn with_safeguards(&self, safeguards: &Safeguards) -> Self {
        let definition = ToolDefinition::from(self.clone());
        definition.with_safeguards(safeguards.clone()).into()
    }
}

#[doc(hidden)]
impl From<CatalogRecord> for ToolRecord {
    fn from(record: CatalogRecord) -> Self {
        Self {
            name: record.name,
            revision: record.revision,
            is_deleted: record.is_deleted,
            declaration: record.definition.into(),
            schemas: record.schemas,
        }
    }
}

#[doc(hidden)]
impl From<ToolRecord> for CatalogRecord {
    fn from(record: ToolRecord) -> Self {
        Self {
            name: record.name,
            revision: record.revision,
            is_deleted: record.is_deleted,
            definition: record.declaration.into(),
            schemas: record.schemas,
        }
    }
}

impl Tool for ToolRecord {
    fn spec(&self) -> ToolSpec {
        CatalogRecord::from(self.clone()).spec()
    }

    fn call(
        &self,
        input: Value,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        CatalogRecord::from(self.clone()).call(input, context)
    }
}

impl TaskService {
    /// Declares a tool with the schema of its input; that is durable when this returns.
    ///
    /// # Errors
    /// A reserved name, an invalid schema, too many tools, or the store fails.
    pub async fn declare(
        &self,
        name: &ToolName,
        declaration: &Declaration,
        schema: &Value,
    ) -> Result<Option<ToolRecord>, DeclareError> {
        let definition = declaration.clone().into();
        let record = self.define(name, &definition, schema).await?;
        Ok(record.map(ToolRecord::from))
    }

    /// Declares a tool for a worker that takes no new runs. Such a declaration does not replace an existing one. Also
    /// returns the hash of the schema.
    ///
    /// # Errors
    /// As [`TaskService::declare`].
    pub async fn declare_older(
        &self,
        name: &ToolName,
        declaration: &Declaration,
        schema: &Value,
    ) -> Result<(Arc<str>, Option<ToolRecord>), DeclareError> {
        let definition = declaration.clone().into();
        let (hash, record) = self.define_older(name, &definition, schema).await?;
        Ok((hash, record.map(ToolRecord::from)))
    }

    /// Deletes a tool; `None` if it was never declared. Steps that need it wait until it is declared again.
    ///
    /// # Errors
    /// A built-in tool, or the store fails.
    pub async fn delete(&self, name: &ToolName) -> Result<Option<ToolRecord>, DeclareError> {
        Ok(self.undefine(name).await?.map(ToolRecord::from))
    }

    /// Accepts a declaration from another node, unless a newer one is known.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn merge(&self, record: &ToolRecord) -> Result<(), Error> {
        self.merge_record(&record.clone().into()).await
    }

    /// All declarations, also the deleted ones.
    pub fn records(&self) -> Vec<Arc<ToolRecord>> {
        let records = self.catalog().into_iter();
        records
            .map(|record| Arc::new(Arc::unwrap_or_clone(record).into()))
            .collect()
    }
}
