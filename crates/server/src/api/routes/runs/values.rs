//! Whole inputs and outputs, of any size. Other responses have `{"$payload": ..}` in place of large ones.

use axum::extract::State;
use axum::response::Response;
use crane_core::RunId;
use crane_router::RunValue;
use futures_util::TryStreamExt as _;

use crate::api::http::answer::{self, Named, NamedInRun};
use crate::api::http::error::ApiError;
use crate::api::state::Api;

/// Returns the whole input of a run.
#[utoipa::path(
    get, path = "/runs/{id}/input", tag = "runs", operation_id = "get_run_input",
    params(("id" = String, Path, format = "uuid", description = "The run")),
    responses((status = OK, body = Value, description = "The input, any JSON")),
)]
pub(super) async fn get_run_input(
    State(api): State<Api>,
    Named(run): Named,
) -> Result<Response, ApiError> {
    download(&api, run, RunValue::Input).await
}

/// Returns the whole result of a run.
#[utoipa::path(
    get, path = "/runs/{id}/result", tag = "runs", operation_id = "get_run_result",
    params(("id" = String, Path, format = "uuid", description = "The run")),
    responses((status = OK, body = Value, description = "The result, any JSON")),
)]
pub(super) async fn get_run_result(
    State(api): State<Api>,
    Named(run): Named,
) -> Result<Response, ApiError> {
    download(&api, run, RunValue::Result).await
}

/// Returns the whole output of a step.
#[utoipa::path(
    get, path = "/runs/{id}/steps/{address}/output", tag = "runs", operation_id = "get_step_output",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("address" = String, Path, description = "The step, such as `fetch` or `page.3.fetch`"),
    ),
    responses((status = OK, body = Value, description = "The output, any JSON")),
)]
pub(super) async fn get_output(
    State(api): State<Api>,
    NamedInRun(run, step): NamedInRun,
) -> Result<Response, ApiError> {
    download(&api, run, RunValue::StepOutput(step)).await
}

/// Returns the whole input of a step, with all expressions resolved.
#[utoipa::path(
    get, path = "/runs/{id}/steps/{address}/input", tag = "runs", operation_id = "get_step_input",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("address" = String, Path, description = "The step, such as `fetch` or `page.3.fetch`"),
    ),
    responses((status = OK, body = Value, description = "The input, any JSON")),
)]
pub(super) async fn get_input(
    State(api): State<Api>,
    NamedInRun(run, step): NamedInRun,
) -> Result<Response, ApiError> {
    download(&api, run, RunValue::StepInput(step)).await
}

/// Returns the conversation of an `llm` or `agent` step, behind those that it continues.
#[utoipa::path(
    get, path = "/runs/{id}/steps/{address}/messages", tag = "runs", operation_id = "get_step_messages",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("address" = String, Path, description = "The step, such as `solve`"),
    ),
    responses((status = OK, body = Vec<crane_api_types::Message>, description = "The messages, oldest first")),
)]
pub(super) async fn get_messages(
    State(api): State<Api>,
    NamedInRun(run, step): NamedInRun,
) -> Result<Response, ApiError> {
    let read = async {
        let messages = api.node.router().conversation(run, step).await?.into_json();
        Ok(answer::respond(
            axum::http::StatusCode::OK,
            bytes::Bytes::from(messages.to_string()),
        ))
    };
    api.node.runtime().memory().reading(read).await
}

async fn download(api: &Api, run: RunId, value: RunValue) -> Result<Response, ApiError> {
    answer::in_parts(api.node.router().download(run, value).err_into()).await
}
