//! Shows the arguments of a call that waits for approval on the page of an answer link, as a list of names and values.

use crane_core::Address;
use crane_core::event::WaitKind;
use crane_core::file::FileRef;
use crane_core::run::view::LinkView;
use crane_core::tool::CallToApprove;
use serde_json::{Map, Value};

use super::html::Html;
use super::question_link::unknown;
use crate::api::http::error::ApiError;
use crate::api::routes::plans::failed;
use crate::api::state::Api;

/// Calls with their steps.
pub(super) type Calls = Vec<(Address, CallToApprove)>;

/// The calls that wait for approval in the view that `token` led to. [`LinkView`] is a released type, and cannot get a
/// field for them.
pub(super) async fn calls(api: &Api, token: &str, view: &LinkView) -> Result<Calls, ApiError> {
    if view.open.iter().all(|wait| wait.kind != WaitKind::Approval) {
        return Ok(Calls::new());
    }
    let calls = api.node.runtime().linked_calls(token).await;
    calls.map_err(failed)?.ok_or_else(unknown)
}

/// Adds a list of names and values. Nothing is left out, since a person decides by it.
pub(super) fn write(html: &mut Html, members: &Map<String, Value>) {
    html.element("dl", &[], |html| {
        for (name, member) in members {
            html.line("dt", name);
            html.element("dd", &[], |html| value(html, member));
        }
    });
}

fn value(html: &mut Html, given: &Value) {
    if let Some(Ok(file)) = FileRef::of_value(given)
        && file.to_value() == *given
    {
        return html.line("span", &format!("\u{201c}{}\u{201d}", file.name));
    }
    match given {
        Value::Object(members) if !members.is_empty() => write(html, members),
        Value::Array(items) if !items.is_empty() => html.element("ol", &[], |html| {
            for item in items {
                html.element("li", &[], |html| value(html, item));
            }
        }),
        Value::String(text) if !text.is_empty() => html.line("span", text),
        Value::Number(number) => html.line("span", &number.to_string()),
        Value::Bool(true) => html.line("i", "yes"),
        Value::Bool(false) => html.line("i", "no"),
        Value::Null => html.line("i", "none"),
        Value::Object(_) | Value::Array(_) | Value::String(_) => html.line("i", "empty"),
    }
}
