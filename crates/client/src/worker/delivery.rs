//! Deliveries: requests in which a worker reports on a single task, so that the task cannot hold up the results of
//! others. They carry large or previously refused results, timeouts and late results. Each is retried for as long as an
//! outage lasts.

use std::sync::Arc;
use std::time::Duration;

use crane_api_types::{ErrorType, TaskErrorKind, TaskResult, WorkRequest, WorkResponse};
use crane_core::cause::ReportedCause;
use crane_core::{Json, limits};
use reqwest::StatusCode;
use serde::{Deserialize, Serialize};

use super::call::{TaskOutcome, failure};
use super::nodes::Nodes;
use crate::request::BufferedResponse;
use crate::{Client, Error};

/// How long one node may take, before the next one is asked.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// The assumed network speed, which extends the timeout of a request with a large body.
const BYTES_PER_SECOND: u64 = 100_000;

/// The end of a delivery.
pub(super) enum Delivered {
    /// A result, with the node's answer.
    Result(Box<TaskResult>, Result<WorkResponse, Error>),
    /// The node has recorded the timeout of this task.
    Timeout(String),
    /// The session has nothing more to do for this delivery.
    Done,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Late {
    Output(Json),
    Error(String),
}

#[derive(Deserialize)]
struct Kept {
    #[serde(rename = "kept")]
    _is_kept: bool,
}

fn patience(output: &Json) -> Duration {
    PATIENCE + Duration::from_secs(output.size() as u64 / BYTES_PER_SECOND)
}

/// Sends a result. An output that the node does not accept fails its task.
pub(super) async fn result(
    nodes: Arc<Nodes>,
    mut request: WorkRequest,
    result: TaskResult,
) -> Delivered {
    let mut error = result.error.clone();
    if let Some(output) = result.output.clone() {
        let task = result.task.clone();
        let uploading = nodes.send::<WorkResponse>(|node| {
            let url = node.route(&["work", &task, "output"]);
            node.0
                .http
                .put(url)
                .json(&output)
                .timeout(patience(&output))
        });
        let refusal = match uploading.await {
            Ok(response) => return Delivered::Result(Box::new(result), Ok(response)),
            Err(refusal) => refusal,
        };
        let reason = format!("cannot send its {} bytes: {refusal}", output.size());
        let message = ReportedCause::InvalidOutput.message(reason);
        error = Some(failure(TaskErrorKind::Permanent, message));
    }
    request.results = vec![TaskResult {
        task: result.task.clone(),
        output: None,
        error,
    }];
    let sending = nodes.send(|node| {
        let url = node.route(&["work"]);
        node.0.http.post(url).json(&request).timeout(PATIENCE)
    });
    let response = sending.await;
    Delivered::Result(Box::new(result), response)
}

/// Reports that a call exceeded its timeout. An older node refuses the report, and enforces the timeout itself.
pub(super) async fn timeout(nodes: Arc<Nodes>, task: String) -> Delivered {
    let request = |node: &Client| {
        let url = node.route(&["work", &task, "timeout"]);
        node.0.http.post(url).timeout(PATIENCE)
    };
    let is_recorded = nodes.send_and_read(request, is_acknowledgment).await;
    match is_recorded {
        Ok(true) => Delivered::Timeout(task),
        Ok(false) | Err(_) => Delivered::Done,
    }
}

/// Whether Crane acknowledged the timeout. The response has no body, so only a header shows that it came from Crane.
/// Without that header, the worker holds the task until a response lists it in `stop`.
fn is_acknowledgment(node: &Client, answer: &BufferedResponse) -> Result<bool, Error> {
    match answer.status == StatusCode::NO_CONTENT {
        true => Ok(answer.headers.contains_key("x-request-id")),
        false => Err(node.invalid(&answer.status)),
    }
}

/// Sends a result that came too late for its run, so that the node keeps it.
pub(super) async fn late(nodes: Arc<Nodes>, task: String, outcome: TaskOutcome) -> Delivered {
    let (limit, body) = match outcome {
        Ok(output) => (patience(&output), Late::Output(output)),
        Err(error) => (PATIENCE, Late::Error(error.message.unwrap_or_default())),
    };
    loop {
        let sending = nodes.send::<Kept>(|node| {
            let url = node.route(&["work", &task, "late"]);
            node.0.http.post(url).json(&body).timeout(limit)
        });
        // A conflict means that the node has yet to record the end of the attempt.
        if !sending
            .await
            .is_err_and(|error| error.is(ErrorType::Conflict))
        {
            return Delivered::Done;
        }
        tokio::time::sleep(limits::WORKER_PAUSE_MAX).await;
    }
}
