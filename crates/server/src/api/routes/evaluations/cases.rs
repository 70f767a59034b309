//! The routes for one *case* of an evaluation, which is a recorded run that gets replayed. `GET /runs/{id}/comparison`
//! compares a replay with that run (its *source*), and `GET /runs/{id}/case` exports a run so that it can be replayed
//! elsewhere.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::runtime::{JournalError, ToolView};
use crane_api_types::{Comparison, ErrorType, ExportedCase, ToolDeclaration, WorkflowSettings};
use crane_core::RunId;
use crane_core::evaluation::{Outcome, first_difference};
use crane_core::replay::Record;
use crane_router::RouteError;

use crate::api::http::answer::{self, Named};
use crate::api::http::error::ApiError;
use crate::api::routes::audit::Auditor;
use crate::api::state::Api;
use crate::tool_view;

/// Shows a replay beside its source: their results and calls, and the first difference.
#[utoipa::path(
    get, path = "/runs/{id}/comparison", tag = "runs", operation_id = "get_comparison",
    params(("id" = String, Path, format = "uuid", description = "The replay")),
    responses(
        (status = OK, body = Comparison, description = "Both runs"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run is no replay, or has not ended"),
    ),
)]
pub(super) async fn get_comparison(
    State(api): State<Api>,
    Named(id): Named,
) -> Result<Response, ApiError> {
    api.node.runtime().memory().reading(compare(&api, id)).await
}

async fn compare(api: &Api, id: RunId) -> Result<Response, ApiError> {
    let replay = ended(api, id).await?;
    let Some(source) = replay.source else {
        return Err(conflict(format!(
            "run {id} is no replay; ask for the replay of a case, not for its source"
        )));
    };
    let source = ended(api, source).await?;
    let comparison = Comparison {
        outcome: Outcome::of(&source, &replay),
        first_difference: first_difference(&source, &replay),
        miss: replay.miss.clone().map(Into::into),
        source: source.into(),
        replay: replay.into(),
    };
    answer::json(StatusCode::OK, &comparison)
}

/// Exports an ended run with its children, so that `crane eval run --cases` can replay it elsewhere.
///
/// The journal has the values of the run as they are stored, but for the credentials in headers.
#[utoipa::path(
    get, path = "/runs/{id}/case", tag = "runs", operation_id = "export_case",
    params(("id" = String, Path, format = "uuid", description = "The run")),
    responses(
        (status = OK, body = ExportedCase, description = "The case"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has not ended, or is too large"),
    ),
)]
pub(super) async fn get_case(
    auditor: Auditor,
    State(api): State<Api>,
    Named(id): Named,
) -> Result<Response, ApiError> {
    let memory = api.node.runtime().memory();
    memory.reading(export(auditor, &api, id)).await
}

async fn export(auditor: Auditor, api: &Api, id: RunId) -> Result<Response, ApiError> {
    let runtime = api.node.runtime();
    let journal = match Box::pin(runtime.export_journal(id)).await {
        Ok(journal) => journal,
        Err(JournalError::Read(error)) => return Err(RouteError::from(error).into()),
        Err(error) => return Err(conflict(format!("run {id} cannot be exported: {error}"))),
    };
    let (record, text) = (ended(api, id).await?, journal.text());
    let tools = runtime.tools().into_iter().filter_map(|tool| {
        let name = tool.spec.name.as_str();
        // No built-in tool has a dot in its name, and every tool of an MCP server has.
        let group = name.split_once('.').map(|(group, _)| format!("{group}.*"));
        let is_foreign = tool.declared.is_some() || group.is_some();
        let is_named = || text.contains(name) || group.is_some_and(|all| text.contains(&all));
        (is_foreign && is_named()).then(|| (name.to_owned(), declaration(&tool)))
    });
    let case = ExportedCase {
        run_id: id,
        labels: record.labels,
        input: record.input,
        result: record.result,
        tools: tools.collect(),
        journal: journal.encode(),
    };
    auditor.record_of(
        Some(id),
        "export",
        &format!("run {id}"),
        "exported as a case",
    );
    answer::json(StatusCode::OK, &case)
}

/// The declaration of a tool for an exported case, with only what plans and models see. A workflow's schedule and hook
/// are left out, so that nothing starts its runs.
fn declaration(view: &ToolView) -> ToolDeclaration {
    let tool = tool_view::tool(view);
    ToolDeclaration {
        description: Some(tool.description),
        input_schema: Some(tool.input_schema),
        output_schema: tool.output_schema,
        pure: tool.pure.then_some(true),
        idempotent: (!tool.idempotent).then_some(false),
        workflow: tool.workflow.map(|settings| WorkflowSettings {
            schedule: None,
            hook: None,
            ..settings
        }),
        ..ToolDeclaration::default()
    }
}

/// The record of a run that has ended.
async fn ended(api: &Api, id: RunId) -> Result<Record, ApiError> {
    let runtime = api.node.runtime();
    let summary = runtime.summary(id).await.map_err(RouteError::from)?;
    let status = summary.ok_or_else(|| ApiError::run_not_found(id))?.status;
    if !status.is_ended() {
        let status = status.as_str();
        return Err(conflict(format!(
            "run {id} is {status}; try again when it has ended"
        )));
    }
    let record = Box::pin(runtime.case_record(id)).await;
    let record = record.map_err(RouteError::from)?;
    record.ok_or_else(|| ApiError::run_not_found(id))
}

fn conflict(detail: String) -> ApiError {
    ApiError::new(ErrorType::Conflict, detail)
}
