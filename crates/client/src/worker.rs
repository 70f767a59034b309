//! A worker: declares a tool, asks for its tasks and sends their results, as docs/worker-protocol.md describes.
//!
//! ```text
//!   Worker::run ──> session ──┬── one poll, always open ──> tasks ──> call: input, handler, timeout
//!                             └── one report at a time <────── results <──┘
//!                   delivery: timeouts, and results that are large, stuck or late, each on its own
//!                   lease: whether a task may still begin
//!                   nodes: repeats each request, at another node if there is one
//! ```

mod call;
mod delivery;
mod lease;
mod nodes;
mod session;

use std::pin::pin;
use std::sync::Arc;

use crane_api_types::{
    Task, TaskError, Tool, ToolDeclaration, VersionedTool, WorkRequest, WorkTool, WorkerSession,
};
use crane_core::{Json, RunId, limits};
use futures_util::FutureExt as _;

use super::runs::new_key;
use super::{Client, Error};
use call::Calls;
use nodes::Nodes;
use session::Session;

/// A worker for one tool. A program with several tools runs one for each.
///
/// ```no_run
/// use std::time::Duration;
///
/// use crane_client::{Client, Json, Options, Task, Worker};
///
/// # async fn example(stop: impl Future<Output = ()>) -> Result<(), crane_client::Error> {
/// let client = Client::new(Options::new("http://127.0.0.1:8080"))?;
/// let mirror = |task: Task| async move { Ok(task.input.unwrap_or_else(Json::null)) };
/// let grace = async { tokio::time::sleep(Duration::from_secs(20)).await };
/// Worker::new("mirror").run(&client, mirror, stop, grace).await
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Worker {
    /// The name that plans use.
    pub tool: String,
    /// What it declares about the tool.
    pub declaration: ToolDeclaration,
    /// Its name in lists and events; by default `TOOL:PID`.
    pub label: String,
    /// Tasks that it works on at once, from 1 to [`limits::WORKER_PARALLEL`].
    pub parallel: usize,
    /// Called with the tool's name when the server has accepted the declaration; by default it does nothing.
    pub on_declared: fn(&str, &Client),
    /// Called for each result that no longer counts; by default it does nothing.
    pub on_late_result: fn(LateResult<'_>),
}

/// The result of a call that has ended after its attempt, so that the run does not record it.
#[derive(Clone, Copy, Debug)]
pub struct LateResult<'a> {
    /// The run.
    pub run_id: RunId,
    /// The address of the step.
    pub step: &'a str,
    /// The tool.
    pub tool: &'a str,
    /// Whether the handler has returned an output.
    pub has_succeeded: bool,
    /// The reason that the server has sent, such as `stale`; or `timeout` or `shutdown`.
    pub reason: &'a str,
}

impl Worker {
    /// A worker that takes any input, one task at a time.
    pub fn new(tool: impl Into<String>) -> Self {
        let tool = tool.into();
        Self {
            label: format!("{tool}:{}", std::process::id()),
            tool,
            declaration: ToolDeclaration::default(),
            parallel: 1,
            on_declared: |_, _| {},
            on_late_result: |_| {},
        }
    }

    /// Declares the tool, and calls `handler` for each task, which always has its `input`. The handler's future is
    /// dropped when its task is cancelled or takes too long; a panic fails the attempt.
    ///
    /// When `stop` resolves, the worker takes no more tasks and begins to await `grace`. It returns when its tasks are
    /// done, or when `grace` resolves: then it releases the rest.
    ///
    /// If the server cannot be reached, the worker retries forever, alternating with the other nodes that the server
    /// advertised. Those nodes get the token as well. Once the tool is declared, the worker also retries when something
    /// other than Crane answers, such as a proxy.
    ///
    /// # Errors
    /// A refusal that a repeat cannot change, such as an invalid declaration or token.
    pub async fn run<F>(
        self,
        client: &Client,
        handler: impl Fn(Task) -> F + Send + Sync + 'static,
        stop: impl Future<Output = ()>,
        grace: impl Future<Output = ()>,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<Json, TaskError>> + Send + 'static,
    {
        let nodes = Arc::new(Nodes::new(client.clone()));
        let mut stop = pin!(stop);
        let declaring = nodes.send(|node| {
            let url = node.route(&["tools", &self.tool]);
            node.0.http.put(url).json(&self.declaration)
        });
        let declared: Tool = tokio::select! {
            declared = declaring => declared?,
            () = &mut stop => return Ok(()),
        };
        nodes.begin_serving();
        (self.on_declared)(&self.tool, client);
        let identity = WorkRequest {
            worker: Some(self.label),
            // The prefix tells the node that this worker times its calls.
            session: Some(format!("timed-{}", new_key()?)),
            tools: Some(vec![WorkTool::Versioned(VersionedTool {
                name: declared.name,
                schema: declared.schema,
            })]),
            ..WorkRequest::default()
        };
        let parallel = self.parallel.clamp(1, limits::WORKER_PARALLEL);
        let handler = Box::new(move |task| handler(task).boxed());
        let calls = Calls::new(nodes.clone(), handler, parallel);
        let mut session = Session::new(nodes, calls, identity, parallel, self.on_late_result);
        let served = session.serve(stop, grace).await;
        // Without an answer, the leases of its tasks run out.
        let _ = tokio::time::timeout(limits::WORKER_CLOSE, session.close()).await;
        session.note_unsent();
        served
    }
}

impl Client {
    /// The sessions of workers, the oldest first.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn workers(&self) -> Result<Vec<WorkerSession>, Error> {
        self.get(self.route(&["workers"])).await
    }

    /// The code versions that workers or open runs have.
    ///
    /// # Errors
    /// As [`Client::run`].
    pub async fn code_versions(&self) -> Result<Vec<crane_api_types::CodeVersion>, Error> {
        self.get(self.route(&["versions"])).await
    }
}
