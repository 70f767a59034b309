//! The approver's *inbox*: the restricted handlers that serve waits, files and decisions to a caller who has only the
//! role `approve`.
//!
//! Each response is built only from the approvals of the caller's groups. Any other run, step or file looks as if it
//! did not exist.

use std::ops::ControlFlow::{self, Break, Continue};

use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use crane_api_types::{ErrorType, NEXT};
use crane_core::event::WaitKind;
use crane_core::file::{FileId, files_in};
use crane_core::run::Signal;
use crane_core::run::view::summary_view;
use crane_core::{Run, RunId, RunStatus, Seq, StepIndex, limits};
use crane_router::{ErrorKind, WaitPosition, WaitQuery};
use crane_store::{Filter, Position, pages};
use futures_util::TryStreamExt as _;
use serde_json::json;

use super::{asks, entry, name_arguments, name_excluded, open, read};
use crate::api::access::bound::Scope;
use crate::api::access::decider::Decider;
use crate::api::http::answer;
use crate::api::http::error::ApiError;
use crate::api::routes::files;
use crate::api::routes::plans::failed;
use crate::api::state::Api;

/// `GET /waits`.
pub(in crate::api) async fn list(
    api: &Api,
    decider: &Decider,
    query: WaitQuery,
) -> Result<Response, ApiError> {
    // Filtering by labels would reveal the labels of a run.
    if !query.labels.is_empty() {
        let detail = "the role approve sees no labels; leave the parameter label out";
        return Err(ApiError::new(ErrorType::Forbidden, detail));
    }
    if !query.kinds.is_empty() && !query.kinds.contains(&WaitKind::Approval) {
        return answer::json(StatusCode::OK, &json!([]));
    }
    let before = query.before.as_ref().map(WaitPosition::parts);
    let (mut waits, mut last) = (Vec::new(), None);
    let mut add = |run: &Run, after: Option<StepIndex>| {
        for step in open(run, decider).filter(|step| Some(*step) > after) {
            if waits.len() == query.limit {
                return Break(());
            }
            waits.push(entry(run, step, decider, None));
            last = run
                .address(step)
                .map(|step| WaitPosition::new((run.created_at, run.id), step).to_string());
        }
        Continue(())
    };
    let mut has_more = false;
    if let Some(((_, id), step)) = before
        && let Some(run) = read(api, decider, id).await?
    {
        let after = run
            .find(step.as_str())
            .filter(|step| asks(&run, *step, decider));
        has_more = add(&run, after).is_break();
    }
    if !has_more {
        let before = before.map(|(run, _)| run);
        has_more = search(api, decider, before, |run| add(run, None))
            .await?
            .is_some();
    }
    let mut waits = waits.into_iter().collect::<Result<Vec<_>, _>>()?;
    name_arguments(api, &mut waits).await?;
    name_excluded(api, decider, &mut waits).await?;
    let mut response = answer::json(StatusCode::OK, &waits)?;
    if let Some(Ok(next)) = last.filter(|_| has_more).map(HeaderValue::try_from) {
        response.headers_mut().insert(NEXT, next);
    }
    Ok(response)
}

/// Visits the runs that may ask the caller's groups, newest first, and returns the one at which `visit` stops.
async fn search(
    api: &Api,
    decider: &Decider,
    before: Option<Position>,
    mut visit: impl FnMut(&Run) -> ControlFlow<()>,
) -> Result<Option<RunId>, ApiError> {
    let filter = Filter {
        labels: decider.scope.iter().map(Scope::label).collect(),
        waits: vec![WaitKind::Approval],
        skips_total: true,
        ..Filter::default()
    };
    let list = |page| api.node.router().list(filter.clone(), page);
    let mut pages = pages(before, limits::INBOX_PAGE, list);
    while let Some(page) = pages.try_next().await? {
        for listed in page.runs {
            let (position, seq) = ((listed.outline.created_at, listed.id), listed.outline.seq);
            if !api.asked_groups().may_ask(position, seq, decider.groups()) {
                continue;
            }
            let Some(run) = read(api, decider, listed.id).await? else {
                continue;
            };
            if run.seq == seq {
                api.asked_groups().note(&run);
            }
            if visit(&run).is_break() {
                return Ok(Some(listed.id));
            }
        }
    }
    Ok(None)
}

