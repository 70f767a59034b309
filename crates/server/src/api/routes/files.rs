//! Files: uploads and downloads, both as streams, and who may make them.

pub(super) mod media;
mod response;

use axum::Extension;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::Response;
use crane_actors::files::{FileError, NewFile};
use crane_actors::workers::messages::parts_of;
use crane_api_types::{BASE, ErrorType, FileValue};
use crane_core::file::{FileId, files_in};
use crane_core::tenant::Tenant;
use crane_core::{RunId, ToolName, limits};
use crane_router::RouteError;
use http_body_util::BodyExt as _;
use serde_json::json;

use super::approvals::inbox;
use crate::api::access::bound::Scope;
use crate::api::access::decider::Decider;
use crate::api::access::roles;
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, query};
use crate::api::state::Api;
use crate::token::principal::Principal;
use crate::token::role::Role;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(post_file))
        .under_base(handlers!(get_file))
}

/// Whether a request is an upload. Its body goes to the store as it comes, so it needs no room in the node's memory, and
/// it may take as long as its bytes keep coming.
pub(in crate::api) fn is_upload(request: &Request) -> bool {
    request.method() == Method::POST && request.uri().path().strip_prefix(BASE) == Some("/files")
}

/// Stores a file. The body is its content, of at most `limits.payload_bytes`.
///
/// It needs the role `submit` or `work`. The file is kept as long as a run or a stored plan names it, and for a day
/// without one.
#[utoipa::path(
    post, path = "/files", tag = "files", operation_id = "upload_file",
    params(
        ("name" = Option<String>, Query, description = "Its name for people, such as `scan.pdf`. Without a `Content-Type`, the type follows from it"),
        ("task" = Option<String>, Query, description = "The task for which a worker stores it"),
        ("tenant" = Option<String>, Query, description = "The tenant whose runs may read it, on a node with `[tenants]`. With a task it is the tenant of the task's run"),
    ),
    request_body(content = String, content_type = "application/octet-stream", description = "The content, of any media type"),
    responses(
        (status = CREATED, body = FileValue, description = "The file is saved"),
        (status = NOT_FOUND, body = crane_api_types::ApiError, description = "The task is unknown"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "A node of the cluster has a version without files"),
    ),
)]
async fn post_file(
    State(api): State<Api>,
    scope: Option<Scope>,
    Extension(caller): Extension<Principal>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, mut body) = request.into_parts();
    let [name, task, tenant] = query::values(parts.uri.query(), ["name", "task", "tenant"])?;
    let tenant = match &scope {
        Some(scope) => Some(bound_owner(scope, task.as_deref(), tenant.as_deref())?),
        None => tenant,
    };
    let name = valid_name(name).map_err(|problem| ApiError::parameter("name", problem))?;
    let files = api.node.runtime().files();
    if announced(&parts.headers).is_some_and(|bytes| bytes > files.limit() as u64) {
        return Err(FileError::TooLarge(files.limit()).into());
    }
    let media_type = media::type_of(&parts.headers, &name)?;
    let run = match task {
        Some(task) => Some(run_of(&api, &caller, &task).await?),
        None => None,
    };
    let new = NewFile {
        media_type,
        name,
        tenant: owner(&api, tenant, run).await?.name().map(str::to_owned),
        run,
    };
    let mut upload = files.begin(new).await?;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| {
            let detail = "the body ended early, or came too slowly; nothing was stored";
            ApiError::new(ErrorType::BadRequest, detail)
        })?;
        if let Some(bytes) = frame.data_ref() {
            upload.write(bytes).await?;
        }
    }
    let file = upload.finish().await?;
    let mut response = answer::json(StatusCode::CREATED, &file.to_value())?;
    let location = HeaderValue::try_from(format!("{BASE}/files/{}", file.id));
    let location = location.map_err(ApiError::internal)?;
    response.headers_mut().insert(header::LOCATION, location);
    Ok(response)
}

