//! The released methods of `WorkerFrontend`. They convert the released types of tasks and declarations, and call the
//! internal methods.

use std::sync::Arc;
use std::time::Duration;

use crane_actors::workers::declaration::Declaration;
use crane_actors::workers::messages::{
    Entries, GivenTask, StopReason, TaskEnd, TaskReport, TaskToken, WorkerUpdate,
};
use crane_core::ToolName;
use crane_core::workflow::Answer;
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
    /// The tasks of the worker's workflow functions whose recorded calls have changed.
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
        let reply = self.serve_request(update, reports(ends), stop).await?;
        Ok(Worked {
            tasks: reply.tasks.into_iter().map(GivenTask::from).collect(),
            stop: reply.stop,
            refused: reply.refused,
            heartbeat: reply.heartbeat,
            news: reply.news,
        })
    }

    /// Ends tasks; that is durable when this returns. Returns those whose results do not count.
    ///
    /// # Errors
    /// When one of them is not durable within `allowed`; repeating all of them is harmless.
    pub async fn report(
        &self,
        ends: Vec<(TaskToken, TaskEnd)>,
        allowed: Duration,
    ) -> Result<Vec<TaskToken>, RouteError> {
        self.end_tasks(reports(ends), allowed).await
    }

    /// Sends these *entries* (messages from workflow functions) to the owners of their runs, and returns one answer for
    /// each, in order. An entry whose run cannot be reached or written in time gets `later`, and may or may not have
    /// been stored.
    pub async fn enter(&self, sent: Entries) -> Vec<Answer> {
        self.take_entries(sent.into()).await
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

fn reports(ends: Vec<(TaskToken, TaskEnd)>) -> Vec<(TaskToken, TaskReport)> {
    let reports = ends.into_iter().map(|(task, end)| (task, end.into()));
    reports.collect()
}
