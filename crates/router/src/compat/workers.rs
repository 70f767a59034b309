//! The released methods of `WorkerFrontend`. They convert the released types of tasks and declarations, and call the
//! internal methods.

use std::sync::Arc;
use std::time::Duration;

use crane_actors::workers::declaration::Declaration;
use crane_actors::workers::messages::{GivenTask, StopReason, TaskEnd, TaskToken, WorkerUpdate};
use crane_core::ToolName;
use serde_json::Value;

use crate::error::RouteError;
use crate::frontend::WorkerFrontend;

/// The answer to a request of a worker.
#[derive(Debug)]
pub struct Worked {
    /// Its new tasks.
    pub tasks: Vec<GivenTask>,
    /// The tasks that it has to stop.
    pub stop: Vec<(TaskToken, StopReason)>,
    /// The tasks whose results do not count.
    pub refused: Vec<TaskToken>,
    /// How often it has to send a request while it holds tasks.
    pub heartbeat: Duration,
    /// Its functions whose records have changed.
    pub news: Vec<TaskToken>,
}

impl WorkerFrontend {
    /// Carries out a request with its results. A poll is answered early when `stop` resolves.
    ///
    /// # Errors
    /// A result cannot be made durable at the moment, or there are too many sessions. The request is to be repeated.
    pub async fn work(
        &self,
        update: WorkerUpdate,
        ends: Vec<(TaskToken, TaskEnd)>,
        stop: impl Future<Output = ()>,
    ) -> Result<Worked, RouteError> {
        let reply = self.serve_request(update, ends, stop).await?;
        Ok(Worked {
            tasks: reply.tasks.into_iter().map(GivenTask::from).collect(),
            stop: reply.stop,
            refused: reply.refused,
            heartbeat: reply.heartbeat,
            news: reply.news,
        })
    }

    /// Declares a tool; that is durable when this returns. Returns the hash of its schema.
    ///
    /// # Errors
    /// A reserved name, an invalid schema, too many tools, or the store fails.
    pub async fn declare(
        &self,
        name: &ToolName,
        declaration: &Declaration,
        schema: &Value,
    ) -> Result<Option<Arc<str>>, RouteError> {
        self.define(name, &declaration.clone().into(), schema).await
    }

    /// Declares a tool for a worker that takes no new runs: a tool that is declared only gets one more schema.
    ///
    /// # Errors
    /// As [`WorkerFrontend::declare`].
    pub async fn declare_older(
        &self,
        name: &ToolName,
        declaration: &Declaration,
        schema: &Value,
    ) -> Result<Arc<str>, RouteError> {
        self.define_older(name, &declaration.clone().into(), schema)
            .await
    }
}