/// `GET /files/{id}`, for a file of an open approval. `run` is the approval's run, if that is known.
pub(in crate::api) async fn file(
    api: &Api,
    decider: &Decider,
    (file, run): (FileId, Option<&str>),
    headers: &HeaderMap,
) -> Result<Response, ApiError> {
    let look = |run: &Run| match open(run, decider).any(|step| shows(run, step, file)) {
        true => Break(()),
        false => Continue(()),
    };
    let found = match run {
        Some(id) => {
            let run = read(api, decider, answer::run_id(id)?).await?;
            match run {
                Some(run) if look(&run).is_break() => Some(run.id),
                Some(run) => Box::pin(among_cut_arguments(api, decider, run, file)).await?,
                None => None,
            }
        }
        None => search(api, decider, None, look).await?,
    };
    let detail = "no open approval of your groups has this file";
    let missing = || ApiError::new(ErrorType::NotFound, detail);
    let tenant = api
        .node
        .runtime()
        .tenant_of(found.ok_or_else(missing)?)
        .await;
    let tenant = tenant.map_err(failed)?.ok_or_else(missing)?;
    files::respond(api, file, Some(&tenant), headers).await
}

/// The run's id if one of its open approvals has `file` in an argument that was truncated, so that only the payload has
/// all of it.
async fn among_cut_arguments(
    api: &Api,
    decider: &Decider,
    mut run: Run,
    file: FileId,
) -> Result<Option<RunId>, ApiError> {
    let steps = Vec::from_iter(open(&run, decider));
    for step in steps {
        let call = api.node.runtime().whole_call(&mut run, step).await;
        let mut files = call
            .map_err(failed)?
            .into_iter()
            .flat_map(|call| call.files);
        if files.any(|value| files_in(&value.to_string()).contains(&file)) {
            return Ok(Some(run.id));
        }
    }
    Ok(None)
}

/// Whether the text or the arguments of an approval have a file.
fn shows(run: &Run, step: StepIndex, file: FileId) -> bool {
    let has_file = |text: &str| files_in(text).contains(&file);
    let text = run.step(step).and_then(|state| state.question.as_deref());
    let mut of_call = run
        .call_to_approve(step)
        .into_iter()
        .flat_map(|call| call.files);
    text.is_some_and(has_file) || of_call.any(|value| has_file(&value.to_string()))
}

/// Sends a decision to the step with this address.
pub(in crate::api) async fn decide(
    api: &Api,
    decider: &Decider,
    (id, address): (RunId, &str),
    signal: Signal,
) -> Result<Response, ApiError> {
    let is_own = |run: Run| {
        run.find(address)
            .is_some_and(|step| asks(&run, step, decider))
    };
    if !read(api, decider, id).await?.is_some_and(is_own) {
        let detail = "this is no approval of your groups, or it is not open any more";
        return Err(ApiError::new(ErrorType::NotFound, detail));
    }
    let Err(error) = api.node.router().signal(id, signal).await else {
        // Clients expect a summary, so they get one that is the same for every run.
        let mut blank = Run::empty(id);
        blank.seq = Seq(1);
        return answer::json(
            StatusCode::OK,
            &summary_view(&blank, RunStatus::Running, ""),
        );
    };
    let has = |name: &str| !error.details[name].is_null();
    Err(match error.kind {
        // Somebody has decided otherwise, or the caller is excluded.
        ErrorKind::Conflict if has("by") => error.into(),
        ErrorKind::Forbidden if has("approvers") => error.into(),
        // These errors would reveal the status of the run, or other steps.
        ErrorKind::Conflict | ErrorKind::Forbidden | ErrorKind::NotInRun | ErrorKind::NotFound => {
            ApiError::new(ErrorType::Conflict, "this approval is not open any more")
        }
        _ => error.into(),
    })
}
