//! `POST /work/calls`: the route through which a worker reports what its workflow functions do, and reads the results
//! of their calls. An *entry* is the report of one function since its last one. The answer to it has the changes of the
//! function's *record*, which is the list of its recorded calls and their results. An entry's *opening* announces that
//! the function will use the model proxy.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::memory::is_large;
use crane_actors::workers::messages::EntryBatch;
use crane_api_types::{EntriesRequest, EntriesResponse, ErrorType};
use crane_core::model::LLM;
use crane_core::warning::WarningKind;
use crane_core::workflow::{Answer, Call, Callee, LocalResult, WorkflowEntry};
use crane_core::{Json, limits};
use serde::{Deserialize, Serialize};

use super::permit_task;
use super::request::{self, FieldCheck};
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body};
use crate::api::routes::plans::failed;
use crate::api::state::Api;
use crate::plan_file::Grammar;
use crate::token::principal::Principal;

/// An [`EntriesRequest`], read straight into the types of the run machine.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sent {
    session: String,
    entries: Vec<WorkflowEntry>,
}

/// An [`EntriesResponse`], written straight from the types of the run machine.
#[derive(Serialize)]
struct Answered {
    entries: Vec<Answer>,
}

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(post_calls))
}

/// Records what the functions of workflows have done, and returns the changes of their records.
///
/// The response comes when all entries are saved, and never waits for a call to end. Repeating an entry is harmless.
#[utoipa::path(
    post, path = "/work/calls", tag = "workers", operation_id = "send_entries",
    request_body(content = EntriesRequest, content_type = "application/json"),
    responses((status = OK, body = EntriesResponse, description = "One answer for each entry, in the same order")),
)]
async fn post_calls(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, sent) = request.into_parts();
    let limit = body::BodyLimit::of_payload(api.limits.payload_bytes + limits::ENTRY_ROOM_BYTES);
    let (_, bytes) = body::read_unparsed(&parts.headers, sent, &[Grammar::Json], limit).await?;
    let wait = match is_large(bytes.len()) {
        true => limits::LARGE_ENTRY_WAIT,
        false => limits::ENTRY_WAIT,
    };
    let Sent {
        session,
        mut entries,
    } = parse(&{ bytes })?;
    check(&caller, &session, &entries)?;
    for opening in entries.iter_mut().filter_map(|entry| entry.proxy.as_mut()) {
        opening.refusal = (!caller.may_call(LLM)).then(|| not_callable(LLM));
    }
    let mut plans = UsedPlans::new();
    for call in entries.iter_mut().flat_map(|entry| &mut entry.calls) {
        (call.plans, call.refusal) = (None, refusal(&caller, call));
        if let Some(plan) = call.as_plan().filter(|_| call.refusal.is_none()) {
            match Box::pin(used_plans(&api, &mut plans, &plan)).await? {
                Ok(used) => call.plans = Some(used),
                Err(problem) => call.refusal = Some(problem),
            }
        }
    }
    let sent = EntryBatch {
        session: request::session_id(&caller, &session),
        room: limits::RESPONSE_RECORD_BYTES / entries.len().max(1),
        wait,
        entries,
    };
    let entries = api.node.router().frontend().take_entries(sent).await;
    answer::json(StatusCode::OK, &Answered { entries })
}

fn parse(bytes: &[u8]) -> Result<Sent, ApiError> {
    let unreadable = |error: &dyn std::fmt::Display| {
        let detail = format!("cannot read the body as JSON: {error}");
        ApiError::new(ErrorType::BadRequest, detail)
    };
    let text = str::from_utf8(bytes).map_err(|error| unreadable(&error))?;
    request::parse_object(text.trim_start()).map_err(|invalid| {
        match serde_json::from_str::<serde::de::IgnoredAny>(text) {
            Ok(_) => invalid,
            Err(error) => unreadable(&error),
        }
    })
}

