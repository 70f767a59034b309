//! Finds the plan in a model's answer: JSON or YAML, alone, in a fence or between sentences.

use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

use crate::ports::planner::ParseDocument;

/// Fenced blocks of an answer that are tried.
const FENCES: usize = 8;
/// How the first line of a plan in YAML begins.
const FIELDS: [&str; 7] = [
    "name:",
    "final_goal:",
    "input:",
    "budget:",
    "plans:",
    "steps:",
    "output:",
];

/// What a model proposes.
#[derive(Debug, PartialEq)]
pub(super) enum Proposal {
    /// A plan that is not checked yet.
    Plan(Value),
    /// No plan, for this reason.
    Impossible(String),
}

/// The proposal in an answer, or what the model has to correct.
pub(super) fn read(answer: &str, parse: ParseDocument) -> Result<Proposal, String> {
    let thought = answer
        .trim_start()
        .strip_prefix("<think>")
        .and_then(|rest| rest.split_once("</think>"));
    let answer = thought.map_or(answer, |(_, rest)| rest);
    let mut error = None;
    for text in candidates(answer) {
        match parse(text).map(proposal) {
            Ok(Some(proposal)) => return Ok(proposal),
            Ok(None) => {}
            Err(problem) => _ = error.get_or_insert(problem),
        }
    }
    Err(match error {
        Some(problem) => format!("the answer is neither JSON nor YAML: {problem}"),
        None => "the answer has no object with \"steps\"".to_owned(),
    })
}

/// The parts of an answer that may be the plan, the most likely first.
fn candidates(answer: &str) -> Vec<&str> {
    let (mut found, mut fence, mut yaml, mut at) = (Vec::new(), None, None, 0);
    for line in answer.split_inclusive('\n') {
        if line.starts_with("```") {
            match fence.take() {
                Some(start) => found.push(&answer[start..at]),
                None => fence = Some(at + line.len()),
            }
        } else if FIELDS.iter().any(|field| line.starts_with(field)) {
            yaml.get_or_insert(&answer[at..]);
        }
        at += line.len();
    }
    found.truncate(FENCES);
    found.extend(yaml);
    let is_list = answer.trim_start().starts_with(['[', '-']);
    found.extend(is_list.then_some(answer));
    // In YAML, an object is only a part of the plan.
    found.extend(objects(answer).take(FENCES).filter(|_| yaml.is_none()));
    found.push(answer);
    found
}

/// The JSON objects in a text, up to the first broken one, since a later object may be only a part of that.
fn objects(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let mut starts = rest.match_indices('{').map(|(at, _)| &rest[at..]);
        let text = starts.find(|text| text[1..].trim_start().starts_with('"'))?;
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (object, behind) = text.split_at(values.byte_offset());
        rest = behind;
        Some(object)
    })
}

fn proposal(document: Value) -> Option<Proposal> {
    let mut fields = match document {
        Value::Array(steps) if steps.first().is_some_and(Value::is_object) => {
            return proposal(json!({ "steps": steps }));
        }
        Value::Object(fields) => fields,
        _ => return None,
    };
    let Some(steps) = fields.get_mut("steps") else {
        return match fields.shift_remove("impossible") {
            Some(Value::String(why)) => Some(Proposal::Impossible(why)),
            _ => proposal(fields.shift_remove("plan")?),
        };
    };
    for (position, step) in steps.as_array_mut().into_iter().flatten().enumerate() {
        if let Value::Object(step) = step {
            name_by_number(step, position + 1);
        }
    }
    Some(Proposal::Plan(fields.into()))
}

/// Models often number steps instead of naming them.
fn name_by_number(step: &mut Map<String, Value>, place: usize) {
    let name = |id: &mut Value| {
        if id.is_u64() {
            *id = format!("step_{id}").into();
        }
    };
    let number = step
        .get("step_number")
        .cloned()
        .unwrap_or_else(|| place.into());
    name(step.entry("id").or_insert(number));
    if let Some(Value::Array(others)) = step.get_mut("depends_on") {
        others.iter_mut().for_each(name);
    }
}
