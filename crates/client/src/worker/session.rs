//! The session of a worker: what it holds, its open poll, and its reports beside that.
//!
//! A poll is only sent when the one before has ended, so its `holding` names every task that has arrived.

use std::collections::{HashMap, HashSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use crane_api_types::{TaskNotice, TaskResult, WorkRequest, WorkResponse};
use crane_core::{RunId, limits};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Fuse, FusedFuture as _};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::LateResult;
use super::call::{Calls, TaskOutcome};
use super::nodes::Nodes;
use crate::Error;

type Exchange = BoxFuture<'static, Result<WorkResponse, Error>>;

/// One start of a worker. A task moves from `running` over `finished` to `sent`.
pub(super) struct Session {
    nodes: Arc<Nodes>,
    calls: Arc<Calls>,
    /// What each request contains.
    identity: WorkRequest,
    /// 0 once it leaves.
    parallel: usize,
    heartbeat: Duration,
    tasks: JoinSet<(String, Option<TaskOutcome>)>,
    running: HashMap<String, AbortHandle>,
    finished: VecDeque<TaskResult>,
    sent: Vec<TaskResult>,
    /// When to report the free slots, also without a result.
    report_at: Option<Instant>,
    /// Run, step and tool of the tasks that it holds.
    names: HashMap<String, (RunId, String, String)>,
    on_late_result: fn(LateResult<'_>),
}

impl Session {
    pub(super) fn new(
        nodes: Arc<Nodes>,
        calls: Arc<Calls>,
        identity: WorkRequest,
        parallel: usize,
        on_late_result: fn(LateResult<'_>),
    ) -> Self {
        Self {
            nodes,
            calls,
            identity,
            parallel,
            heartbeat: limits::TASK_LEASE / limits::HEARTBEATS,
            tasks: JoinSet::new(),
            running: HashMap::new(),
            finished: VecDeque::new(),
            sent: Vec::new(),
            report_at: None,
            names: HashMap::new(),
            on_late_result,
        }
    }

    /// Works until `stop`, and then until it holds nothing or `grace` is over.
    pub(super) async fn serve(
        &mut self,
        stop: impl Future<Output = ()>,
        grace: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let (mut stop, mut grace) = (pin!(stop), pin!(grace));
        let mut poll = self.ask();
        let mut report = Fuse::terminated();
        while self.parallel > 0 || self.holding().next().is_some() {
            let now = Instant::now();
            let is_due = !self.finished.is_empty() || self.report_at.is_some_and(|at| at <= now);
            if is_due && report.is_terminated() {
                report = self.report().fuse();
            }
            let due = self.report_at.filter(|_| report.is_terminated());
            tokio::select! {
                response = &mut poll => {
                    self.take(response?);
                    poll = self.ask();
                }
                response = &mut report => self.reported(response)?,
                Some(joined) = self.tasks.join_next() => {
                    if let Ok((task, outcome)) = joined {
                        self.finish(task, outcome);
                    }
                }
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
                () = &mut stop, if self.parallel > 0 => (self.parallel, self.report_at) = (0, Some(now)),
                () = &mut grace, if self.parallel == 0 => break,
            }
        }
        Ok(())
    }

    /// Stops and releases the tasks that still run, and sends the last results.
    pub(super) async fn close(&mut self) -> Result<(), Error> {
        self.parallel = 0;
        self.tasks.abort_all();
        while let Some(joined) = self.tasks.join_next().await {
            if let Ok((task, outcome)) = joined {
                self.finish(task, outcome);
            }
        }
        self.finished.extend(self.sent.drain(..));
        while !self.finished.is_empty() {
            self.report().await?;
            self.sent.clear();
        }
        let request = WorkRequest {
            release: self.running.keys().cloned().collect(),
            // As a poll it also gives back the tasks of an answer that was on its way.
            wait: Some("1ms".to_owned()),
            closing: true,
            ..self.request()
        };
        self.post(request, limits::WORKER_CLOSE).await.map(drop)
    }

    fn holding(&self) -> impl Iterator<Item = &String> {
        let results = self.finished.iter().chain(&self.sent);
        self.running
            .keys()
            .chain(results.map(|result| &result.task))
    }

    fn request(&self) -> WorkRequest {
        let busy = self.running.len() + self.finished.len();
        WorkRequest {
            slots: Some(self.parallel.saturating_sub(busy)),
            holding: Some(self.holding().cloned().collect()),
            ..self.identity.clone()
        }
    }

    fn post(&self, request: WorkRequest, limit: Duration) -> Exchange {
        let nodes = self.nodes.clone();
        Box::pin(async move {
            let sending = nodes.send(|node| {
                let url = node.route(&["work"]);
                node.0.http.post(url).json(&request).timeout(limit)
            });
            sending.await
        })
    }

    /// The next poll, which is the heartbeat as well.
    fn ask(&self) -> Exchange {
        let wait = match self.holding().next() {
            // Leaves the time to notice a node that hangs, and to reach another one within the lease.
            Some(_) => self.heartbeat / 2,
            None => limits::IDLE_POLL_WAIT,
        };
        let request = WorkRequest {
            wait: Some(format!("{}ms", wait.as_millis())),
            ..self.request()
        };
        let earliest = Instant::now() + limits::WORKER_PAUSE;
        let asking = self.post(request, wait + self.heartbeat);
        Box::pin(async move {
            let response = asking.await?;
            // A node that stops answers at once.
            if response.tasks.is_empty() && response.stop.is_empty() {
                sleep_until(earliest).await;
            }
            Ok(response)
        })
    }

    /// Sends the free slots, and as many results as fit into a request.
    fn report(&mut self) -> Exchange {
        let mut bytes = 0;
        let fitting = self.finished.iter().take_while(|result| {
            let is_first = bytes == 0;
            bytes += serde_json::to_vec(result).map_or(0, |json| json.len());
            is_first || bytes <= limits::TASK_INPUT_BYTES
        });
        let count = fitting.count();
        self.sent = self.finished.drain(..count).collect();
        self.report_at = None;
        let request = WorkRequest {
            results: self.sent.clone(),
            ..self.request()
        };
        self.post(request, self.heartbeat * limits::HEARTBEATS)
    }

    fn reported(&mut self, response: Result<WorkResponse, Error>) -> Result<(), Error> {
        let sent = std::mem::take(&mut self.sent);
        if !sent.is_empty() {
            // The report may have overtaken a poll with fewer slots.
            self.report_at
                .get_or_insert(Instant::now() + limits::WORKER_PAUSE);
        }
        match response {
            Ok(response) => {
                self.note_late(&response.refused, sent.iter());
                self.take(response);
            }
            Err(error) if sent.iter().all(|result| result.output.is_none()) => return Err(error),
            // An output that the node does not accept must fail its own task alone.
            Err(_) => {
                for result in sent {
                    match result.output {
                        Some(output) => {
                            let upload = self.calls.clone().upload(result.task.clone(), output);
                            self.spawn(result.task, upload);
                        }
                        None => self.finished.push_back(result),
                    }
                }
            }
        }
        Ok(())
    }

    /// Passes on those of the results that a notice names.
    fn note_late<'a>(&self, notices: &[TaskNotice], results: impl Iterator<Item = &'a TaskResult>) {
        for result in results {
            if let Some(notice) = notices.iter().find(|notice| notice.task == result.task)
                && let Some((run_id, step, tool)) = self.names.get(&result.task)
            {
                (self.on_late_result)(LateResult {
                    run_id: *run_id,
                    step,
                    tool,
                    has_succeeded: result.error.is_none(),
                    reason: &notice.reason,
                });
            }
        }
    }