/// Returns the content of a file, or one `Range` of it.
///
/// It needs the role `read`, or `work` with a task whose run names the file. A type that a browser could execute is
/// sent as `application/octet-stream`.
#[utoipa::path(
    get, path = "/files/{id}", tag = "files", operation_id = "download_file",
    params(
        ("id" = String, Path, description = "The file: 32 hexadecimal digits"),
        ("task" = Option<String>, Query, description = "The task for which a worker reads it"),
        ("run" = Option<String>, Query, format = "uuid",
            description = "For the role `approve`: the run whose approval has the file, which saves a search"),
    ),
    responses(
        (status = OK, description = "The content",
            content((String = "application/octet-stream"), (String = "*/*"))),
        (status = PARTIAL_CONTENT, description = "The range that was asked for",
            content((String = "application/octet-stream"), (String = "*/*"))),
        (status = RANGE_NOT_SATISFIABLE, description = "The range begins behind the end of the file"),
    ),
)]
async fn get_file(
    State(api): State<Api>,
    decider: Decider,
    id: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let [task, run] = query::values(uri.query(), ["task", "run"])?;
    let (caller, scope) = (&decider.caller, decider.scope.as_ref());
    let own = scope.map(|scope| bound_owner(scope, task.as_deref(), None));
    let mut reader = own.transpose()?.as_deref().map(Tenant::new);
    let is_worker = task.is_some() && caller.role == Role::Work;
    if !is_worker && !decider.only_approves() {
        roles::permit(caller, Role::Read)?;
    }
    let id = id.map_or_else(|_| "(not UTF-8)".to_owned(), |Path(id)| id);
    let file = id.parse().map_err(|_| {
        let id = shorten(&id);
        let detail = format!("file not found: {id}; the id of a file has 32 hexadecimal digits");
        ApiError::new(ErrorType::NotFound, detail).with(json!({ "file": id }))
    })?;
    if !is_worker && decider.only_approves() {
        return Box::pin(inbox::file(
            &api,
            &decider,
            (file, run.as_deref()),
            &headers,
        ))
        .await;
    }
    if let Some(task) = task {
        if is_worker {
            permit_task(&api, caller, &task, file).await?;
        }
        // A worker acts for the run, whatever else its token may read.
        if api.node.runtime().tenant_label().is_some() {
            let run = run_of(&api, caller, &task).await?;
            reader = Some(owner(&api, None, Some(run)).await?);
        }
    }
    respond(&api, file, reader.as_ref(), &headers).await
}

/// The response with a file, for a caller that may read it and may act for the tenant `reader`. `request` are the headers
/// of the request.
pub(super) async fn respond(
    api: &Api,
    file: FileId,
    reader: Option<&Tenant>,
    request: &HeaderMap,
) -> Result<Response, ApiError> {
    let files = api.node.runtime().files();
    let record = match reader {
        Some(tenant) => files.record_for(file, tenant).await?,
        None => files.record(file).await?,
    };
    response::of(&files, record, request).await
}

/// The tenant that owns a bound caller's files. A `task` is refused, since its run's tenant would replace the caller's.
fn bound_owner(scope: &Scope, task: Option<&str>, named: Option<&str>) -> Result<String, ApiError> {
    match task {
        Some(_) => Err(scope.refuse("has no tasks; leave the parameter task out")),
        None => scope.own_tenant(named),
    }
}

/// The tenant of a file that is for this run, or for the tenant that the request names.
async fn owner(api: &Api, named: Option<String>, run: Option<RunId>) -> Result<Tenant, ApiError> {
    let runtime = api.node.runtime();
    let refuse = |detail: &str| Err(ApiError::parameter("tenant", detail));
    let named = named.as_deref().map(Tenant::new);
    let name = named.as_ref().and_then(Tenant::name);
    if let Some(Err(rule)) = name.map(Tenant::named) {
        return refuse(&format!("is invalid: {rule}"));
    }
    match (runtime.tenant_label(), run) {
        (None, _) if name.is_some() => {
            refuse("has no effect on a node without [tenants] label; leave it out")
        }
        (None, _) | (_, None) => Ok(named.unwrap_or_default()),
        (Some(_), Some(run)) => {
            let tenant = runtime.tenant_of_task(run).await;
            let tenant = tenant.map_err(RouteError::from)?;
            match named.is_none_or(|named| named == tenant) {
                true => Ok(tenant),
                false => refuse("is not the tenant of the task's run; leave it out"),
            }
        }
    }
}

