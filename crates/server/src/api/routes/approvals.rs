//! Shows the open approvals of a run as one caller may see them, including who is excluded from deciding them.

pub(in crate::api) mod asked;
pub(super) mod inbox;

use std::collections::BTreeMap;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::OpenWait;
use crane_core::event::WaitKind;
use crane_core::run::view::wait_view;
use crane_core::tool::CallToApprove;
use crane_core::{Run, RunId, StepIndex, limits};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use super::bodies;
use super::bodies::waits::Exclusion;
use super::plans::failed;
use crate::api::access::decider::Decider;
use crate::api::http::answer::{self, Named};
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;

/// The members of a wait that the role `approve` sees. This is an allowlist, so a member that is added later is hidden
/// by default.
const FOR_APPROVERS: [&str; 10] = [
    "run_id",
    "step",
    "kind",
    "text",
    "schema",
    "since",
    "expires_at",
    "approvers",
    "call",
    "warning",
];

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_approvals))
}

/// Lists the open approvals of a run, in the order of its steps, with the whole arguments of their calls.
///
/// Once the response has 32 MiB, further calls have theirs `cut`; ask for those with `step`. The role `approve` gets only
/// the approvals of its groups, and an empty list for a run that does not exist.
#[utoipa::path(
    get, path = "/runs/{id}/approvals", tag = "runs", operation_id = "list_approvals",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("step" = Option<String>, Query, description = "Only the approval of the step with this address"),
    ),
    responses((status = OK, body = Vec<OpenWait>, description = "The first 1,000 approvals")),
)]
async fn get_approvals(
    State(api): State<Api>,
    decider: Decider,
    Named(id): Named,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let mut address = None;
    for (name, value) in query::pairs(query.as_deref().unwrap_or_default())? {
        if name == "step" {
            query::once(&mut address, "step", value)?;
        }
    }
    let mut waits = match read(&api, &decider, id).await? {
        Some(run) => Box::pin(whole_entries(&api, &decider, run, address.as_deref())).await?,
        None if decider.only_approves() => Vec::new(),
        None => return Err(ApiError::run_not_found(id)),
    };
    name_excluded(&api, &decider, &mut waits).await?;
    answer::json(StatusCode::OK, &waits)
}

/// The JSON entries for the open approvals of a run, or only for the one at `address`. The arguments of their calls are
/// complete until the entries reach the size limit of a response.
async fn whole_entries(
    api: &Api,
    decider: &Decider,
    mut run: Run,
    address: Option<&str>,
) -> Result<Vec<Box<RawValue>>, ApiError> {
    let wanted = address.map(|address| run.find(address));
    let steps = open(&run, decider).filter(|step| wanted.is_none_or(|it| it == Some(*step)));
    let steps = Vec::from_iter(steps.take(limits::LISTED_APPROVALS));
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for step in steps {
        let call = match bytes < limits::WHOLE_APPROVALS_BYTES {
            true => (api.node.runtime().whole_call(&mut run, step).await).map_err(failed)?,
            false => None,
        };
        let entry = entry(&run, step, decider, call)?;
        bytes += entry.get().len();
        entries.push(entry);
    }
    Ok(entries)
}

/// Adds the names of the arguments to listed approvals for which an earlier release recorded only the beginning of the
/// call's input. These are the only entries of a list for which a payload has to be read.
pub(super) async fn name_arguments(api: &Api, waits: &mut [Box<RawValue>]) -> Result<(), ApiError> {
    for text in waits {
        if !text.get().contains(r#""arguments":{"input":"{"#) {
            continue;
        }
        let mut wait: Value = serde_json::from_str(text.get()).map_err(ApiError::internal)?;
        let id = wait["run_id"].as_str().and_then(|id| id.parse().ok());
        let Some(id) = id.filter(|_| wait["call"]["cut"] == json!(["input"])) else {
            continue;
        };
        // A run that cannot be read keeps its entry as it is.
        if let Ok(Some(mut run)) = Box::pin(api.node.runtime().folded(id)).await
            && let Some(step) = wait["step"].as_str().and_then(|step| run.find(step))
            && let Ok(Some(call)) = Box::pin(api.node.runtime().whole_call(&mut run, step)).await
        {
            wait["call"] = json!(call.for_lists());
            *text = to_raw_value(&wait).map_err(ApiError::internal)?;
        }
    }
    Ok(())
}

