//! Starts the *job*, an internal run, that erases a run, a thread or a tenant. Each run of a thread is one of its
//! *turns*, and `Thread::line` is the thread's id.

use crane_actors::erasure::Subject;
use crane_actors::submit::{self, Derived};
use crane_core::concurrency::thread::Thread;
use crane_core::run::view::ValueBudget;
use crane_core::{RunId, RunStatus};
use serde_json::json;

use super::{Accepted, Router};
use crate::error::{ErrorKind, RouteError};
use crate::protocol::{By, Wait};

impl Router {
    /// Submits the job that erases an ended run, and all runs that were derived from it. `wait` as in
    /// [`Router::route_submit`].
    ///
    /// # Errors
    /// There is no such run, it or its parent has not ended, or no node accepts the job.
    pub async fn erase_run(
        &self,
        id: RunId,
        by: By,
        wait: Option<Wait>,
    ) -> Result<Accepted, RouteError> {
        let summary = self.runtime.summary(id).await?;
        check_ended(id, summary.ok_or_else(|| RouteError::not_found(id))?.status)?;
        if let Some(parent) = self.unfinished_parent(id).await? {
            let message = format!(
                "the run is a child of run {parent}, which has not ended; erase that run when it has"
            );
            return Err(conflict(id, message));
        }
        self.start_erasure(Subject::Run(id), None, by, wait).await
    }

    async fn unfinished_parent(&self, id: RunId) -> Result<Option<RunId>, RouteError> {
        let run = match Box::pin(self.runtime.load(id)).await {
            // A run whose events cannot be read must be erasable all the same.
            Err(error) if error.is_damage() => None,
            run => run?,
        };
        let Some(parent) = run.and_then(|run| run.parent().map(|order| order.parent)) else {
            return Ok(None);
        };
        let summary = self.runtime.summary(parent).await?;
        Ok(summary.filter(|of| !of.status.is_ended()).map(|_| parent))
    }

    /// Submits the job that erases a thread, or only its run `turn`. `wait` as in [`Router::route_submit`].
    ///
    /// # Errors
    /// The thread has no such turn, the turn has not ended, or no node accepts the job.
    pub async fn erase_thread(
        &self,
        thread: &Thread,
        turn: Option<RunId>,
        by: By,
        wait: Option<Wait>,
    ) -> Result<Accepted, RouteError> {
        if !self.is_alone {
            Box::pin(self.runtime.check_upgraded()).await?;
        }
        let mut subject = Subject::Thread(thread.line());
        if let Some(id) = turn {
            if !self.runtime.has_turn(thread, id).await? {
                let message = format!("the thread has no turn with run {id}; look at its turns");
                let error = RouteError::new(ErrorKind::NotFound, message);
                return Err(error.with(json!({ "run_id": id })));
            }
            if let Some(summary) = self.runtime.summary(id).await? {
                check_ended(id, summary.status)?;
            }
            subject = Subject::Turn(thread.line(), id);
        }
        self.start_erasure(subject, None, by, wait).await
    }

    /// Submits the job that erases a tenant, or returns the one that is doing so. `wait` as in
    /// [`Router::route_submit`].
    ///
    /// # Errors
    /// The node has no tenants, or no node accepts the job.
    pub async fn erase_tenant(
        &self,
        name: &str,
        by: By,
        wait: Option<Wait>,
    ) -> Result<Accepted, RouteError> {
        let job = self.routing.new_id();
        let Some(first) = Box::pin(self.runtime.begin_erasure(name, job)).await? else {
            let message = "this node has no tenants; set tenants.label, or erase single runs";
            return Err(RouteError::new(ErrorKind::Conflict, message));
        };
        if first != job {
            return self.earlier_job(first, wait).await;
        }
        let subject = Subject::Tenant(name.to_owned());
        let started = self.start_erasure(subject, Some(job), by, wait).await;
        if started.is_err() {
            // If the job was created despite the error, it blocks the tenant's runs again when it begins its work.
            Box::pin(self.runtime.withdraw_erasure(name, job)).await;
        }
        started
    }

    async fn earlier_job(&self, id: RunId, wait: Option<Wait>) -> Result<Accepted, RouteError> {
        if let Some(wait) = wait {
            let until = tokio::time::Instant::now() + wait.at_most;
            Box::pin(self.until_ended(id, until, wait, crate::View::Whole)).await;
        }
        let run = self.load(id, ValueBudget::default()).await?;
        let message = "another request is starting to erase this tenant; try again";
        Ok(Accepted {
            id,
            created: false,
            run: run.ok_or_else(|| RouteError::new(ErrorKind::Unavailable, message))?,
        })
    }

    async fn start_erasure(
        &self,
        subject: Subject,
        id: Option<RunId>,
        by: By,
        wait: Option<Wait>,
    ) -> Result<Accepted, RouteError> {
        let request = submit::Request {
            id,
            derived: Some(Box::new(Derived::Erase(subject.clone()))),
            by: by.clone(),
            ..submit::Request::default()
        };
        let job = Box::pin(self.route_submit(request, wait)).await?;
        self.runtime.note_erasure(&subject, job.id, by);
        Ok(job)
    }
}

fn check_ended(id: RunId, status: RunStatus) -> Result<(), RouteError> {
    if status.is_ended() {
        return Ok(());
    }
    let status = status.as_str();
    let message = format!("the run is {status}; cancel it, or erase it when it has ended");
    Err(conflict(id, message))
}

fn conflict(id: RunId, message: String) -> RouteError {
    RouteError::new(ErrorKind::Conflict, message).with(json!({ "run_id": id }))
}
