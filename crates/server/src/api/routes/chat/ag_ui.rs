//! `/chat/ag-ui`: the one route that AG-UI's `HttpAgent` calls, to send a message, to answer interrupts and to
//! reconnect.
//!
//! The client's *pass* is its token for one thread, and a *turn* is a run of that thread. A `Plan` lists the turns that
//! the response streams. Its *baseline* is what the client already has of the first answer; without one, the client
//! gets a *snapshot* that replaces its messages. A *receipt* in the client's state names the last message that the
//! thread received.

pub(super) mod encode;
mod receipt;
pub(super) mod request;

use axum::extract::{Request, State};
use axum::response::Response;
use crane_actors::passes::Pass;
use crane_core::limits;

use super::access::Listener;
use super::ai_sdk::ChatEvent;
use super::difference::Baseline;
use super::encoder::Reach;
use super::posted::Posted;
use super::stream::plan::{self, Plan, Wanted, Which};
use super::{member, refusal, send, stream};
use crate::api::access::room;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use encode::EventEncoder;

pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(post_run))
}

/// AG-UI's `RunAgentInput`. Other members are ignored.
#[derive(utoipa::ToSchema)]
#[schema(rename_all = "camelCase")]
#[allow(dead_code, reason = "read by the derive alone")]
struct AgUiRequest {
    /// It is only returned, since the pass names the thread.
    thread_id: Option<String>,
    /// It is only returned.
    run_id: Option<String>,
    /// The client's messages. Only the last one of the user is sent.
    #[schema(value_type = Vec<Object>)]
    messages: (),
    /// Answers to interrupts, with the payload `{approved, reason}`.
    #[schema(value_type = Option<Vec<Object>>)]
    resume: (),
    /// With `{"regenerate": true}`, the last message of the user is answered anew, and may have been edited.
    #[schema(value_type = Option<Object>)]
    forwarded_props: (),
    /// Only `craneReceived` counts, which responses set to the id of the user's last message. That one is never new.
    #[schema(value_type = Option<Object>)]
    state: (),
}

/// Sends a message or answers interrupts, and streams the answer as events of AG-UI.
///
/// A message whose id is known creates nothing, so the same request also connects again. Without a message of the user,
/// the response has a snapshot and follows the current turn.
#[utoipa::path(
    post, path = "/chat/ag-ui", tag = "chat", operation_id = "run_ag_ui_agent",
    request_body = AgUiRequest,
    responses(
        (status = OK, body = ChatEvent, description = "The events", content_type = "text/event-stream"),
        (status = NOT_FOUND, body = crane_api_types::ApiError, description = "The thread has no such approval"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The approval is over, or the turn cannot be regenerated"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many messages are waiting, or too many streams are open"),
    ),
)]
async fn post_run(
    State(api): State<Api>,
    Listener(pass, slot): Listener,
    request: Request,
) -> Result<Response, ApiError> {
    let input = request::parse(&member::read(&api, request).await?)?;
    let last = input.posted.message.as_ref().map(|it| it.id.clone());
    let mut has_erased = false;
    if let Some(earlier) = input
        .receipt
        .message()
        .filter(|id| last.as_deref() != Some(*id))
    {
        let turn = Box::pin(api.node.runtime().sent_turn(&pass.thread, earlier));
        has_erased = turn.await.map_err(refusal::of)?.is_none();
    }
    let turns = input.turns.clamp(limits::CHAT_PAGE, limits::CHAT_PAGE_MAX);
    let mut plan = Box::pin(act(&api, &pass, input.posted, input.baseline)).await?;
    if plan.turns.is_empty() {
        plan = Box::pin(plan::resume(&api, &pass, Reach::Snapshots(turns))).await?;
    } else if has_erased {
        plan.baseline = None;
    }
    let mut encoder = Box::new(EventEncoder::new(input.ids, turns, input.order));
    encoder.has_reasoning = input.has_reasoning;
    encoder.receipt = input.receipt;
    // Without a baseline a snapshot comes first, and the old receipt must last until the client has that.
    encoder.received = last.filter(|_| plan.baseline.is_some());
    Ok(room::hold(stream::respond(api, pass, plan, encoder), slot))
}

/// Carries out what was posted, and returns which turns the response follows. The client must answer its interrupts in
/// every request until a run has finished, so a request can have both answers and a new message.
async fn act(
    api: &Api,
    pass: &Pass,
    mut posted: Posted,
    baseline: Baseline,
) -> Result<Plan, ApiError> {
    let is_answered = !baseline.is_empty() && !posted.regenerate;
    let mut plan = Plan {
        has_decided: !posted.decisions.is_empty(),
        ..Plan::default()
    };
    // With both decisions and a new message, the client lacks the rest of an answer before that message. It then gets
    // no baseline, and so a snapshot.
    if is_answered || !plan.has_decided {
        plan.baseline = posted.message.is_some().then_some(baseline);
    }
    if posted.decisions.iter().any(|it| it.approved.is_some()) {
        let decisions = Posted {
            decisions: std::mem::take(&mut posted.decisions),
            ..Posted::default()
        };
        let target = Box::pin(send::act(api, pass, decisions)).await?;
        let mut turn = target.map(Wanted::from);
        if let (Some(turn), Some(message)) = (&mut turn, posted.message.take_if(|_| is_answered)) {
            turn.answer = Which::After(message.id);
        }
        plan.turns.extend(turn);
    }
    let target = Box::pin(send::act(api, pass, posted)).await?;
    if target.as_ref().is_some_and(|it| it.is_outdated) {
        plan.baseline = None;
    }
    plan.turns.extend(target.map(Wanted::from));
    Ok(plan)
}
