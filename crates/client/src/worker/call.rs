//! One task from its input to its result.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use crane_api_types::{Task, TaskError, TaskErrorKind, WorkResponse};
use crane_core::tool::{INVALID_OUTPUT, OUTCOME_UNKNOWN};
use crane_core::{Json, limits};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::nodes::Nodes;

/// The output of a task, or why it failed.
pub(super) type TaskOutcome = Result<Json, TaskError>;
type Handler = Box<dyn Fn(Task) -> BoxFuture<'static, TaskOutcome> + Send + Sync>;

/// What all tasks of a worker share.
pub(super) struct Calls {
    nodes: Arc<Nodes>,
    handler: Handler,
    /// A report of free slots may cross an answer with tasks, so that too many arrive.
    places: Semaphore,
}

impl Calls {
    pub(super) fn new(nodes: Arc<Nodes>, handler: Handler, parallel: usize) -> Arc<Self> {
        let places = Semaphore::new(parallel);
        Arc::new(Self {
            nodes,
            handler,
            places,
        })
    }

    /// Carries out a task. Returns what is left to report.
    pub(super) async fn carry_out(self: Arc<Self>, task: Task) -> Option<TaskOutcome> {
        let (name, limit) = (task.task.clone(), Duration::from_millis(task.timeout_ms));
        let call = AssertUnwindSafe(self.call(task)).catch_unwind();
        let message = match timeout(limit, call).await {
            Ok(Ok(Ok(output))) if output.size() > limits::TASK_INPUT_BYTES => {
                return self.upload(name, output).await;
            }
            Ok(Ok(outcome)) => return Some(outcome.map_err(shortened)),
            Ok(Err(panic)) => {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                match text.or_else(|| panic.downcast_ref::<&str>().copied()) {
                    Some(text) => format!("the tool panicked: {text}"),
                    None => "the tool panicked".to_owned(),
                }
            }
            Err(_) => {
                // The node records the timeout and stops the task. Until then the worker has to hold it.
                sleep(limits::SHORTEST_LEASE).await;
                format!("{OUTCOME_UNKNOWN}the task took too long")
            }
        };
        Some(Err(failure(TaskErrorKind::Transient, message)))
    }

    async fn call(&self, mut task: Task) -> TaskOutcome {
        let _place = self.places.acquire().await;
        if task.input.is_none() && task.input_bytes.is_some() {
            let route = ["work", &task.task, "input"];
            let input = self
                .nodes
                .send(|node| node.0.http.get(node.route(&route)))
                .await;
            task.input = Some(input.map_err(|error| {
                failure(
                    TaskErrorKind::Transient,
                    format!("cannot read the input: {error}"),
                )
            })?);
        }
        task.input.get_or_insert_with(Json::null);
        (self.handler)(task).await
    }

    /// Sends an output in a request of its own. Returns the error to report if it is refused.
    pub(super) async fn upload(self: Arc<Self>, task: String, output: Json) -> Option<TaskOutcome> {
        let route = ["work", &task, "output"];
        let sending = self
            .nodes
            .send::<WorkResponse>(|node| node.0.http.put(node.route(&route)).json(&output));
        let message = format!(
            "{INVALID_OUTPUT}cannot send its {} bytes: {}",
            output.size(),
            sending.await.err()?
        );
        Some(Err(failure(TaskErrorKind::Permanent, message)))
    }
}

fn failure(kind: TaskErrorKind, message: String) -> TaskError {
    shortened(TaskError {
        kind: Some(kind),
        message: Some(message),
        ..TaskError::default()
    })
}

fn shortened(mut error: TaskError) -> TaskError {
    if let Some(message) = &mut error.message {
        message.truncate(message.floor_char_boundary(limits::WORKER_LINE_BYTES));
    }
    error
}
