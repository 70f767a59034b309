//! Special cases for particular senders of incoming webhooks: GitHub's form-encoded `payload` field, and the pings and
//! notices of GitHub and Slack that should start no run.

use crane_core::hook::Scheme;
use serde_json::Value;

use super::Headers;

/// The field of GitHub's form that has the JSON of the event.
pub(crate) const PAYLOAD: &str = "payload";

/// Whether an expression in `written` has a path from the body or the input to [`PAYLOAD`].
pub(crate) fn reads_payload(written: &Value) -> bool {
    let is_word = |char: char| char.is_alphanumeric() || char == '_';
    let text = written.to_string();
    let mut paths = text.split(|char| !is_word(char) && !r#".[]'"\"#.contains(char));
    paths.any(|path| {
        let mut words = path.split(|char| !is_word(char));
        words.any(|word| matches!(word, "body" | "input")) && words.any(|word| word == PAYLOAD)
    })
}

/// Whether a plan takes [`PAYLOAD`] as a string.
pub(crate) fn plan_takes_payload(mut plan: Value) -> bool {
    if let Some(hook) = plan.get_mut("hook") {
        hook.take();
    }
    let default = &plan["input"][PAYLOAD];
    default.is_string() || (default.is_null() && reads_payload(&plan))
}

/// Whether the schema of a parameter allows a string.
pub(crate) fn allows_string(schema: &Value) -> bool {
    let choices = schema["anyOf"].as_array().or(schema["oneOf"].as_array());
    match (choices, &schema["type"]) {
        (Some(choices), _) => choices.iter().any(allows_string),
        (None, Value::Null) => !schema.is_null() && schema["$ref"].is_null(),
        (None, Value::Array(types)) => types.iter().any(|name| name == "string"),
        (None, name) => name == "string",
    }
}

/// Whether the sender reports on the webhook itself, and nothing has happened that a run could be about.
pub(crate) fn is_notice(scheme: &Scheme, headers: &Headers, event: &Value) -> bool {
    match scheme {
        // The header is not signed, so a ping is also recognized by its body, whatever the header says.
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
