//! `GET /chat/files/{id}`: the files of a thread, for its page.

use axum::extract::{RawQuery, State};
use axum::http::HeaderMap;
use axum::response::Response;
use crane_actors::passes::{PATH, Pass};
use crane_api_types::ErrorType;
use crane_core::concurrency::thread::Thread;
use crane_core::file::FileId;
use crane_core::tenant::Tenant;

use super::{access, refusal};
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::http::routing::{Routes, handlers};
use crate::api::routes::plans::Named;
use crate::api::routes::{files, passes};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(get_chat_file))
}

/// The address of a file that needs no header, so that it works in `<img src>`. It is valid as long as the pass.
pub(super) async fn url(api: &Api, pass: &Pass, file: FileId) -> Result<String, ApiError> {
    let proof = api.node.runtime().file_proof(pass, file).await;
    let (proof, node) = (proof.map_err(refusal::of)?, passes::public_url(api).await?);
    Ok(format!("{node}{PATH}files/{file}?proof={proof}"))
}

/// The file that such an address names, whichever pass it was made for.
pub(super) fn named_by(url: &str) -> Option<FileId> {
    let (folder, file) = url.split('?').next()?.rsplit_once("files/")?;
    folder.ends_with(PATH).then(|| file.parse().ok())?
}

/// Returns a file that the thread of the pass names, or one `Range` of it.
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
    let thread = match proof {
        Some(proof) => Box::pin(proven(&api, file, &proof)).await?,
        None => Box::pin(access::pass_of(&api, &headers)).await?.thread,
    };
    let unknown = || ApiError::new(ErrorType::NotFound, "this chat has no such file");
    let file = file.ok_or_else(unknown)?;
    let is_named = api.node.runtime().thread_has_file(&thread, file);
    if !Box::pin(is_named).await.map_err(refusal::of)? {
        return Err(unknown());
    }
    let tenant = Tenant::new(thread.tenant.as_deref().unwrap_or_default());
    match files::respond(&api, file, Some(&tenant), &headers).await {
        Err(error) if error.error_type == ErrorType::NotFound => Err(unknown()),
        response => response,
    }
}

/// The thread for which a valid proof of this file was made.
async fn proven(api: &Api, file: Option<FileId>, proof: &str) -> Result<Thread, ApiError> {
    let forged = || {
        access::unauthorized("the proof is not one of this file; use the URL as the message has it")
    };
    let grant = api
        .node
        .runtime()
        .file_grant(file.ok_or_else(forged)?, proof);
    let grant = grant.await.map_err(refusal::of)?.ok_or_else(forged)?;
    access::check_valid(api, &grant.thread, grant.until, &grant.marks).await?;
    Ok(grant.thread)
}
