//! The members that say who asks for a run and who may approve it. Their Rust types are released, and cannot grow.

use crane_core::limits;
use serde_json::{Value, json};

/// Adds them to the schemas of a document.
pub(super) fn add(schemas: &mut Value) {
    let requests = [
        "PromptRun",
        "PlanRun",
        "StoredPlanRun",
        "WorkflowRun",
        "StoredPlanOptions",
        "ForkRequest",
    ];
    for name in requests.into_iter().chain(["Run", "RunSummary"]) {
        schemas[name]["properties"]["on_behalf_of"] = json!({
            "description": "The person for whom an application acts. An approval with `not_submitter` excludes a caller with this name or subject.",
            "type": ["string", "null"],
        });
    }
    for name in requests {
        let member = &mut schemas[name]["properties"]["on_behalf_of"];
        member["minLength"] = json!(1);
        member["maxLength"] = json!(limits::PERSON_CHARS);
    }
    schemas["OpenWait"]["properties"]["excluded"] = json!({
        "description": "The people whom `not_submitter` excludes, up to 100 of them.",
        "type": "array",
        "items": { "type": "string" },
    });
    for (name, member, description) in [
        (
            "OpenWait",
            "excludes_you",
            "Whether `not_submitter` excludes the caller.",
        ),
        (
            "Identity",
            "approves",
            "Whether the token has the role `approve`.",
        ),
        (
            "Identity",
            "only_approves",
            "Whether it sees only the approvals of its groups, whatever `role` says.",
        ),
        (
            "Identity",
            "decides_all",
            "Whether it owns an embedded node, and may decide any approval.",
        ),
    ] {
        schemas[name]["properties"][member] =
            json!({ "description": description, "type": "boolean" });
    }
}
