//! `GET /runs/{id}`: one run.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::Run;
use crane_core::run::view::ValueBudget;

use crate::api::answer::{self, Named};
use crate::api::error::ApiError;
use crate::api::state::Api;

/// Shows a run: its plan, what its steps did, its result.
///
/// An input or output above 1 MiB is shown as `{"$payload": {"bytes": N, "hash": ".."}}`, and so is one above 1 KiB
/// once the response contains 32 MiB of values. Each can be downloaded on its own.
#[utoipa::path(
    get, path = "/runs/{id}", tag = "runs", operation_id = "get_run",
    params(("id" = String, Path, format = "uuid", description = "The run")),
    responses((status = OK, body = Run, description = "The run")),
)]
pub(super) async fn get_run(
    State(api): State<Api>,
    Named(id): Named,
) -> Result<Response, ApiError> {
    match api.node.router().load(id, ValueBudget::default()).await? {
        Some(run) => Ok(answer::respond(StatusCode::OK, run)),
        None => Err(ApiError::run_not_found(id)),
    }
}
