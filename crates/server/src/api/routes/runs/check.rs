//! `POST /runs/{id}/mark-checked`, with which a person records that they checked an ended run's unknown outcomes or
//! remaining undos. It changes no event of the run, so every node handles it without the run's owner.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::{NewOutcomeCheck, Run};
use crane_router::RouteError;

use super::commands::about;
use crate::api::access::bound::Scope;
use crate::api::http::answer::{self, Named};
use crate::api::http::body;
use crate::api::http::error::ApiError;
use crate::api::state::Api;
use crate::token::principal::Principal;

/// Marks the unknown outcomes of an ended run as checked, so that `unknown_outcomes=true` no longer lists it.
///
/// It also takes a run with undos left, which `failed_undos=true` then leaves out. Retention no longer spares the run.
/// Status, result and events stay the same. Another comment corrects the mark; a repeat with the same comment, or
/// without one, returns it. It holds for all such calls of the run, until the run is opened again or `withdraw` ends it.
#[utoipa::path(
    post, path = "/runs/{id}/mark-checked", tag = "runs", operation_id = "mark_run_checked",
    params(("id" = String, Path, format = "uuid", description = "The run")),
    request_body(content = Option<NewOutcomeCheck>, content_type = "application/json"),
    responses(
        (status = OK, body = Run, description = "The mark is saved, as the last of outcome_checks"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has not ended, has neither a call in doubt nor undos left, or has 10 marks"),
    ),
)]
pub(super) async fn post_mark_checked(
    State(api): State<Api>,
    scope: Option<Scope>,
    Extension(caller): Extension<Principal>,
    Named(id): Named,
    request: Request,
) -> Result<Response, ApiError> {
    api.admit()?;
    let given: NewOutcomeCheck = body::read_options(request, api.limits.request_bytes).await?;
    let runtime = api.node.runtime();
    let mut precondition = None;
    if let Some(scope) = scope {
        let certain = Box::pin(api.node.router().check_certain(id)).await;
        precondition = Some(certain.map_err(|error| scope.explain(error))?);
    }
    let marked =
        runtime.mark_checked_if(id, precondition, given.comment, given.withdraw, caller.name);
    let run = Box::pin(marked)
        .await
        .map_err(|error| about(id, RouteError::from(error).into()))?;
    let run = Box::pin(api.node.router().render(run)).await?;
    Ok(answer::respond(StatusCode::OK, run))
}
