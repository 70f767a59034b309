//! The reference and the approval of a task's call.
//!
//! [`GivenTask`] is released and cannot get a field, so in memory they stand among its labels. Between nodes they are a
//! member of their own, which an earlier release ignores.

use crane_core::Json;
use crane_core::event::Labels;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::messages::GivenTask;

/// No label can have this name.
const LABEL: &str = ":call";

/// The JSON text that a worker gets as `call`. A tool has `when_reads` even if that is empty, which tells its worker that
/// the node takes validated inputs.
pub(crate) fn terms(
    reference: Option<String>,
    approval: Option<Value>,
    when_reads: Option<Vec<Vec<String>>>,
) -> Option<String> {
    let member = |name: &str, value: Option<Value>| {
        value.map_or_else(String::new, |value| format!(r#","{name}":{value}"#))
    };
    let (approval, reads) = (
        member("approval", approval),
        member("when_reads", when_reads.map(Value::from)),
    );
    Some(format!(
        r#"{{"reference":"{}"{approval}{reads}}}"#,
        reference?
    ))
}

/// The labels of a task together with that text.
pub(super) fn among(mut labels: Labels, terms: Option<String>) -> Labels {
    labels.extend(terms.map(|terms| (LABEL.to_owned(), terms)));
    labels
}

impl GivenTask {
    /// Takes the reference and the approval of its call out of its labels.
    pub fn take_call(&mut self) -> Option<Json> {
        self.labels.remove(LABEL).map(Json::from_string)
    }
}

#[derive(Serialize, Deserialize)]
struct Apart {
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    labels: Labels,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    call: Option<String>,
}

pub(super) fn serialize<S: Serializer>(labels: &Labels, serializer: S) -> Result<S::Ok, S::Error> {
    let mut labels = labels.clone();
    let call = labels.remove(LABEL);
    Apart { labels, call }.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Labels, D::Error> {
    Apart::deserialize(deserializer).map(|sent| among(sent.labels, sent.call))
}
