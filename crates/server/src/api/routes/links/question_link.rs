//! The links that answer the open questions of a run that a browser watches through a *follow link*, without an API
//! token. They are served like other answer links, but each answers one question, never an approval, expires with its
//! follow link, and names no step and no person. A link's *grant* is what its token allows.

use crane_actors::follow_links::QuestionGrant;
use crane_actors::links::LinkAnswer;
use crane_api_types::ErrorType;
use crane_core::event::WaitKind;
use crane_core::run::view::{LinkView, PastWait};
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Run, RunId, Timestamp};
use crane_router::ErrorKind;

use crate::api::http::error::ApiError;
use crate::api::routes::plans::failed;
use crate::api::state::Api;

/// The error for a link that is forged or whose run was removed. It does not reveal which.
pub(in crate::api) fn unknown() -> ApiError {
    let detail = "this link is not valid: it is incomplete, or its run was removed";
    ApiError::new(ErrorType::NotFound, detail)
}

/// Refuses a link whose time is over.
pub(in crate::api) fn check_expiry(api: &Api, until: Timestamp) -> Result<(), ApiError> {
    if api.node.runtime().now() < until {
        return Ok(());
    }
    let detail = format!("this link has expired at {until}; ask for a new one");
    Err(ApiError::new(ErrorType::Gone, detail))
}

/// What the link leads to.
pub(super) async fn view(api: &Api, token: &str) -> Result<LinkView, ApiError> {
    let (grant, run) = open(api, token).await?;
    Ok(view_of(&grant, &run))
}

/// Sends an answer, and returns the run and what the link shows afterward.
pub(super) async fn answer(
    api: &Api,
    token: &str,
    answer: LinkAnswer,
) -> Result<(RunId, LinkView), ApiError> {
    let (grant, run) = open(api, token).await?;
    let closed = || ApiError::new(ErrorType::Conflict, "this question is not open any more");
    let signal = Signal {
        to: SignalTo::Question(grant.address(&run).ok_or_else(closed)?, grant.since),
        data: answer.data,
        by: Some("link".into()),
        key: answer.key,
        kind: SignalKind::Data,
        sender: Default::default(),
    };
    let mut view = view_of(&grant, &run);
    view.open.clear();
    drop(run);
    match api.node.router().signal(grant.run, signal).await {
        Ok(_) => Ok((grant.run, view)),
        Err(error) => Err(match error.kind {
            ErrorKind::NotFound => unknown(),
            // These errors would reveal steps, and who answered.
            ErrorKind::Conflict | ErrorKind::NotInRun | ErrorKind::Forbidden => closed(),
            _ => error.into(),
        }),
    }
}

async fn open(api: &Api, token: &str) -> Result<(QuestionGrant, Run), ApiError> {
    let runtime = api.node.runtime();
    let grant = runtime.question_grant(token).await.map_err(failed)?;
    let grant = grant.ok_or_else(unknown)?;
    check_expiry(api, grant.until)?;
    let run = runtime.folded(grant.run).await.map_err(failed)?;
    Ok((grant, run.ok_or_else(unknown)?))
}

fn view_of(grant: &QuestionGrant, run: &Run) -> LinkView {
    let open = grant.open(run);
    let past = PastWait {
        text: None,
        answered_at: grant.answered_at(run),
        by: None,
        approved: None,
    };
    LinkView {
        status: run.status(),
        name: "question".into(),
        kind: WaitKind::Ask,
        schema: grant.schema(run),
        last: open.is_none().then_some(past),
        open: Vec::from_iter(open),
    }
}