/// The run of a task for whose tool the caller's token is valid.
async fn run_of(api: &Api, caller: &Principal, task: &str) -> Result<RunId, ApiError> {
    let run = api.node.runtime().task_service().run_of(task).await;
    let Some((run, (_, tool))) = run.map_err(RouteError::from)?.zip(parts_of(task)) else {
        let detail = "unknown task; pass it on as the worker has received it";
        return Err(ApiError::new(ErrorType::NotFound, detail));
    };
    if caller.may_serve(&ToolName::new(tool)) {
        return Ok(run);
    }
    let detail =
        format!("this token is not valid for the tool \"{tool}\"; add it to the token's tools");
    Err(ApiError::new(ErrorType::Forbidden, detail)
        .with(json!({ "needed": Role::Work, "tool": tool })))
}

/// Checks that a worker may read a file for a task. The refusal does not show whether the file exists.
async fn permit_task(
    api: &Api,
    caller: &Principal,
    task: &str,
    file: FileId,
) -> Result<(), ApiError> {
    let run = run_of(api, caller, task).await?;
    if api.node.runtime().files().is_named_by(file, run).await? {
        return Ok(());
    }
    // Also check the task's input: a dry run has no events, and a pure step may run ahead of its run's events.
    let input = api.node.router().frontend().input(task).await?;
    if input.is_some_and(|input| files_in(input.as_str()).contains(&file)) {
        return Ok(());
    }
    let detail = format!(
        "the run of this task does not name the file {file}; a token with the role work reads only the files of its \
         tasks"
    );
    Err(ApiError::new(ErrorType::Forbidden, detail)
        .with(json!({ "needed": Role::Read, "file": file })))
}

/// The name of a new file, or what is wrong with it.
pub(super) fn valid_name(name: Option<String>) -> Result<String, String> {
    let Some(name) = name.filter(|name| !name.is_empty()) else {
        return Ok("file".to_owned());
    };
    if name.len() > limits::FILE_NAME_BYTES {
        let (bytes, most) = (name.len(), limits::FILE_NAME_BYTES);
        return Err(format!("has {bytes} bytes, and the limit is {most}"));
    }
    if name.contains(char::is_control) {
        return Err("must not contain control characters, such as a line break".to_owned());
    }
    Ok(name)
}

fn announced(headers: &HeaderMap) -> Option<u64> {
    headers
        .get(header::CONTENT_LENGTH)?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

impl From<FileError> for ApiError {
    fn from(error: FileError) -> Self {
        use crane_store::Error;
        let detail = error.to_string();
        match error {
            FileError::Unknown(file) => {
                Self::new(ErrorType::NotFound, detail).with(json!({ "file": file }))
            }
            FileError::TooLarge(limit) => {
                Self::new(ErrorType::PayloadTooLarge, detail).with(json!({ "limit": limit }))
            }
            FileError::Store(Error::Unsuitable(_)) => Self::new(ErrorType::Conflict, detail),
            FileError::Store(Error::Limit { .. }) => Self::new(
                ErrorType::TooManyRequests,
                "the store holds as many files as it can; try again when retention has removed some",
            )
            .because(detail),
            FileError::Store(Error::Corrupt { .. }) => Self::new(
                ErrorType::Internal,
                "the stored file is damaged; `crane check` shows where. Restore it from a backup",
            )
            .because(detail),
            FileError::Store(error) => RouteError::from(error).into(),
        }
    }
}
