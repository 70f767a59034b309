//! The main loop of a worker. It tracks the tasks that the worker holds, keeps one long poll open for new tasks, and
//! sends results and free slots in separate requests (*reports*).
//!
//! A poll is only sent after the previous one has ended, so its `holding` lists every task that has arrived.

use std::collections::{HashMap, HashSet, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crane_api_types::{TaskResult, WorkRequest, WorkResponse};
use crane_core::{RunId, limits};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Fuse, FusedFuture as _};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::LateResult;
use super::call::{Calls, Ending, TaskOutcome};
use super::delivery::{self, Delivered};
use super::lease::Moment;
use super::nodes::Nodes;
use crate::Error;

/// Gives the response, and when the request was sent that it answers.
type Exchange = BoxFuture<'static, Result<(WorkResponse, Moment), Error>>;
/// Run, step and tool of a task.
type Names = (RunId, String, String);

/// The state of a worker from its start to its exit. A task moves from `running` through `finished` to `sent`. If that
/// report fails, the task moves to `offered`, and its result is sent in a request of its own.
pub(super) struct Session {
    nodes: Arc<Nodes>,
    calls: Arc<Calls>,
    /// The fields that every request carries.
    identity: WorkRequest,
    /// How many tasks may run at once; 0 once the worker is shutting down.
    parallel: usize,
    heartbeat: Duration,
    tasks: JoinSet<(String, Names, Ending)>,
    running: HashMap<String, AbortHandle>,
    finished: VecDeque<TaskResult>,
    sent: Vec<TaskResult>,
    /// The requests in progress about single tasks. Each occupies a task slot, which bounds their number.
    deliveries: JoinSet<Delivered>,
    /// The tasks whose results are among the deliveries, and whether each has succeeded.
    offered: HashMap<String, bool>,
    /// Tasks that timed out. The worker lists them as held until the node ends them, or the node would hand them out
    /// again.
    timed_out: HashSet<String>,
    /// When to report the free slots, also without a result.
    report_at: Option<Instant>,
    /// The run, step and tool of each task whose result is not acknowledged yet.
    names: HashMap<String, Names>,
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
            deliveries: JoinSet::new(),
            offered: HashMap::new(),
            timed_out: HashSet::new(),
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
        while self.parallel > 0 || self.holding().next().is_some() || !self.deliveries.is_empty() {
            let now = Instant::now();
            let is_due = !self.finished.is_empty() || self.report_at.is_some_and(|at| at <= now);
            if is_due && report.is_terminated() {
                report = self.report().fuse();
            }
            let due = self.report_at.filter(|_| report.is_terminated());
            tokio::select! {
                response = &mut poll => {
                    let (response, asked_at) = response?;
                    self.take(response, asked_at);
                    poll = self.ask();
                }
                response = &mut report => self.reported(response)?,
                Some(joined) = self.tasks.join_next() => {
                    if let Ok((task, names, ending)) = joined {
                        self.finish(task, names, ending);
                    }
                }
                Some(joined) = self.deliveries.join_next() => self.delivered(joined.unwrap_or(Delivered::Done))?,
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
            if let Ok((task, names, ending)) = joined {
                self.finish(task, names, ending);
            }
        }
        self.finished.extend(self.sent.drain(..));
        while let Some(result) = self.finished.pop_front() {
            self.offer(result);
        }
        while !self.offered.is_empty()
            && let Some(joined) = self.deliveries.join_next().await
        {
            self.delivered(joined.unwrap_or(Delivered::Done))?;
        }
        let request = WorkRequest {
            release: self
                .running
                .keys()
                .chain(&self.timed_out)
                .cloned()
                .collect(),
            // `wait` makes this a poll, which also gives back the tasks of a response that was still in flight.
            wait: Some("1ms".to_owned()),
            closing: true,
            ..self.request()
        };
        self.post(request, limits::WORKER_CLOSE).await?;
        while self.deliveries.join_next().await.is_some() {}
        Ok(())
    }

    /// Calls `on_late_result` for each result that no node acknowledged before the shutdown.
    pub(super) fn note_unsent(&self) {
        for (task, has_succeeded) in &self.offered {
            if let Some(names) = self.names.get(task) {
                self.note_late(names, *has_succeeded, "shutdown");
            }
        }
    }

    fn holding(&self) -> impl Iterator<Item = &String> {
        let results = self.finished.iter().chain(&self.sent);
        self.running
            .keys()
            .chain(self.offered.keys())
            .chain(&self.timed_out)
            .chain(results.map(|result| &result.task))
    }

    fn request(&self) -> WorkRequest {
        let busy = self.running.len() + self.finished.len() + self.deliveries.len();
        WorkRequest {
            slots: Some(self.parallel.saturating_sub(busy)),
            holding: Some(self.holding().cloned().collect()),
            ..self.identity.clone()
        }
    }

    fn post(&self, request: WorkRequest, limit: Duration) -> Exchange {
        let (nodes, calls) = (self.nodes.clone(), self.calls.clone());
        Box::pin(async move {
            let sent_at = Mutex::new(Moment::default());
            let sending = nodes.send(|node| {
                *sent_at.lock().unwrap_or_else(PoisonError::into_inner) = calls.lease.now();
                let url = node.route(&["work"]);
                node.0.http.post(url).json(&request).timeout(limit)
            });
            let response: WorkResponse = sending.await?;
            let sent_at = *sent_at.lock().unwrap_or_else(PoisonError::into_inner);
            calls.lease.renew(sent_at, heartbeat_of(&response));
            Ok((response, sent_at))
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
            let (response, asked_at) = asking.await?;
            // A node that is shutting down answers at once, so pause to avoid a busy loop.
            if response.tasks.is_empty() && response.stop.is_empty() {
                sleep_until(earliest).await;
            }
            Ok((response, asked_at))
        })
    }

