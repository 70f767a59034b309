//! Who may decide an approval, where a plan or a workflow does not leave that to every operator.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::concurrency::thread::Sent;
use crate::json::kind;
use crate::limits::{APPROVER_GROUPS, GROUP_CHARS};

/// The people who may decide an approval. It is stored as it stands here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approvers {
    /// The sender must be in one of these groups. Without any, it needs the right to approve in general.
    #[serde(default)]
    pub groups: Vec<Arc<str>>,
    /// Whether the sender must be another one than the submitter of the run.
    #[serde(default)]
    pub not_submitter: bool,
}

/// What a run needs to know of the sender of a decision or an answer, beside its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    /// The groups of its token.
    #[serde(default)]
    pub groups: Vec<Arc<str>>,
    /// Whether it has submitted the run, or the topmost run above it; `None` if the run's owner has not looked.
    #[serde(skip)]
    pub is_submitter: Option<bool>,
    /// Set if a page answers a question with this message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Sent>,
}

impl Sender {
    /// Whether it is in no group.
    pub fn has_no_groups(&self) -> bool {
        self.groups.is_empty()
    }

    /// Whether there is nothing that another node has to be told.
    pub(crate) fn is_plain(&self) -> bool {
        self.has_no_groups() && self.message.is_none()
    }
}

/// Checks the name of a group.
///
/// # Errors
/// What a name may consist of.
pub fn check_group(name: &str) -> Result<Arc<str>, String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match (1..=GROUP_CHARS).contains(&name.len()) && name.chars().all(is_plain) {
        true => Ok(name.into()),
        false => Err(format!(
            "invalid group \"{name:.GROUP_CHARS$}\"; use 1 to {GROUP_CHARS} letters, digits, \".\", \"_\" and \"-\""
        )),
    }
}

impl Approvers {
    /// Reads them as users write them. A slip must not leave an approval open to more people than was meant.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn read(written: &Value) -> Result<Self, String> {
        let Some(fields) = written.as_object() else {
            return Err(format!(
                "must be an object such as {{groups: [finance]}}, not {}",
                kind(written)
            ));
        };
        let mut approvers = Self::default();
        for (field, value) in fields {
            match (field.as_str(), value) {
                ("groups" | "not_submitter", Value::Null) => {}
                ("groups", Value::Array(names)) if names.len() <= APPROVER_GROUPS => {
                    let group = |name: &Value| {
                        check_group(name.as_str().ok_or("\"groups\" must be a list of names")?)
                    };
                    approvers.groups = names.iter().map(group).collect::<Result<_, _>>()?;
                }
                ("groups", _) => {
                    return Err(format!(
                        "\"groups\" must be a list of at most {APPROVER_GROUPS} names"
                    ));
                }
                ("not_submitter", Value::Bool(wanted)) => approvers.not_submitter = *wanted,
                ("not_submitter", _) => {
                    return Err("\"not_submitter\" must be true or false".to_owned());
                }
                _ => {
                    return Err(format!(
                        "unknown field \"{field:.64}\" (known are groups, not_submitter)"
                    ));
                }
            }
        }
        match approvers == Self::default() {
            true => Err("names nobody: add \"groups\" or \"not_submitter: true\"".to_owned()),
            false => Ok(approvers),
        }
    }

    /// Whether the sender is in one of the groups.
    pub(crate) fn has_member(&self, sender: &Sender) -> bool {
        self.groups
            .iter()
            .any(|group| sender.groups.contains(group))
    }

    /// The JSON Schema of what [`Approvers::read`] takes.
    pub(crate) fn schema() -> Value {
        json!({
            "description": "Who may decide; by default every token with the role operate.",
            "type": "object",
            "additionalProperties": false,
            "properties": {
                "groups": {
                    "description": "Only tokens with one of these groups.",
                    "type": "array", "maxItems": APPROVER_GROUPS, "items": { "type": "string" },
                },
                "not_submitter": { "description": "Not the token that has submitted the run.", "type": "boolean" },
            },
        })
    }
}
