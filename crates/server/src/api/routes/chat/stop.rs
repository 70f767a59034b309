//! `POST /chat/stop`: a chat page cancels a *turn*, which is one run of the thread that the page's token (its *pass*)
//! names. Closing the page's connection cancels nothing. A queued run can *join* another turn by handing its message
//! over, and then that turn is the one to cancel.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::passes::Pass;
use crane_actors::submit::SubmitError;
use crane_api_types::ErrorType;
use crane_core::run::RunMessage;
use crane_core::run::view::chat::run_of_id;
use crane_core::{Run, RunId, limits};
use crane_router::{ErrorKind, RouteError};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::access::{Holder, covered};
use super::refusal;
use crate::api::http::answer;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(post_chat_stop))
}

/// Which turn of a chat is to be stopped.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ChatStop {
    /// The id of any message of the turn: the user's, or one of its answer.
    #[schema(min_length = 1)]
    turn: String,
}

/// What has come of that.
#[derive(Debug, Serialize, ToSchema)]
struct ChatStopped {
    /// False if the turn had ended already.
    stopped: bool,
}

/// Cancels a turn of the pass's thread, be it running or waiting.
///
/// Its answer stays as far as it has got. For a message that another turn has taken, that turn is cancelled.
#[utoipa::path(
    post, path = "/chat/stop", tag = "chat", operation_id = "stop_chat_turn",
    request_body = ChatStop,
    responses(
        (status = OK, body = ChatStopped, description = "The turn is being cancelled, or has ended"),
        (status = FORBIDDEN, body = crane_api_types::ApiError, description = "No pass has sent the message of the turn"),
        (status = NOT_FOUND, body = crane_api_types::ApiError, description = "The chat has no message with this id"),
    ),
)]
async fn post_chat_stop(
    State(api): State<Api>,
    Holder(pass): Holder,
    request: Request,
) -> Result<Response, ApiError> {
    // The limit is small, since this route needs no API token and the body has only a short id.
    let limit = BodyLimit::fixed(limits::PASS_BYTES);
    let ChatStop { turn } = body::read_options(request, limit).await?;
    if !(1..=limits::MESSAGE_ID_BYTES).contains(&turn.len()) {
        let problem = "must be the id of a message, such as that of the last one";
        return Err(refusal::invalid("turn", problem));
    }
    let stopped = match Box::pin(find(&api, &pass, &turn)).await? {
        Some(run) => Box::pin(stop(&api, &pass, run)).await?,
        None => false,
    };
    answer::json(StatusCode::OK, &ChatStopped { stopped })
}

/// The run of the message with this id; `None` if retention has removed it.
async fn find(api: &Api, pass: &Pass, id: &str) -> Result<Option<Run>, ApiError> {
    let runtime = api.node.runtime();
    let unknown = || ApiError::new(ErrorType::NotFound, "this chat has no message with this id");
    // A client may give its own message an id that looks like that of a run.
    if let Some(turn) = runtime
        .sent_turn(&pass.thread, id)
        .await
        .map_err(refusal::of)?
    {
        return covered(api, pass, Some(turn.run)).await;
    }
    let id = run_of_id(id).ok_or_else(unknown)?;
    match runtime.folded(id).await.map_err(refusal::of)? {
        Some(run) if pass.covers(&run) => Ok(Some(run)),
        None if runtime
            .has_turn(&pass.thread, id)
            .await
            .map_err(refusal::of)? =>
        {
            Ok(None)
        }
        Some(_) | None => Err(unknown()),
    }
}

/// Stops the turn that has this run's message. Returns whether it was still open.
async fn stop(api: &Api, pass: &Pass, mut run: Run) -> Result<bool, ApiError> {
    for _ in 0..limits::POSTED_TRIES {
        if run.sent().is_none() {
            let detail = "no page has started this turn, so no page may stop it";
            return Err(ApiError::new(ErrorType::Forbidden, detail));
        }
        if run.status().is_ended() {
            return Ok(false);
        }
        let next = match run.joined() {
            Some(turn) => turn,
            None => match Box::pin(cancel(api, pass, run.id)).await {
                Ok(()) => return Ok(true),
                // The run ended or joined another turn in the meantime.
                Err(error) if error.kind == ErrorKind::Conflict => run.id,
                Err(error) => return Err(refusal::of(error)),
            },
        };
        let Some(next) = covered(api, pass, Some(next)).await? else {
            break;
        };
        run = next;
    }
    Ok(false)
}

/// Cancels a run and records the text that it has streamed so far. If a node of the cluster is too old to read that, it
/// is a plain cancel.
async fn cancel(api: &Api, pass: &Pass, run: RunId) -> Result<(), RouteError> {
    let (router, by) = (api.node.router(), pass.name());
    match api.node.runtime().check_option("stop").await {
        Ok(()) => router
            .deliver(
                run,
                RunMessage::StopTurn {
                    by: Some(by),
                    streamed: Vec::new(),
                },
            )
            .await
            .map(drop),
        Err(SubmitError::Invalid(_)) => router.cancel(run, Some(by)).await.map(drop),
        Err(error) => Err(error.into()),
    }
}
