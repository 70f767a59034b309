//! A declared tool as the runtime knows it: its definition, its record in the catalog, and its compiled form.
//!
//! Records are stored and sent to other nodes. `codec/definitions.rs` has the form that a definition takes there.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::BreakerPolicy;
use crane_core::concurrency::thread::ThreadSpec;
use crane_core::tool::{ToolError, ToolSpec};
use crane_core::workflow::WorkflowSpec;
use crane_core::{ToolName, limits};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::declaration::ToolRecord;
use super::workflow::Workflow;
use crate::ports::tool::{CallContext, Outcome, Tool};
use crate::tools::entry::ToolEntry;
use crate::tools::plans::ParsedPlan;
use crate::tools::safeguards::Safeguards;
use crate::tools::schema::Schema;

/// The settings that a worker declares for a tool, apart from its input schema.
#[derive(Clone, Debug, PartialEq)]
pub struct ToolDefinition {
    /// What it does, for people and planners.
    pub description: String,
    /// JSON Schema of its output, for people and planners.
    pub output_schema: Option<Value>,
    /// Longest time of a task, from when a worker takes it.
    pub timeout: Duration,
    /// Whether a repeat changes nothing and costs nothing.
    pub pure: bool,
    /// Whether a repeat with the same key has no further effect.
    pub idempotent: bool,
    /// How long a worker may be silent before its tasks are lost.
    pub lease: Duration,
    /// Tasks of one node that workers may hold at once.
    pub max_parallel: Option<usize>,
    /// Tasks that one node gives out in a second.
    pub rate_limit: Option<u32>,
    /// When its breaker opens and closes.
    pub breaker: BreakerPolicy,
    /// Its settings, if it is a workflow.
    pub workflow: Option<Workflow>,
    /// What the tool demands of every call, or how long the workflow waits out an outage.
    pub safeguards: Safeguards,
    /// The raw safeguards that another release wrote, if this release cannot read them completely. They are stored and
    /// forwarded unchanged until a worker declares the tool again.
    pub foreign_safeguards: Option<Value>,
}

impl ToolDefinition {
    /// This definition with other safeguards. A tool that reconciles is neither pure nor idempotent.
    pub(crate) fn with_safeguards(self, safeguards: Safeguards) -> Self {
        Self {
            pure: self.pure && !safeguards.reconciles(),
            idempotent: self.idempotent && !safeguards.reconciles(),
            safeguards,
            foreign_safeguards: None,
            ..self
        }
    }

    /// The definition to store when this one replaces the `stored` record. It inherits the safeguards that it does not
    /// mention.
    pub(crate) fn replacing(&self, stored: Option<&CatalogRecord>) -> Self {
        // Only a tool inherits safeguards, and only from one that is still in use.
        let stored = stored.filter(|stored| !stored.is_deleted && self.workflow.is_none());
        let kept = stored.map(|stored| stored.definition.safeguards.clone());
        let safeguards = self.safeguards.clone().after(kept.unwrap_or_default());
        self.clone().with_safeguards(safeguards)
    }
}

/// All that is known of a declared tool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CatalogRecord {
    /// Its name.
    pub name: ToolName,
    /// Increases with each change. Of two records, the one with the higher revision wins.
    pub revision: i64,
    /// Whether it was deleted. The record stays, so that runs which need the tool wait for it.
    pub is_deleted: bool,
    /// What was last declared.
    #[serde(rename = "declaration")]
    pub definition: ToolDefinition,
    /// The last schemas of its input with their hashes, the newest first.
    pub schemas: Vec<(Arc<str>, Value)>,
}

impl Tool for CatalogRecord {
    fn spec(&self) -> ToolSpec {
        let declared = &self.definition;
        let schema = self.schemas.first().map(|(_, schema)| schema.clone());
        let mut breaker = declared.breaker.clone();
        // The breaker must not count a probe call as failed while it is still within the tool's timeout.
        breaker.permit_deadline = breaker.permit_deadline.max(declared.timeout);
        ToolSpec {
            idempotent: declared.idempotent,
            destructive: !declared.idempotent,
            pure: declared.pure,
            timeout: declared.timeout,
            concurrency: declared.max_parallel.unwrap_or(limits::HELD_TASKS),
            rate_limit: declared.rate_limit,
            breaker,
            workflow: declared.workflow.as_ref().map(|workflow| WorkflowSpec {
                strict: workflow.strict,
                budget: workflow.budget.clone(),
                timeout: workflow.timeout.clone(),
                quiet: workflow.quiet.clone(),
            }),
            ..ToolSpec::new(
                self.name.as_str(),
                &declared.description,
                schema.unwrap_or_default(),
            )
        }
    }

    /// Always fails. Steps and dry runs never call this, because their tasks go to the queues.
    fn call(&self, _: Value, _: CallContext) -> BoxFuture<'static, Result<Outcome, ToolError>> {
        let error = ToolError::permanent("only workers carry this tool out");
        Box::pin(std::future::ready(Err(error)))
    }
}

/// A declared tool, ready for use.
pub(crate) struct DeclaredTool {
    pub(crate) record: Arc<CatalogRecord>,
    /// The record as the view of the tool shows it, so that a view copies no schema.
    pub(crate) shown: Arc<ToolRecord>,
    /// The tool's gate (breaker, concurrency and rate limits) and its metrics.
    pub(crate) entry: Arc<ToolEntry>,
    /// The compiled schemas of the record.
    pub(crate) schemas: Vec<(Arc<str>, Schema)>,
    /// The plan of its runs, if it is a workflow.
    pub(crate) plan: Option<ParsedPlan>,
    /// Its thread, if it is a workflow that has one.
    pub(crate) thread: Option<ThreadSpec>,
}

impl DeclaredTool {
    pub(crate) fn is_workflow(&self) -> bool {
        self.record.definition.workflow.is_some()
    }

    /// The error message for a step that tries to call this workflow, which is not allowed if the workflow has a
    /// thread.
    pub(crate) fn refusal_of_calls(&self) -> Option<String> {
        let name = &self.thread.as_ref().and(Some(&self.record.name))?;
        Some(format!(
            "\"{name}\" has a thread, so nothing may wait for it, or two threads could wait for each other; start it instead, \
             from the function of a workflow, or with the http tool and POST /api/v1/runs"
        ))
    }

    /// The schema with this hash, if it is still kept.
    pub(crate) fn schema(&self, hash: &str) -> Option<&Schema> {
        let found = self.schemas.iter().find(|(known, _)| **known == *hash);
        found.map(|(_, schema)| schema)
    }
}

impl std::fmt::Debug for DeclaredTool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.record.fmt(f)
    }
}
