//! `PUT /runs/{id}/scores/{name}`, and the scores in the runs that other routes return.
//!
//! Scores are no events, so every node handles them without the run's owner.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use crane_actors::runtime::ReadError;
use crane_api_types::{ErrorType, NewScore, Score};
use crane_core::plan::Finding;
use crane_core::score::{Scores, check_name, check_value};
use crane_core::{RunId, limits};
use crane_router::RouteError;
use crane_store::scores::ScoreError;
use serde_json::{Value, json};

use super::commands::about;
use crate::api::http::answer::{self, NamedInRun};
use crate::api::http::body;
use crate::api::http::error::{ApiError, shorten};
use crate::api::state::Api;
use crate::token::principal::Principal;

/// Keeps a number with a run, such as a user's thumbs-up.
///
/// The run may have any status. A score replaces the earlier one of its name, and is kept as long as the run.
#[utoipa::path(
    put, path = "/runs/{id}/scores/{name}", tag = "runs", operation_id = "put_score",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("name" = String, Path, example = "helpful", pattern = "^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$", description = "The name of the score"),
    ),
    request_body(content = NewScore, content_type = "application/json"),
    responses(
        (status = OK, body = Score, description = "The score is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has 32 other scores, or they were changed 500 times"),
    ),
)]
pub(super) async fn put_score(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    NamedInRun(id, name): NamedInRun,
    request: Request,
) -> Result<Response, ApiError> {
    api.admit()?;
    let given = body::read_options(request, api.limits.request_bytes).await?;
    check_name(&name).map_err(|rule| invalid("name", rule))?;
    let NewScore { value, comment } = read_score(&given)?;
    let set = (api.node.runtime()).set_score(id, &name, value, comment, caller.name);
    match Box::pin(set).await {
        Ok(score) => answer::json(StatusCode::OK, &score),
        Err(ScoreError::NotFound(_)) => Err(ApiError::run_not_found(id)),
        Err(error @ (ScoreError::TooMany | ScoreError::TooManyChanges)) => Err(about(
            id,
            ApiError::new(ErrorType::Conflict, error.to_string()),
        )),
        Err(ScoreError::Store(error)) => Err(RouteError::from(ReadError::from(error)).into()),
    }
}

fn read_score(given: &Value) -> Result<NewScore, ApiError> {
    let mut fields = given.as_object().into_iter().flatten();
    if let Some((other, _)) = fields.find(|(field, _)| !matches!(&***field, "value" | "comment")) {
        let message = "unknown field; a score has a value and a comment";
        return Err(invalid(&shorten(other), message.to_owned()));
    }
    let value = given["value"].as_f64().unwrap_or(f64::NAN);
    check_value(value).map_err(|rule| invalid("value", rule))?;
    let most = limits::SCORE_COMMENT_CHARS;
    let comment = match &given["comment"] {
        Value::Null => None,
        Value::String(text) if text.chars().count() <= most => Some(text.clone()),
        _ => {
            let rule = format!("must be a string of at most {most} characters");
            return Err(invalid("comment", rule));
        }
    };
    // -0 becomes 0.
    let value = value + 0.0;
    Ok(NewScore { value, comment })
}

fn invalid(path: &str, message: String) -> ApiError {
    let path = path.to_owned();
    ApiError::invalid(&[Finding { path, message }])
}

/// The scores of some runs, on their way into a response.
#[derive(Debug)]
pub(super) struct ScoresOfRuns(BTreeMap<RunId, Scores>);

impl ScoresOfRuns {
    pub(super) async fn read(api: &Api, runs: Vec<RunId>) -> Result<Self, RouteError> {
        Ok(Self(api.node.runtime().scores(runs).await?))
    }

    /// Reads the scores of `runs`, or returns no scores if that fails. So a node whose store has closed still returns
    /// the runs of other nodes.
    pub(super) async fn read_or_none(api: &Api, runs: Vec<RunId>) -> Self {
        Self::read(api, runs).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "runs are shown without their scores");
            Self(BTreeMap::new())
        })
    }

    pub(super) fn of(&self, run: RunId) -> Option<&Scores> {
        self.0.get(&run)
    }

    /// Adds the member `scores` to any view of a run, as its owner has rendered it.
    pub(super) fn add_to(&self, run: RunId, view: Bytes) -> Bytes {
        match (self.of(run), view.strip_suffix(b"}")) {
            (Some(scores), Some(open)) => {
                let end = format!(r#","scores":{}}}"#, json!(scores));
                [open, end.as_bytes()].concat().into()
            }
            _ => view,
        }
    }
}
