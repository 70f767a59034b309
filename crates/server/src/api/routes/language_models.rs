//! The routes for language models: list them, try and check one outside of any run, and reset its circuit breaker.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::{
    ErrorType, ModelCheckBudget, ModelChecks, ModelPrompt, ModelTrial, PricedModel,
};

use super::tools::Named;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body};
use crate::api::state::Api;
use crate::life::Phase;
use crate::{model_checks, model_view};

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_models))
        .under_base(handlers!(post_try))
        .under_base(handlers!(get_checks, post_checks))
        .under_base(handlers!(post_reset))
}

/// Lists the models and the state of their breakers.
#[utoipa::path(
    get, path = "/models", tag = "models", operation_id = "list_models",
    responses((status = OK, body = inline(Vec<PricedModel>), description = "The models, sorted by name")),
)]
async fn get_models(State(api): State<Api>) -> Result<Response, ApiError> {
    answer::json(StatusCode::OK, &model_view::list(api.node.runtime()))
}

/// Asks a model once, outside any run and any budget.
#[utoipa::path(
    post, path = "/models/{name}/try", tag = "models", operation_id = "try_model",
    params(("name" = String, Path, description = "The model")),
    request_body(content = Option<ModelPrompt>, content_type = "application/json"),
    responses((status = OK, body = ModelTrial, description = "The outcome of the call, also if it failed")),
)]
async fn post_try(
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    if api.life.phase() >= Phase::Draining {
        return Err(ApiError::stopping());
    }
    let prompt = body::read_options(request, api.limits.request_bytes).await?;
    let trial = model_view::trial(api.node.runtime(), &name, prompt).await;
    answer::json(StatusCode::OK, &trial.map_err(not_found)?)
}

/// Says what the checks of a model will spend, without running them.
#[utoipa::path(
    get, path = "/models/{name}/checks", tag = "models", operation_id = "get_model_check_budget",
    params(("name" = String, Path, description = "The model")),
    responses((status = OK, body = ModelCheckBudget, description = "What the checks are expected to spend, and the most")),
)]
async fn get_checks(State(api): State<Api>, Named(name): Named) -> Result<Response, ApiError> {
    let budget = model_checks::budget(api.node.runtime(), &name);
    answer::json(StatusCode::OK, &budget.map_err(not_found)?)
}

/// Checks whether a model does what steps need, outside any run and any budget.
///
/// The checks try text, a stream, a schema, parallel tools, changed instructions, a shortened history and the reported
/// usage. Each of their requests may take as long as the model's `timeout`.
#[utoipa::path(
    post, path = "/models/{name}/checks", tag = "models", operation_id = "check_model",
    params(("name" = String, Path, description = "The model")),
    responses((status = OK, body = ModelChecks, description = "The outcome of each check, also if some did not pass")),
)]
async fn post_checks(State(api): State<Api>, Named(name): Named) -> Result<Response, ApiError> {
    if api.life.phase() >= Phase::Draining {
        return Err(ApiError::stopping());
    }
    let report = Box::pin(model_checks::run(api.node.runtime(), &name)).await;
    answer::json(StatusCode::OK, &report.map_err(not_found)?)
}

/// Closes the breaker of a model on this node, and ends its pause.
///
/// A pause is what a provider asks for with status 429. The steps that sleep through it continue soon after the response.
#[utoipa::path(
    post, path = "/models/{name}/reset", tag = "models", operation_id = "reset_model",
    params(("name" = String, Path, description = "The model")),
    responses((status = OK, body = inline(PricedModel), description = "The model with its new state")),
)]
async fn post_reset(State(api): State<Api>, Named(name): Named) -> Result<Response, ApiError> {
    let model = model_view::reset(api.node.runtime(), &name);
    answer::json(StatusCode::OK, &model.map_err(not_found)?)
}

fn not_found(detail: String) -> ApiError {
    ApiError::new(ErrorType::NotFound, detail)
}