/// Refuses a request that no run could record. Any other problem with a call fails only that call.
fn check(caller: &Principal, session: &str, entries: &[WorkflowEntry]) -> Result<(), ApiError> {
    let mut check = FieldCheck::default();
    check.name("session", Some(session));
    check.within("entries", Some(entries.len()), 0..=limits::REQUEST_ENTRIES);
    let mut tasks = HashSet::with_capacity(entries.len());
    for (place, entry) in entries.iter().enumerate() {
        permit_task(caller, &entry.task)?;
        let mut refuse = |member: &str, problem: &str| {
            check.refuse(&format!("entries[{place}].{member}"), problem)
        };
        if entry.task.is_empty() {
            refuse("task", "is missing; send the task of the function");
        } else if entries.len() > 1 && !tasks.insert(&entry.task) {
            refuse(
                "task",
                "has another entry in this request; send one at a time",
            );
        }
        let calls = entry
            .calls
            .iter()
            .map(|call| ("calls", &call.id, &call.parent));
        let values = entry
            .values
            .iter()
            .map(|value| ("values", &value.id, &value.parent));
        let missed = entry
            .missed
            .iter()
            .map(|missed| ("missed", &missed.id, &None));
        let is_id =
            |id: &Arc<str>| id.is_ascii() && (1..=limits::CALL_ID_BYTES).contains(&id.len());
        for (member, id, parent) in calls.chain(values).chain(missed) {
            if let Some(wrong) = std::iter::once(id).chain(parent).find(|id| !is_id(id)) {
                let (shown, most) = (shorten(wrong), limits::CALL_ID_BYTES);
                refuse(
                    member,
                    &format!("has the id \"{shown}\"; an id must be 1 to {most} ASCII bytes"),
                );
            }
        }
        let results = entry
            .results
            .iter()
            .map(|result| ("results", &result.output, &result.error));
        let end = entry.end.iter().map(|end| ("end", &end.output, &end.error));
        for (member, output, error) in results.chain(end) {
            if output.is_some() && error.is_some() {
                refuse(member, "has both output and error; leave one out");
            }
        }
        let has_outcome = |it: &LocalResult| it.output.is_some() || it.error.is_some();
        if (entry.results.iter()).any(|result| result.stopped && has_outcome(result)) {
            refuse(
                "results",
                "has stopped beside an output or an error; leave one out",
            );
        }
        check_forms(entry, &mut refuse);
        if entry.suspend && entry.end.is_some() {
            refuse("suspend", "cannot be combined with end; leave one out");
        }
    }
    check.finish()
}

/// Refuses the malformed strings of an entry.
fn check_forms(entry: &WorkflowEntry, mut refuse: impl FnMut(&str, &str)) {
    let mut keys = entry.proxy.iter().map(|opening| &opening.key_sha256);
    if keys.any(|key| !is_sha256(key)) {
        refuse(
            "proxy.key_sha256",
            "must be 64 hexadecimal digits in lower case",
        );
    }
    for result in &entry.results {
        let Some(missing) = &result.missing_row else {
            continue;
        };
        if !result.stopped {
            refuse("results", "has missing_row without stopped; add that");
        } else if !is_sha256(&missing.table) {
            refuse(
                "results.missing_row.table",
                "must be 64 hexadecimal digits in lower case",
            );
        }
    }
    for (member, warnings) in [
        ("warnings", &entry.warnings),
        ("if_cancelled", &entry.if_cancelled),
    ] {
        let mut kinds = warnings.iter().map(|warning| &warning.kind);
        if let Some(wrong) = kinds.find(|kind| !WarningKind::is_name(kind)) {
            let (shown, most) = (shorten(wrong), limits::WARNING_KIND_BYTES);
            refuse(
                member,
                &format!(
                    "has the kind \"{shown}\"; a kind must be written like changed_value, in at most {most} bytes"
                ),
            );
        }
    }
}

fn is_sha256(text: &str) -> bool {
    text.len() == 64
        && text
            .bytes()
            .all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

/// Why the caller's token may not make a call.
fn refusal(caller: &Principal, call: &Call) -> Option<Arc<str>> {
    caller.tools.as_ref()?;
    let callees = call.callees().into_iter();
    let mut names = callees.map(|(Callee::Tool(name) | Callee::Plan(name))| name);
    Some(not_callable(&names.find(|name| !caller.may_call(name))?))
}

fn not_callable(name: &str) -> Arc<str> {
    let name = shorten(name);
    format!("this token may not call \"{name}\"; add it to the token's calls").into()
}

/// The stored plans that calls use, or why they may not, by [`Call::as_plan`]. Many calls of a plan cost one read.
type UsedPlans = HashMap<String, Result<Json, Arc<str>>>;

async fn used_plans(
    api: &Api,
    known: &mut UsedPlans,
    plan: &serde_json::Value,
) -> Result<Result<Json, Arc<str>>, ApiError> {
    let key = plan.to_string();
    if let Some(used) = known.get(&key) {
        return Ok(used.clone());
    }
    let used = api.node.runtime().called_plans(plan).await;
    let used = used.map_err(failed)?;
    let used = used
        .map(|plans| Json::from_value(&plans.into()))
        .map_err(Arc::from);
    known.insert(key, used.clone());
    Ok(used)
}
