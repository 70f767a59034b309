//! Routes a worker's requests about single tasks (results, inputs and input validation) to the nodes that own their
//! runs, and retries while a shard moves.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_actors::workers::messages::{Acknowledgment, TaskReport, TaskToken, parts_of};
use crane_actors::workers::validated::Clearance;
use crane_core::{Json, NodeName, ShardId, limits};
use futures_util::future::join_all;

use super::WorkerFrontend;
use super::calls::WorkCall;
use crate::cluster_view::Place;
use crate::error::{ErrorKind, RouteError};

impl WorkerFrontend {
    /// The node that has the run of a task; `None` while its shard has no owner.
    pub(super) fn owner_of(&self, task: &str) -> Option<NodeName> {
        match parts_of(task) {
            Some((run, _)) => self.owner(run.shard()),
            None => Some(self.me().clone()),
        }
    }

    /// The node that owns a shard; `None` while it has no owner.
    pub(super) fn owner(&self, shard: ShardId) -> Option<NodeName> {
        match self.routing.cluster().place(shard) {
            Place::Local(_) => Some(self.me().clone()),
            Place::Remote { node, .. } => Some(node),
            Place::Unowned => None,
        }
    }

    /// Ends tasks; that is durable when this returns. Returns those whose results do not count.
    ///
    /// # Errors
    /// When one of them is not durable within `allowed`; repeating all of them is harmless.
    #[doc(hidden)]
    pub async fn end_tasks(
        &self,
        mut ends: Vec<(TaskToken, TaskReport)>,
        allowed: Duration,
    ) -> Result<Vec<TaskToken>, RouteError> {
        let reported = async {
            let mut refused = Vec::new();
            loop {
                let mut answers = self.report_once(&ends, allowed).await.into_iter();
                ends.retain(|(task, _)| match answers.next() {
                    Some(Acknowledgment::Durable) => false,
                    Some(Acknowledgment::Stale | Acknowledgment::Unknown) => {
                        refused.push(task.clone());
                        false
                    }
                    Some(Acknowledgment::NotNow) | None => true,
                });
                if ends.is_empty() {
                    return refused;
                }
                self.pause().await;
            }
        };
        let message =
            "a result cannot be stored at the moment; keep all results and send them again";
        let reported = tokio::time::timeout(allowed, reported).await;
        reported.map_err(|_| RouteError::new(ErrorKind::Unavailable, message))
    }

    /// Sends each node its results in one call.
    async fn report_once(
        &self,
        ends: &[(TaskToken, TaskReport)],
        allowed: Duration,
    ) -> Vec<Acknowledgment> {
        let mut answers = vec![Acknowledgment::NotNow; ends.len()];
        let mut by_node: BTreeMap<NodeName, Vec<usize>> = BTreeMap::new();
        for (place, (task, _)) in ends.iter().enumerate() {
            if let Some(node) = self.owner_of(task) {
                by_node.entry(node).or_default().push(place);
            }
        }
        let calls = by_node.into_iter().map(|(node, places)| async move {
            let own = places.iter().map(|place| ends[*place].clone()).collect();
            let given = match node == *self.me() {
                true => self.service.end_tasks(own).await.ok(),
                false => self.call(&node, &WorkCall::Report(own), allowed).await,
            };
            (places, given.unwrap_or_default())
        });
        for (places, given) in join_all(calls).await {
            for (place, answer) in places.into_iter().zip(given) {
                answers[place] = answer;
            }
        }
        answers
    }

    /// The input of a task; `None` if the task is unknown or has ended.
    ///
    /// # Errors
    /// When no node can return it at the moment.
    pub async fn input(&self, task: &str) -> Result<Option<Json>, RouteError> {
        let read = async {
            loop {
                let answer = match self.owner_of(task) {
                    Some(node) if node == *self.me() => Some(self.service.input(task).await),
                    Some(node) => {
                        self.call(&node, &WorkCall::Input(task.into()), limits::CALL_WAIT)
                            .await
                    }
                    None => None,
                };
                match answer {
                    Some(Ok(input)) => return Some(input),
                    Some(Err(
                        Acknowledgment::Stale | Acknowledgment::Durable | Acknowledgment::Unknown,
                    )) => return None,
                    Some(Err(Acknowledgment::NotNow)) | None => {}
                }
                self.pause().await;
            }
        };
        let read = tokio::time::timeout(limits::CALL_WAIT, read).await;
        read.map_err(|_| {
            RouteError::new(
                ErrorKind::Unavailable,
                "the input cannot be read at the moment; try again",
            )
        })
    }

    /// Whether a task may run with this validated input. If not, its attempt has ended.
    ///
    /// # Errors
    /// When no node can tell at the moment, or the owner of the run is of an earlier release.
    #[doc(hidden)]
    pub async fn may_run(&self, task: &str, input: Json) -> Result<bool, RouteError> {
        let call = WorkCall::Validated(task.into(), input.clone());
        let too_old = |_| {
            let problem =
                "the node of this run is of an earlier release, and takes no validated input";
            RouteError::new(ErrorKind::NotFound, problem)
        };
        let asked = async {
            loop {
                let answer = match self.owner_of(task) {
                    Some(node) if node == *self.me() => {
                        Some(self.service.judge_validated(task, input.clone()).await)
                    }
                    Some(node) => {
                        let called = self.call_if_known(&node, &call, limits::CALL_WAIT);
                        called.await.map_err(too_old)?
                    }
                    None => None,
                };
                match answer {
                    Some(Clearance::Run) => return Ok(true),
                    Some(Clearance::Ended) => break,
                    Some(_) | None => self.pause().await,
                }
            }
            Ok::<_, RouteError>(false)
        };
        let message = "the input cannot be judged at the moment; try again";
        let asked = tokio::time::timeout(limits::CALL_WAIT, asked).await;
        asked.map_err(|_| RouteError::new(ErrorKind::Unavailable, message))?
    }

    pub(super) async fn pause(&self) {
        self.routing.cluster().refresh();
        tokio::time::sleep(limits::TASK_SWEEP).await;
    }
}
