//! Commands for a run, sent to the node that has it.

use std::sync::Arc;

use bytes::Bytes;
use crane_core::run::{Control, RetryOptions};
use crane_core::{Address, RunCommand, RunId};

use super::Router;
use crate::error::RouteError;
use crate::protocol::Request;

impl Router {
    /// Applies a command to a run, and returns the run as JSON text once that is durable. `by` is the name of the
    /// person or client that asks, if it has one.
    ///
    /// # Errors
    /// There is no such run, it refuses the command, or no node can apply it at the moment. That includes an owner of
    /// an earlier version that does not know the command.
    pub async fn command(
        &self,
        id: RunId,
        command: RunCommand,
        by: Option<Arc<str>>,
    ) -> Result<Bytes, RouteError> {
        self.change(id, Request::Command(command, by)).await
    }

    /// Cancels a run. Repeating it is harmless.
    ///
    /// # Errors
    /// As [`Router::command`]; the run has ended already.
    pub async fn cancel(&self, id: RunId, by: Option<Arc<str>>) -> Result<Bytes, RouteError> {
        self.command(id, RunCommand::Cancel, by).await
    }

    /// Opens a failed or cancelled run again.
    ///
    /// # Errors
    /// As [`Router::command`]; the run has not ended or has completed, or `options` lack a step of unknown outcome.
    pub async fn retry(
        &self,
        id: RunId,
        options: Box<RetryOptions>,
        by: Option<Arc<str>>,
    ) -> Result<Bytes, RouteError> {
        self.command(id, RunCommand::Retry(options), by).await
    }

    /// Pauses or resumes a run, or repeats its failed undos.
    ///
    /// # Errors
    /// As [`Router::command`]; the status of the run does not allow that.
    pub async fn control(
        &self,
        id: RunId,
        control: Control,
        by: Option<Arc<str>>,
    ) -> Result<Bytes, RouteError> {
        self.command(id, control.into(), by).await
    }

    /// Makes the next attempt of a step due now.
    ///
    /// # Errors
    /// As [`Router::command`]; there is no such step, or it does not wait for another attempt.
    pub async fn try_now(
        &self,
        id: RunId,
        step: Address,
        by: Option<Arc<str>>,
    ) -> Result<Bytes, RouteError> {
        self.command(id, RunCommand::TryNow(step), by).await
    }
}
