//! Whether what is sent to a run is what its step asks for.

use crane_core::Run;
use crane_core::plan::{Finding, Wait, WaitFor};
use crane_core::run::Signal;
use serde_json::json;

use crate::tools::schema::Schema;

/// Everything that is wrong with the data; nothing if one of the waits that may take it accepts it.
pub(super) fn check_signal(run: &Run, signal: &Signal) -> Vec<Finding> {
    // The run itself refuses what nothing waits for, what may not end the wait, and what comes too late.
    let is_checked = |wait: &&Wait| !run.status().is_ended() && signal.kind.may_end(wait);
    let waits = run.asked(&signal.to).into_iter().filter(is_checked);
    waits
        .map(|wait| findings(wait, signal))
        .min_by_key(Vec::len)
        .unwrap_or_default()
}

fn findings(wait: &Wait, signal: &Signal) -> Vec<Finding> {
    let approval = json!({
        "type": "object",
        "properties": {
            "approved": { "type": "boolean" },
            "comment": { "type": ["string", "null"] },
        },
        "required": ["approved"],
        "additionalProperties": false,
    });
    let schema = match (&wait.on, &wait.schema) {
        (WaitFor::Approval(_), _) => &approval,
        (_, Some(schema)) => schema,
        (_, None) => return Vec::new(),
    };
    // The plan was checked, and its schemas with it.
    let Ok(schema) = Schema::compile(schema) else {
        return Vec::new();
    };
    let findings = schema.findings(&signal.data.to_value()).into_iter();
    let finding = |(pointer, message): (String, String)| Finding {
        path: pointer.trim_start_matches('/').replace('/', "."),
        message,
    };
    findings.map(finding).collect()
}