/// Loads a run; `None` if it belongs to another tenant than the caller. For the role `approve`, a damaged run counts as
/// missing.
async fn read(api: &Api, decider: &Decider, id: RunId) -> Result<Option<Run>, ApiError> {
    if let Some(scope) = &decider.scope
        && !scope.owns(id).await?
    {
        return Ok(None);
    }
    match Box::pin(api.node.runtime().folded(id)).await {
        Err(error) if error.is_damage() && decider.only_approves() => {
            tracing::error!(run_id = %id, %error, "the approvals of a run cannot be read");
            Ok(None)
        }
        run => run.map_err(failed),
    }
}

/// Whether a step asks one of the caller's groups, or has asked it.
fn asks(run: &Run, step: StepIndex, decider: &Decider) -> bool {
    let mut groups = run.approvers(step).into_iter().flat_map(|it| &it.groups);
    groups.any(|group| decider.groups().contains(group))
}

/// The steps with an open approval that the caller may see.
fn open(run: &Run, decider: &Decider) -> impl Iterator<Item = StepIndex> {
    run.open_waits().filter_map(move |(step, kind)| {
        let is_visible = !decider.only_approves() || asks(run, step, decider);
        (kind == WaitKind::Approval && is_visible).then_some(step)
    })
}

/// Renders an open approval as lists show it, or with its `whole` call.
fn entry(
    run: &Run,
    step: StepIndex,
    decider: &Decider,
    whole: Option<CallToApprove>,
) -> Result<Box<RawValue>, ApiError> {
    let mut wait = json!(wait_view(run, step, WaitKind::Approval));
    if let Some(call) = whole {
        wait["call"] = json!(call);
    }
    if let Some(members) = wait.as_object_mut().filter(|_| decider.only_approves()) {
        members.retain(|name, _| FOR_APPROVERS.contains(&name.as_str()));
        members.insert("labels".to_owned(), json!({}));
        if let Some(call) = members.get_mut("call") {
            call["editable"] = false.into();
        }
    }
    to_raw_value(&wait).map_err(ApiError::internal)
}

/// Adds `excluded` and `excludes_you` to the approvals with `not_submitter`.
pub(super) async fn name_excluded(
    api: &Api,
    decider: &Decider,
    waits: &mut [Box<RawValue>],
) -> Result<(), ApiError> {
    let mut by_run = BTreeMap::new();
    for text in waits {
        if !text.get().contains(r#""not_submitter":true"#) {
            continue;
        }
        let mut wait: Value = serde_json::from_str(text.get()).map_err(ApiError::internal)?;
        let id = wait["run_id"]
            .as_str()
            .and_then(|id| id.parse::<RunId>().ok());
        let Some(id) = id.filter(|_| wait["approvers"]["not_submitter"] == true) else {
            continue;
        };
        let people = match by_run.remove(&id) {
            Some(people) => people,
            // An unreadable parent must not hide the wait. A decision would report the error.
            None => api.node.runtime().people(id).await.ok().flatten(),
        };
        if let Some(people) = by_run.entry(id).or_insert(people) {
            let caller = &decider.caller;
            let by = caller.name.as_deref();
            let is_excluded = by.is_none_or(|by| people.include(by, caller.aliases()));
            let names = people.names().take(limits::SHOWN_PEOPLE);
            let exclusion = Exclusion {
                excluded: names.map(str::to_owned).collect(),
                excludes_you: is_excluded && !caller.is_owner(),
            };
            bodies::add(&mut wait, &exclusion).map_err(ApiError::internal)?;
            *text = to_raw_value(&wait).map_err(ApiError::internal)?;
        }
    }
    Ok(())
}
