//! Sends a chat page's decisions on approvals to their run, and rejects the approvals that the user abandoned. The
//! page's *pass* is its token for one thread, and the pass's `sight` says which approvals the page may decide. A *turn*
//! is a run of the thread, and the *holder* is the turn at the head of the thread's queue.

use std::collections::BTreeSet;

use crane_actors::passes::Pass;
use crane_api_types::ErrorType;
use crane_core::approvers::Sender;
use crane_core::run::view::chat::run_of_id;
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Address, RunId, Timestamp, limits};
use crane_router::{ErrorKind, RouteError};

use super::access::{covered, holder_of};
use super::posted::Decision;
use super::refusal;
use crate::api::http::error::ApiError;
use crate::api::state::Api;

/// A step that asks for approval, and since when.
type Approval = (Address, Timestamp);

/// Refuses a list of answers that no client would send.
pub(super) fn check(decisions: &[Decision]) -> Result<(), ApiError> {
    let (count, most) = (decisions.len(), limits::POSTED_DECISIONS);
    if count > most {
        let problem = format!("too many answers to approvals: {count}, the limit is {most}");
        return Err(refusal::invalid("", problem));
    }
    let ids = BTreeSet::from_iter(decisions.iter().map(|decision| &decision.approval));
    match ids.len() == count {
        true => Ok(()),
        false => Err(refusal::invalid(
            "",
            "an approval is answered twice; answer each once",
        )),
    }
}

/// Sends the decisions that approve or reject, and returns the run that they belong to; `None` if there are none.
pub(super) async fn answer(
    api: &Api,
    pass: &Pass,
    decisions: &[Decision],
) -> Result<Option<RunId>, ApiError> {
    let given = || decisions.iter().filter_map(|it| Some((it, it.approved?)));
    let Some((first, _)) = given().next() else {
        return Ok(None);
    };
    let run = covered(api, pass, run_of_id(&first.approval)).await?;
    let run = run.ok_or_else(|| {
        ApiError::new(
            ErrorType::NotFound,
            "this chat has no such approval; reload it",
        )
    })?;
    let open = pass.sight.open_approvals(&run);
    let mut answers = Vec::new();
    for (decision, is_approved) in given() {
        let approval = pass.sight.approval(&run, &decision.approval).ok_or_else(|| {
            let detail = "this pass may not answer that approval; it must be in the \"confirm\" of the pass and of \
                          the workflow's thread, and have no approvers";
            ApiError::new(ErrorType::Forbidden, detail)
        })?;
        answers.push((
            open.contains(&approval),
            approval,
            is_approved,
            decision.reason.as_deref(),
        ));
    }
    // A decision on an approval that is no longer open changes nothing. Those are sent first, so that a refused request
    // has no effect.
    answers.sort_by_key(|(is_open, ..)| *is_open);
    let mut has_decided = false;
    for (is_open, approval, is_approved, reason) in answers {
        match send(api, pass, (run.id, approval), is_approved, reason).await {
            Ok(()) => has_decided |= is_open,
            // An earlier decision in this request closed the approval, or somebody else did. The stream shows which.
            Err(error) if has_decided && is_over(&error) => {}
            Err(error) if is_over(&error) => {
                let detail = "the approval is over, or was decided otherwise; reload the chat";
                return Err(refusal::conflict(detail));
            }
            Err(error) => return Err(refusal::of(error)),
        }
    }
    Ok(Some(run.id))
}

/// Rejects the open approvals that the page cancelled without deciding.
pub(super) async fn give_up(
    api: &Api,
    pass: &Pass,
    decisions: &[Decision],
) -> Result<(), ApiError> {
    let given_up = || decisions.iter().filter(|it| it.approved.is_none());
    if given_up().next().is_none() {
        return Ok(());
    }
    let Some(run) = covered(api, pass, holder_of(api, pass).await?).await? else {
        return Ok(());
    };
    let named = Vec::from_iter(given_up().filter_map(|it| pass.sight.approval(&run, &it.approval)));
    let mut open = pass.sight.open_approvals(&run);
    open.retain(|approval| named.contains(approval));
    reject(
        api,
        pass,
        run.id,
        open,
        "The user has cancelled the request.",
    )
    .await
}

/// Rejects the approvals that the user skipped by typing a new message, whose run `message` is still waiting. Returns
/// whether there were any.
pub(super) async fn pass_over(api: &Api, pass: &Pass, message: RunId) -> Result<bool, ApiError> {
    let holder = holder_of(api, pass)
        .await?
        .filter(|holder| *holder != message);
    let Some(run) = covered(api, pass, holder).await? else {
        return Ok(false);
    };
    let mut open = pass.sight.open_approvals(&run);
    if open.is_empty() {
        return Ok(false);
    }
    let summary = api
        .node
        .runtime()
        .summary(message)
        .await
        .map_err(refusal::of)?;
    let waiting = summary.filter(|summary| !summary.status.is_ended());
    let typed_at = waiting.map(|summary| summary.created_at);
    open.retain(|(_, since)| typed_at.is_some_and(|typed_at| *since <= typed_at));
    let has_any = !open.is_empty();
    reject(
        api,
        pass,
        run.id,
        open,
        "The user has sent a new message instead.",
    )
    .await?;
    Ok(has_any)
}

/// Rejects those of the approvals that are still open.
async fn reject(
    api: &Api,
    pass: &Pass,
    run: RunId,
    approvals: Vec<Approval>,
    reason: &str,
) -> Result<(), ApiError> {
    for approval in approvals {
        match send(api, pass, (run, approval), false, Some(reason)).await {
            Err(error) if !is_over(&error) => return Err(refusal::of(error)),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

async fn send(
    api: &Api,
    pass: &Pass,
    (run, (step, since)): (RunId, Approval),
    is_approved: bool,
    reason: Option<&str>,
) -> Result<(), RouteError> {
    let signal = Signal {
        to: SignalTo::Question(step, since),
        data: Signal::decision(is_approved, reason),
        by: Some(pass.name()),
        key: None,
        kind: SignalKind::Decision,
        sender: Sender::default(),
    };
    Box::pin(api.node.router().signal(run, signal))
        .await
        .map(drop)
}

/// Whether a signal was refused because its wait is not open any more.
pub(super) fn is_over(error: &RouteError) -> bool {
    matches!(error.kind, ErrorKind::Conflict | ErrorKind::NotInRun)
}
