//! `GET /chat/files/{id}`: serves a chat page the files of its thread, and those returned by the tool calls that it may
//! see. The page's *pass* is its token for the thread, and the pass's `sight` says which calls it may see. A file's URL
//! has a *proof*, a credential for that one file, so that the URL works without the pass.

use axum::extract::{RawQuery, State};
use axum::http::HeaderMap;
use axum::response::Response;
use crane_actors::chat::{CallState, Message, Part};
use crane_actors::passes::{FileGrant, PATH, Pass};
use crane_api_types::ErrorType;
use crane_core::file::{FileId, files_in};
use crane_core::tenant::Tenant;
use crane_core::{RunId, limits};

use super::{access, history, refusal};
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::http::routing::{Routes, handlers};
use crate::api::routes::plans::Named;
use crate::api::routes::{files, passes};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(get_chat_file))
}

/// A URL for the file that needs no header, so that it works in `<img src>`. It is valid as long as the pass.
pub(super) async fn url(api: &Api, pass: &Pass, file: FileId) -> Result<String, ApiError> {
    let proof = api.node.runtime().file_proof(pass, file).await;
    let (proof, node) = (proof.map_err(refusal::of)?, passes::public_url(api).await?);
    Ok(address(&node, file, &proof))
}

/// Sets up the pass so that each file that a visible call returns is shown with a URL like that from `url`.
pub(super) async fn link(api: &Api, pass: &mut Pass) -> Result<(), ApiError> {
    if pass.sight.tools.is_empty() && pass.sight.confirm.is_empty() {
        return Ok(());
    }
    let node = passes::public_url(api).await?;
    let url = move |file: FileId, proof: &str| address(&node, file, proof);
    let linked = api.node.runtime().link_files(pass, url).await;
    linked.map_err(refusal::of)
}

fn address(node: &str, file: FileId, proof: &str) -> String {
    format!("{node}{PATH}files/{file}?proof={proof}")
}

/// The file that a URL from `url` names, whichever pass it was made for.
pub(super) fn named_by(url: &str) -> Option<FileId> {
    let (folder, file) = url.split('?').next()?.rsplit_once("files/")?;
    folder.ends_with(PATH).then(|| file.parse().ok())?
}

/// Returns a file that the thread of the pass names or that a shown call has returned, or one `Range` of it.
///
/// A type that a browser could execute is sent as `application/octet-stream`.
#[utoipa::path(
    get, path = "/chat/files/{id}", tag = "chat", operation_id = "download_chat_file",
    params(
        ("id" = String, Path, description = "The file: 32 hexadecimal digits"),
        ("proof" = Option<String>, Query, description = "Opens this file in place of the pass. The URLs in messages have one"),
    ),
    responses(
        (status = OK, description = "The content",
            content((String = "application/octet-stream"), (String = "*/*"))),
        (status = PARTIAL_CONTENT, description = "The range that was asked for",
            content((String = "application/octet-stream"), (String = "*/*"))),
        (status = RANGE_NOT_SATISFIABLE, description = "The range begins behind the end of the file"),
    ),
)]
async fn get_chat_file(
    State(api): State<Api>,
    Named(id): Named,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let [proof] = query::values(query.as_deref(), ["proof"])?;
    let file = id.parse::<FileId>().ok();
    let (thread, run, pass) = if let Some(proof) = proof {
        let grant = Box::pin(proven(&api, file, &proof)).await?;
        (grant.thread, grant.run, None)
    } else {
        let pass = Box::pin(access::pass_of(&api, &headers)).await?;
        (pass.thread.clone(), None, Some(pass))
    };
    let unknown = || ApiError::new(ErrorType::NotFound, "this chat has no such file");
    let file = file.ok_or_else(unknown)?;
    let is_named = api.node.runtime().thread_has_file(&thread, file);
    let is_named = Box::pin(is_named).await.map_err(refusal::of)?;
    let tenant = Tenant::new(thread.tenant.as_deref().unwrap_or_default());
    let response = async {
        let is_open = match (run, &pass) {
            _ if is_named => true,
            (Some(run), _) => returns(&api, run, file, None).await?,
            (None, Some(pass)) => is_shown(&api, pass, &tenant, file).await?,
            (None, None) => false,
        };
        match is_open {
            true => {
                let download = files::respond(&api, file, Some(&tenant), &headers);
                api.node.runtime().memory().reading(download).await
            }
            false => Err(unknown()),
        }
    };
    match Box::pin(response).await {
        Err(error) if error.error_type == ErrorType::NotFound => Err(unknown()),
        response => response,
    }
}

/// Whether a call that the pass shows has returned the file, in any turn.
async fn is_shown(api: &Api, pass: &Pass, tenant: &Tenant, file: FileId) -> Result<bool, ApiError> {
    let (store, mut before) = (api.node.runtime().files(), None);
    // Check first that the file exists, so that a made-up id causes no search.
    store.record_for(file, tenant).await?;
    loop {
        let page = history::turns(api, pass, before, limits::CHAT_PAGE);
        let (turns, next) = api.node.runtime().memory().reading(page).await?;
        let runs = Vec::from_iter(turns.into_iter().rev().map(|turn| turn.run));
        for run in runs {
            if store.is_named_by(file, run).await? && returns(api, run, file, Some(pass)).await? {
                return Ok(true);
            }
        }
        if next.is_none() {
            return Ok(false);
        }
        before = next;
    }
}

/// Whether a call of this turn returned the file. With a pass, the call must also be visible to it. Without one, the
/// request's proof already shows that.
async fn returns(
    api: &Api,
    run: RunId,
    file: FileId,
    pass: Option<&Pass>,
) -> Result<bool, ApiError> {
    let runtime = api.node.runtime();
    let read = async {
        let Some(run) = history::load(api, run).await? else {
            return Ok(false);
        };
        if let Some(pass) = pass {
            let messages = history::recorded(api, pass, &run).await?;
            if !messages.iter().any(|message| has_output(message, file)) {
                return Ok(false);
            }
        }
        runtime.has_returned(&run, file).await.map_err(refusal::of)
    };
    runtime.memory().reading(read).await
}

fn has_output(message: &Message, file: FileId) -> bool {
    let names = |state: &CallState| matches!(state, CallState::Done(it) if files_in(it.as_str()).contains(&file));
    let has = |part: &Part| matches!(part, Part::Call(call) if names(&call.state));
    matches!(message, Message::Answer(answer) if answer.parts.iter().any(has))
}

/// Validates a proof for this file, and returns what it grants.
async fn proven(api: &Api, file: Option<FileId>, proof: &str) -> Result<FileGrant, ApiError> {
    let forged = || {
        access::unauthorized("the proof is not one of this file; use the URL as the message has it")
    };
    let grant = api
        .node
        .runtime()
        .file_grant(file.ok_or_else(forged)?, proof);
    let grant = grant.await.map_err(refusal::of)?.ok_or_else(forged)?;
    access::check_valid(api, &grant.thread, grant.until, &grant.marks).await?;
    Ok(grant)
}
