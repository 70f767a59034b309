//! Restricts who may decide an approval. By default every operator may; a plan or a workflow can require certain
//! groups, or exclude the run's submitter.
//!
//! The *sender* is the caller that sends a decision or an answer. `by` is a caller's name as events record it.

mod people;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::concurrency::thread::Sent;
use crate::json::kind;
use crate::limits::{APPROVER_GROUPS, GROUP_CHARS, SHOWN_NAME_CHARS};
pub use people::{People, check_person};

/// The people who may decide an approval. This struct is also the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approvers {
    /// The sender must be in one of these groups. Without any, it needs the right to approve in general.
    #[serde(default)]
    pub groups: Vec<Arc<str>>,
    /// Whether the submitter of the run is barred from deciding.
    #[serde(default)]
    pub not_submitter: bool,
}

/// What a run needs to know of the sender of a decision or an answer, beside its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    /// The groups of its token.
    #[serde(default)]
    pub groups: Vec<Arc<str>>,
    /// Whether the sender submitted the run or its topmost ancestor; `None` if the node that owns the run has not
    /// checked.
    #[serde(skip)]
    pub is_submitter: Option<bool>,
    /// Set if a chat page answers a question with this message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<Sent>,
}

/// A sender with all that its token says of it. The runtime needs that to check a decision.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdentifiedSender {
    /// What the run needs to know.
    pub sender: Sender,
    /// The name and the subject that an issuer gives the sender, for [`People::include`].
    pub aliases: Vec<Arc<str>>,
    /// Whether the sender owns an embedded node, and so may decide any approval.
    pub is_owner: bool,
    /// The warning of a sender whose data arrives changed. The run gets this too.
    pub changed_value: Option<Arc<str>>,
    /// The classes that its data had. The run gets these too.
    pub classes: Option<crate::warning::value_classes::ValueClasses>,
}

impl Sender {
    /// Whether it is in no group.
    pub fn has_no_groups(&self) -> bool {
        self.groups.is_empty()
    }

    /// Whether the sender has no groups and no message, so that nothing about it has to be sent to another node.
    pub(crate) fn is_plain(&self) -> bool {
        self.has_no_groups() && self.message.is_none()
    }
}

/// The `by` of a caller from an identity provider: a name that is only shown, and the number that identifies it.
pub fn identified_name(shown: &str, number: u64) -> Arc<str> {
    // Remove bidirectional controls and line separators, which could make the number appear to be a different one.
    let is_mark = |c| matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let visible = shown.chars().filter(|c| !c.is_control() && !is_mark(*c));
    let shown: String = visible.take(SHOWN_NAME_CHARS).collect();
    format!("{} [{number:016x}]", shown.trim()).into()
}

/// The part of a `by` that tells callers apart: the bracket of an [`identified_name`], or all of any other name.
/// The name of a static token has no brackets.
pub fn identity(by: &str) -> &str {
    let is_number =
        |digits: &str| digits.len() == 16 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    let last = by.rsplit_once(' ').map_or(by, |(_, last)| last);
    let digits = last
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    if digits.is_some_and(is_number) {
        last
    } else {
        by
    }
}

/// Whether two values of `by` name the same caller. All callers without a name count as one.
pub fn is_same_caller(one: Option<&str>, other: Option<&str>) -> bool {
    one.map(identity) == other.map(identity)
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
    /// Parses approvers as users write them. Parsing is strict, because a typo must not leave an approval open to more
    /// people than intended.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_number_identifies_a_person() {
        let ada = identified_name("ada@example.com", 7);
        assert_eq!(&*ada, "ada@example.com [0000000000000007]");
        let is_ada = |other: &str| is_same_caller(Some(&*ada), Some(other));
        assert!(is_ada(&identified_name("ada@example.org", 7)));
        assert!(is_ada(&identified_name("", 7)));
        assert!(!is_ada(&identified_name("ada@example.com", 8)));
        assert!(!is_ada(&identified_name(&ada, 8)));
        assert!(!is_ada("0000000000000007"));
        assert_eq!(identity("ci"), "ci");
    }

    #[test]
    fn a_shown_name_is_one_short_line() {
        let name = identified_name(&format!("a\n\u{202e}b{}", "é".repeat(500)), 1);
        let shown = format!("ab{}", "é".repeat(SHOWN_NAME_CHARS - 2));
        assert_eq!(*name, format!("{shown} [0000000000000001]"));
    }
}
