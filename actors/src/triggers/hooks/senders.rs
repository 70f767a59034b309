//! What the bodies of particular senders mean.

use crane_core::hook::Scheme;
use serde_json::Value;

use super::Headers;

/// The only field of GitHub's form, with the JSON of the event.
pub(crate) const PAYLOAD: &str = "payload";

/// The event in a body that GitHub has sent as a form.
pub(crate) fn event_in_form(scheme: &Scheme, body: &Value) -> Option<Value> {
    let is_form = *scheme == Scheme::Github && body.as_object()?.len() == 1;
    let json = body[PAYLOAD].as_str().filter(|_| is_form)?;
    crane_core::number::read_exact(json)
        .ok()
        .filter(Value::is_object)
}

/// Whether the sender reports on the webhook itself, and nothing has happened that a run could be about.
pub(crate) fn is_notice(scheme: &Scheme, headers: &Headers, event: &Value) -> bool {
    match scheme {
        // The header is not signed, so the body of a ping is one under any other header, too.
        Scheme::Github => {
            headers
                .get("x-github-event")
                .is_some_and(|name| name == "ping")
                || (event["zen"].is_string() && event["hook_id"].is_number())
        }
        Scheme::Slack => event["type"] == "app_rate_limited",
        Scheme::Standard | Scheme::Stripe | Scheme::Hmac(_) => false,
    }
}