    /// Sends the free slots, and as many results as fit into a request, once.
    fn report(&mut self) -> BoxFuture<'static, Option<Result<WorkResponse, Error>>> {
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
        let nodes = self.nodes.clone();
        Box::pin(async move {
            let sending = nodes.send_once(|node| {
                let url = node.route(&["work"]);
                node.0
                    .http
                    .post(url)
                    .json(&request)
                    .timeout(delivery::PATIENCE)
            });
            sending.await
        })
    }

    fn reported(&mut self, response: Option<Result<WorkResponse, Error>>) -> Result<(), Error> {
        let sent = std::mem::take(&mut self.sent);
        if !sent.is_empty() {
            // The report may have overtaken a poll with fewer slots.
            self.report_in(limits::WORKER_PAUSE);
        }
        match response {
            Some(Ok(response)) => {
                for result in &sent {
                    self.acknowledged(result, &response);
                }
                self.follow(&response);
            }
            Some(Err(error)) if sent.is_empty() => return Err(error),
            // A result that the node does not accept, or cannot store now, must not hold up the others.
            Some(Err(_)) | None => {
                self.report_in(limits::WORKER_PAUSE_MAX);
                for result in sent {
                    self.offer(result);
                }
            }
        }
        Ok(())
    }

    fn report_in(&mut self, pause: Duration) {
        self.report_at.get_or_insert(Instant::now() + pause);
    }

    fn offer(&mut self, result: TaskResult) {
        self.offered
            .insert(result.task.clone(), result.error.is_none());
        let (nodes, request) = (self.nodes.clone(), self.identity.clone());
        self.deliveries
            .spawn(delivery::result(nodes, request, result));
    }

    fn delivered(&mut self, delivered: Delivered) -> Result<(), Error> {
        self.report_at = Some(Instant::now());
        match delivered {
            Delivered::Result(result, response) => {
                let response = response?;
                self.offered.remove(&result.task);
                self.acknowledged(&result, &response);
                self.stop(&response);
            }
            Delivered::Timeout(task) => {
                self.timed_out.remove(&task);
            }
            Delivered::Done => {}
        }
        Ok(())
    }

    fn acknowledged(&mut self, result: &TaskResult, response: &WorkResponse) {
        let refusal = response
            .refused
            .iter()
            .find(|notice| notice.task == result.task);
        if let (Some(names), Some(refusal)) = (self.names.remove(&result.task), refusal) {
            self.note_late(&names, result.error.is_none(), &refusal.reason);
        }
    }

    fn note_late(&self, (run_id, step, tool): &Names, has_succeeded: bool, reason: &str) {
        (self.on_late_result)(LateResult {
            run_id: *run_id,
            step,
            tool,
            has_succeeded,
            reason,
        });
    }

    /// Applies the response to a poll. If that has taken a whole lease, the next poll omits its tasks, and so gets them
    /// again unless the node has given them up.
    fn take(&mut self, mut response: WorkResponse, asked_at: Moment) {
        let is_covered = self.calls.lease.covers(asked_at);
        for task in std::mem::take(&mut response.tasks) {
            if is_covered && self.holding().all(|held| *held != task.task) {
                let names = (task.run_id, task.step.clone(), task.tool.clone());
                let (key, name) = (task.task.clone(), task.task.clone());
                let call = self.calls.clone().carry_out(task, asked_at);
                let running = self
                    .tasks
                    .spawn(call.map(move |ending| (name, names, ending)));
                self.running.insert(key, running);
            }
        }
        self.follow(&response);
    }

    /// Applies what any response may have.
    fn follow(&mut self, response: &WorkResponse) {
        self.heartbeat = heartbeat_of(response);
        self.nodes.learn(&response.nodes);
        self.stop(response);
    }

    /// Aborts the tasks that the node wants stopped. A result that already exists is still sent, since the node keeps
    /// even a result that it refuses.
    fn stop(&mut self, response: &WorkResponse) {
        for notice in &response.stop {
            self.timed_out.remove(&notice.task);
            if let Some(running) = self.running.remove(&notice.task) {
                running.abort();
                self.report_in(limits::WORKER_PAUSE);
            }
        }
    }

    fn finish(&mut self, task: String, names: Names, ending: Ending) {
        self.report_at = Some(Instant::now());
        let is_held = self.running.remove(&task).is_some();
        let (late, reason) = match ending {
            Ending::InTime(outcome) if is_held => return self.enqueue(task, names, outcome),
            Ending::InTime(outcome) => (Some(outcome), "stale"),
            Ending::TimedOut(late) => (late, "timeout"),
            // The next poll omits it.
            Ending::NotBegun => return,
        };
        if is_held {
            self.timed_out.insert(task.clone());
            self.deliveries
                .spawn(delivery::timeout(self.nodes.clone(), task.clone()));
        }
        if let Some(outcome) = late {
            self.note_late(&names, outcome.is_ok(), reason);
            self.deliveries
                .spawn(delivery::late(self.nodes.clone(), task, outcome));
        }
    }

    fn enqueue(&mut self, task: String, names: Names, outcome: TaskOutcome) {
        self.names.insert(task.clone(), names);
        let (output, error) = (outcome.clone().ok(), outcome.err());
        let is_large = output
            .as_ref()
            .is_some_and(|output| output.size() > limits::TASK_INPUT_BYTES);
        let result = TaskResult {
            task,
            output,
            error,
        };
        match is_large {
            true => self.offer(result),
            false => self.finished.push_back(result),
        }
    }
}

fn heartbeat_of(response: &WorkResponse) -> Duration {
    Duration::from_millis(response.heartbeat_ms).max(limits::WORKER_PAUSE)
}
