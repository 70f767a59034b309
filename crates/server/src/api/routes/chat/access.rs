//! Authenticates chat requests. A page must present a *pass*, the encrypted token for one thread, that was issued with
//! this store and is still valid. A pass also contains *marks*, which identify the last erasures of its thread and
//! tenant, so that a later erasure revokes it.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use crane_actors::passes::Pass;
use crane_actors::runtime::EraseMarks;
use crane_api_types::ErrorType;
use crane_core::concurrency::thread::Thread;
use crane_core::{Run, RunId, Timestamp};

use super::{files, refusal};
use crate::api::access::auth;
use crate::api::access::room::{self, Room};
use crate::api::access::streams::{Owner, Slot};
use crate::api::http::error::ApiError;
use crate::api::state::Api;

/// Extracts the pass that the caller holds. The pass is checked before any of the body is read.
#[derive(Debug)]
pub(super) struct Holder(pub(super) Arc<Pass>);

impl FromRequestParts<Api> for Holder {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let mut pass = Box::pin(pass_of(api, &parts.headers)).await?;
        Box::pin(files::link(api, &mut pass)).await?;
        Ok(Self(Arc::new(pass)))
    }
}

/// Extracts the pass of a request whose response is a stream, and takes a slot under the limits on open streams. The
/// slot is taken before the handler runs, so a message that gets 429 was not sent.
#[derive(Debug)]
pub(super) struct Listener(pub(super) Arc<Pass>, pub(super) Slot);

impl FromRequestParts<Api> for Listener {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let Holder(pass) = Holder::from_request_parts(parts, api).await?;
        let mut owners = vec![
            Owner::Pass(pass.id.clone()),
            Owner::Thread(pass.thread.line()),
        ];
        owners.extend(room::bound_tenant(api, &pass.labels));
        let slot = Room::of(&parts.extensions, api).take(owners)?;
        Ok(Self(pass, slot))
    }
}

/// The valid pass in these headers.
pub(super) async fn pass_of(api: &Api, headers: &HeaderMap) -> Result<Pass, ApiError> {
    let token = auth::token_of(headers).map_err(|_| {
        unauthorized("a chat needs a pass; send one header: Authorization: Bearer PASS")
    })?;
    let token = str::from_utf8(token).unwrap_or_default();
    let pass = api.node.runtime().open_pass(token).await;
    let pass = pass.map_err(refusal::of)?.ok_or_else(|| {
        unauthorized(
            "this is not a pass of this node; send the token that POST /api/v1/passes has returned",
        )
    })?;
    check_valid(api, &pass.thread, pass.until, &pass.marks).await?;
    Ok(pass)
}

/// Refuses a pass, or a link made for one, that has expired or that an erasure has revoked.
pub(super) async fn check_valid(
    api: &Api,
    thread: &Thread,
    until: Timestamp,
    marks: &EraseMarks,
) -> Result<(), ApiError> {
    let runtime = api.node.runtime();
    if until <= runtime.now() {
        return Err(unauthorized("the pass has expired; get a new one"));
    }
    let now = runtime.erase_marks(thread).await.map_err(refusal::of)?;
    if now.revokes(marks) {
        let detail = "the chat was erased after this pass was made; get a new pass to begin again";
        return Err(ApiError::new(ErrorType::Gone, detail));
    }
    Ok(())
}

pub(super) fn unauthorized(detail: &str) -> ApiError {
    ApiError::new(ErrorType::Unauthorized, detail)
}

/// The run with this id, if it exists and belongs to the thread and the workflow of the pass.
pub(super) async fn covered(
    api: &Api,
    pass: &Pass,
    id: Option<RunId>,
) -> Result<Option<Run>, ApiError> {
    let Some(id) = id else {
        return Ok(None);
    };
    let run = Box::pin(api.node.runtime().folded(id)).await;
    Ok(run.map_err(refusal::of)?.filter(|run| pass.covers(run)))
}

/// The run that is at the head of the thread's queue, and that later runs wait for. It is called the thread's *holder*,
/// which is unrelated to `Holder` above.
pub(super) async fn holder_of(api: &Api, pass: &Pass) -> Result<Option<RunId>, ApiError> {
    let holder = api.node.runtime().thread_holder(&pass.thread).await;
    holder.map_err(refusal::of)
}
