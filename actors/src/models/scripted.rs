//! Adds headers to model requests when a testing kit plays the model, so that a test can tell which run and step made
//! each call.

use std::borrow::Cow;

use crate::models::services::Services;
use crate::ports::model::ModelSettings;
use crate::ports::tool::Origin;
use crate::tools::model::ModelEntry;

/// The settings for one request. If a testing kit answers it, they have further headers: `x-crane-run`,
/// `x-crane-step`, and `x-crane-model` with the name by which a step has `asked` for the model.
pub(super) fn settings<'a>(
    services: &Services,
    entry: &'a ModelEntry,
    asked: Option<&str>,
    origin: Option<&Origin>,
) -> Cow<'a, ModelSettings> {
    let mut settings = Cow::Borrowed(&entry.settings);
    if services.tools.current().has_stand_in() {
        let facts = [
            ("x-crane-model", asked.map(str::to_owned)),
            ("x-crane-run", origin.map(|origin| origin.run.to_string())),
            ("x-crane-step", origin.map(|origin| origin.step.to_string())),
        ];
        let headers = facts
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), percent_encoded(&value?))));
        settings.to_mut().headers.0.extend(headers);
    }
    settings
}

/// Encodes any text as a header value in which nothing looks like a reference to a secret.
fn percent_encoded(text: &str) -> String {
    let encoded = |byte: u8| match byte.is_ascii_alphanumeric() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encoded).collect()
}
