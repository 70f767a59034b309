//! Collects and validates the ids in a list of steps. They are read before the steps themselves, so that any step can
//! refer to any other.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::fields::must_be;
use super::findings::{Findings, Place, nearest};
use crate::expr::{StepName, StepRef};
use crate::ids::{StepId, StepIndex};
use crate::limits;

/// The ids of the steps of one list.
#[derive(Default)]
pub(super) struct Ids {
    pub(super) index: HashMap<StepId, StepIndex>,
    /// The id of each step; empty where it is missing or wrong.
    list: Vec<StepId>,
    /// The ids of steps nested at any depth in this list's groups, each with its group. Only the group can be
    /// referenced from this list.
    inside: HashMap<Box<str>, StepIndex>,
}

impl Ids {
    /// Reads the id of every step.
    pub(super) fn read(steps: &[Value], place: &Place<'_>, findings: &mut Findings) -> Self {
        let mut index = HashMap::with_capacity(steps.len());
        let mut list = Vec::with_capacity(steps.len());
        let mut inside = HashMap::new();
        for (position, step) in steps.iter().enumerate() {
            note_inside(step, StepIndex::from_position(position), &mut inside);
            let here = place.index(position);
            let id = step
                .as_object()
                .and_then(|fields| read_id(fields, &here, findings));
            let Some(id) = id else {
                list.push(StepId::new(""));
                continue;
            };
            let id = StepId::new(id);
            list.push(id.clone());
            let step = StepIndex::from_position(position);
            let first = *index.entry(id.clone()).or_insert(step);
            if first != step {
                let first = place.index(first.position());
                findings.add(
                    &here.key("id"),
                    format!("duplicate id \"{id}\": {first} has it already; rename one of the two"),
                );
            }
        }
        Self {
            index,
            list,
            inside,
        }
    }

    /// The id of a step.
    pub(super) fn name(&self, step: StepIndex) -> &str {
        self.list.get(step.position()).map_or("", StepId::as_str)
    }

    /// A step with its id.
    pub(super) fn step(&self, index: StepIndex) -> StepName {
        let id = self.list.get(index.position()).cloned();
        StepName {
            at: StepRef { up: 0, index },
            id: id.unwrap_or_else(|| StepId::new("")),
        }
    }

    /// The id of a step, to keep.
    pub(super) fn id(&self, position: usize) -> StepId {
        self.step(StepIndex::from_position(position)).id
    }

    pub(super) fn all(&self) -> Arc<[StepName]> {
        let all = 0..self.list.len();
        all.map(|position| self.step(StepIndex::from_position(position)))
            .collect()
    }

    /// The place of the step `id`.
    pub(super) fn find(&self, id: &str) -> Option<StepIndex> {
        self.index.get(id).copied()
    }

    /// What helps with an id that is unknown here: where it is, or `; did you mean "..."?` when one is near it.
    pub(super) fn nearest(&self, wrong: &str) -> String {
        if let Some(group) = self.inside.get(wrong) {
            let group = self.name(*group);
            return format!(
                "; it is inside of \"{group}\", and only that is known here: name \"{group}\""
            );
        }
        nearest(wrong, self.list.iter().map(StepId::as_str))
    }
}

/// Notes the ids of all steps inside of a step that has some.
fn note_inside(step: &Value, group: StepIndex, inside: &mut HashMap<Box<str>, StepIndex>) {
    let steps = step.get("steps").and_then(Value::as_array);
    for step in steps.into_iter().flatten() {
        if let Some(id) = step.get("id").and_then(Value::as_str) {
            inside.entry(id.into()).or_insert(group);
        }
        note_inside(step, group, inside);
    }
}

fn read_id<'a>(
    fields: &'a Map<String, Value>,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<&'a str> {
    let place = place.key("id");
    match fields.get("id") {
        Some(Value::String(id)) => match check_id("id", id) {
            Ok(()) => return Some(id),
            Err(problem) => findings.add(&place, problem),
        },
        Some(other) => findings.add(&place, must_be("a string", other)),
        None => findings.add(&place, "is missing: every step needs an id"),
    }
    None
}

/// Checks that `id` matches `[A-Za-z_][A-Za-z0-9_-]{0,63}`, as the ids of steps and the names of stored
/// plans do.
///
/// # Errors
/// What is wrong, for people, who call it `what`.
pub fn check_id(what: &str, id: &str) -> Result<(), String> {
    let bytes = id.as_bytes();
    let is_valid = id.len() <= limits::STEP_ID_BYTES
        && matches!(bytes.first(), Some(b'A'..=b'Z' | b'a'..=b'z' | b'_'))
        && bytes
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'));
    if is_valid {
        return Ok(());
    }
    let shown: String = id.chars().take(80).collect();
    Err(format!(
        "invalid {what} \"{shown}\": must start with a letter or _, may contain letters, digits, _ and -, and has at most {} characters",
        limits::STEP_ID_BYTES
    ))
}