    fn take(&mut self, response: WorkResponse) {
        self.heartbeat = Duration::from_millis(response.heartbeat_ms).max(limits::WORKER_PAUSE);
        self.nodes.learn(&response.nodes);
        let kept: HashSet<String> = self.holding().cloned().collect();
        self.names.retain(|task, _| kept.contains(task));
        for task in response.tasks {
            if self.holding().all(|held| *held != task.task) {
                let names = (task.run_id, task.step.clone(), task.tool.clone());
                self.names.insert(task.task.clone(), names);
                self.spawn(task.task.clone(), self.calls.clone().carry_out(task));
            }
        }
        self.note_late(&response.stop, self.finished.iter());
        for notice in response.stop {
            self.finished.retain(|result| result.task != notice.task);
            if let Some(running) = self.running.remove(&notice.task) {
                running.abort();
                self.report_at
                    .get_or_insert(Instant::now() + limits::WORKER_PAUSE);
            }
        }
    }

    fn spawn(
        &mut self,
        task: String,
        work: impl Future<Output = Option<TaskOutcome>> + Send + 'static,
    ) {
        let name = task.clone();
        let running = self.tasks.spawn(work.map(|outcome| (name, outcome)));
        self.running.insert(task, running);
    }

    fn finish(&mut self, task: String, outcome: Option<TaskOutcome>) {
        self.report_at = Some(Instant::now());
        if let (Some(_), Some(outcome)) = (self.running.remove(&task), outcome) {
            let (output, error) = (outcome.clone().ok(), outcome.err());
            self.finished.push_back(TaskResult {
                task,
                output,
                error,
            });
        }
    }
}
