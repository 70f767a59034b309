//! Parses the JSON body of a submission (a *run message*), without parsing a plan that the node has seen before.
//!
//! Clients send the same plan again and again with other inputs, and the plan is most of the body. So its text is
//! looked up first, and only the rest is parsed.

use crane_actors::Runtime;
use crane_actors::memory::is_large;
use crane_actors::submit::ParsedPlan;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::api::http::body;
use crate::api::http::error::ApiError;
use crate::plan_file::Grammar;

/// The document in a body of at most `limit` bytes. If a plan is returned beside it, its member `plan` is `null`.
pub(super) fn parse(
    bytes: &[u8],
    limit: usize,
    runtime: &Runtime,
) -> Result<(Value, Option<ParsedPlan>), ApiError> {
    let parse = |bytes: &[u8]| body::parse(Grammar::Json, bytes, limit);
    let Some(written) = plan_text(bytes) else {
        return Ok((parse(bytes)?, None));
    };
    // An error in the rest is reported from the whole body below, with its line and column there.
    if let Some(plan) = runtime.parsed_plan(written)
        && let Ok(document) = parse(&with_null_for(written, bytes))
    {
        return Ok((document, Some(plan)));
    }
    let mut document = parse(bytes)?;
    let plan = document.get_mut("plan").map(Value::take);
    let plan = plan.map(|plan| runtime.keep_parsed_plan(written, plan));
    Ok((document, plan))
}

/// The text of the member `plan`, as a part of `bytes`. A large body is not searched, since it would be copied.
fn plan_text(bytes: &[u8]) -> Option<&str> {
    #[derive(Deserialize)]
    struct Message<'a> {
        #[serde(borrow)]
        plan: Option<&'a RawValue>,
    }
    if is_large(bytes.len()) {
        return None;
    }
    let message: Message<'_> = serde_json::from_slice(bytes).ok()?;
    message.plan.map(RawValue::get)
}

/// Copies `bytes`, and replaces the subslice `part` with `null`.
fn with_null_for(part: &str, bytes: &[u8]) -> Vec<u8> {
    let start = part.as_ptr().addr() - bytes.as_ptr().addr();
    [&bytes[..start], b"null", &bytes[start + part.len()..]].concat()
}
