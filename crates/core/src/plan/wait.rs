//! Parses the `wait` of a step: a duration such as `3d`, or an object that names a time, a signal or a question.

use std::sync::Arc;

use serde_json::{Map, Value};

use super::fields::{given, must_be, unknown_fields};
use super::findings::Place;
use super::ids::check_id;
use super::step::Reader;
use super::work::Reading;
use super::{Wait, WaitFor, parse_duration};
use crate::approvers::Approvers;
use crate::event::WaitKind;
use crate::expr::{StepName, Template, is_templated};
use crate::time::Timestamp;

/// The fields of a wait.
const FIELDS: [&str; 7] = [
    "until",
    "signal",
    "approval",
    "ask",
    "schema",
    "default",
    "approvers",
];

/// The fields that say what ends a wait.
const ENDS: [&str; 4] = ["until", "signal", "approval", "ask"];

impl Wait {
    /// What kind of wait it is.
    pub fn kind(&self) -> WaitKind {
        match &self.on {
            WaitFor::Duration(_) | WaitFor::Time(_) => WaitKind::Time,
            WaitFor::Signal(_) => WaitKind::Signal,
            WaitFor::Approval(_) => WaitKind::Approval,
            WaitFor::Answer(_) => WaitKind::Ask,
        }
    }

    /// Gives computed references (`steps[...]`) the steps that they may reach.
    pub(super) fn see(&mut self, visible: &Arc<[StepName]>) {
        match &mut self.on {
            WaitFor::Signal(_) => {}
            WaitFor::Duration(text)
            | WaitFor::Time(text)
            | WaitFor::Approval(text)
            | WaitFor::Answer(text) => text.see(visible),
        }
        if let Some(default) = &mut self.default {
            default.see(visible);
        }
    }
}

impl Reader<'_> {
    /// Reads what the step waits for.
    pub(super) fn wait(&self, written: &Value, reading: &mut Reading<'_, '_, '_>) -> Option<Wait> {
        let place = self.place.key("wait");
        let fields = match written {
            Value::String(duration) => {
                if !is_templated(duration)
                    && let Err(problem) = parse_duration(duration)
                {
                    reading.findings.add(&place, problem);
                }
                return Some(Wait {
                    on: WaitFor::Duration(template(written, &place, reading)),
                    schema: None,
                    default: None,
                    approvers: None,
                });
            }
            Value::Object(fields) => fields,
            other => {
                reading.findings.add(
                    &place,
                    must_be("a duration such as \"3d\", or an object with until, signal, approval or ask", other),
                );
                return None;
            }
        };
        unknown_fields(fields, &FIELDS, &place, reading.findings);
        let on = wait_for(fields, &place, reading)?;
        let schema = schema(fields, &on, &place, reading);
        let default = default(fields, &on, &place, reading);
        let approvers = approvers(fields, &on, &place, reading);
        Some(Wait {
            on,
            schema,
            default,
            approvers,
        })
    }
}

fn template(value: &Value, place: &Place<'_>, reading: &mut Reading<'_, '_, '_>) -> Template {
    reading
        .compiler
        .template(value, place, reading.uses, reading.findings)
}

fn wait_for(
    fields: &Map<String, Value>,
    place: &Place<'_>,
    reading: &mut Reading<'_, '_, '_>,
) -> Option<WaitFor> {
    let (name, value) = one_end(fields, place, reading)?;
    let place = place.key(name);
    let Value::String(text) = value else {
        reading.findings.add(&place, must_be("a string", value));
        return None;
    };
    if text.trim().is_empty() {
        let missing = match name {
            "until" => "the time",
            "signal" => "the name of the signal",
            _ => "the question",
        };
        reading
            .findings
            .add(&place, format!("is empty: write {missing}"));
        return None;
    }
    Some(match name {
        "until" => {
            if !is_templated(text) && text.parse::<Timestamp>().is_err() {
                reading.findings.add(
                    &place,
                    "must be a time such as \"2027-01-31T09:00:00Z\" or \"2027-01-31T09:00:00+01:00\"",
                );
            }
            WaitFor::Time(template(value, &place, reading))
        }
        "signal" => {
            if let Err(problem) = check_id("name", text) {
                reading.findings.add(&place, problem);
            }
            if reading.here.answers.questions.contains(text.as_str()) {
                let problem = format!(
                    "\"{text}\" is also the id of a step that asks a person, and an answer could mean \
                     either: rename one of them"
                );
                reading.findings.add(&place, problem);
            }
            WaitFor::Signal(text.as_str().into())
        }
        "approval" => WaitFor::Approval(template(value, &place, reading)),
        _ => WaitFor::Answer(template(value, &place, reading)),
    })
}

/// The one field for what ends the wait.
fn one_end<'f>(
    fields: &'f Map<String, Value>,
    place: &Place<'_>,
    reading: &mut Reading<'_, '_, '_>,
) -> Option<(&'static str, &'f Value)> {
    let mut given = ENDS
        .into_iter()
        .filter_map(|name| Some((name, fields.get(name)?)));
    match (given.next(), given.next()) {
        (Some(end), None) => return Some(end),
        (Some((first, _)), Some((second, _))) => reading.findings.add(
            &place.key(second),
            format!(
                "cannot be combined with \"{first}\": a step waits for one thing, so make two steps of it"
            ),
        ),
        // A misspelled field was already reported.
        (None, _) if fields.keys().any(|name| !FIELDS.contains(&name.as_str())) => {}
        (None, _) => {
            let problem = "needs one of until, signal, approval and ask";
            reading.findings.add(place, problem);
        }
    }
    None
}

fn schema(
    fields: &Map<String, Value>,
    on: &WaitFor,
    place: &Place<'_>,
    reading: &mut Reading<'_, '_, '_>,
) -> Option<Value> {
    let schema = fields.get("schema").filter(|schema| !schema.is_null())?;
    let place = place.key("schema");
    if !matches!(on, WaitFor::Signal(_) | WaitFor::Answer(_)) {
        let problem = "is for the data of a signal or an answer: leave it out";
        reading.findings.add(&place, problem);
    }
    if let Some(against) = reading.lists.against
        && let Err(problem) = against.catalog.check_schema(schema)
    {
        reading.findings.add(&place, problem);
    }
    Some(schema.clone())
}

fn approvers(
    fields: &Map<String, Value>,
    on: &WaitFor,
    place: &Place<'_>,
    reading: &mut Reading<'_, '_, '_>,
) -> Option<Arc<Approvers>> {
    let written = given(fields, "approvers")?;
    let read = match on {
        WaitFor::Approval(_) => Approvers::read(written).map(Arc::new),
        _ => Err("is for an approval: leave it out".to_owned()),
    };
    read.map_err(|problem| reading.findings.add(&place.key("approvers"), problem))
        .ok()
}

/// The default; `null` is one as well.
fn default(
    fields: &Map<String, Value>,
    on: &WaitFor,
    place: &Place<'_>,
    reading: &mut Reading<'_, '_, '_>,
) -> Option<Template> {
    let default = fields.get("default")?;
    let place = place.key("default");
    if matches!(on, WaitFor::Duration(_) | WaitFor::Time(_)) {
        let problem = "is for a wait that somebody can end: leave it out";
        reading.findings.add(&place, problem);
    }
    Some(template(default, &place, reading))
}
