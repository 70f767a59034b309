//! Shows the URL of an `http` call without the parts that may be secret.

use super::step::without_credentials;
use crate::Json;
use crate::ids::StepIndex;
use crate::run::Run;
use crate::url::HttpUrl;

/// The scheme, host and port of an `http` call that runs or waits; never credentials, a path or a query. `None` for
/// other steps, and for an input that is stored as a payload.
pub fn http_origin(run: &Run, step: StepIndex) -> Option<String> {
    let state = run.step(step).filter(|state| state.is_active())?;
    if run.tool(step)?.as_str() != "http" {
        return None;
    }
    let input = state.input.as_ref()?.to_value();
    Some(HttpUrl::parse(input["url"].as_str()?)?.origin)
}

/// The input of a step for a message that may end up in a log. Credentials are hidden, and the URL of an `http` call is
/// cut down to its origin and path. `?…` marks a query that is left out.
pub fn input_for_logs(run: &Run, step: StepIndex) -> Option<Json> {
    let input = without_credentials(run.step(step)?.input.as_ref()?);
    if run.tool(step)?.as_str() != "http" {
        return Some(input.into_owned());
    }
    let mut input = input.to_value();
    let fields = input.as_object_mut()?;
    let has_query = fields
        .shift_remove("query")
        .is_some_and(|query| !query.is_null());
    let url = fields.get_mut("url")?;
    *url = url
        .as_str()
        .and_then(HttpUrl::parse)
        .map(|url| url.redacted(has_query))
        .into();
    Some(Json::from_value(&input))
}
