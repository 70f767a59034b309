//! Reads the calls that wait: for a time, a signal, a person or the messages of a thread.

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Reader, Request};
use crate::approvers::Approvers;
use crate::event::{APPROVAL, ASK, CallKind, Guard, INBOX, SLEEP};
use crate::ids::ToolName;
use crate::json::Json;
use crate::limits;
use crate::plan::parse_duration;
use crate::run::threads::InboxTerms;
use crate::time::Timestamp;
use crate::workflow::Options;
use crate::workflow::signal_name::{self, TARGET_PREFIX};

/// What a call waits for.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wait {
    r#for: Option<String>,
    until: Option<String>,
    signal: Option<String>,
    approval: Option<String>,
    ask: Option<String>,
    schema: Option<Value>,
    approvers: Option<Value>,
    #[serde(deserialize_with = "is_present")]
    default: bool,
}

/// Reads only whether a member is there, so that `"default": null` counts as a default too.
fn is_present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    serde::de::IgnoredAny::deserialize(deserializer).map(|_| true)
}

impl Reader<'_> {
    /// Parses a wait. Its form reads times, questions and defaults from the input, so that different values share one
    /// form.
    pub(super) fn wait(
        self,
        written: &Json,
        request: &mut Request,
        step: &mut Map<String, Value>,
    ) -> Result<(), String> {
        let wait: Wait =
            serde_json::from_str(written.as_str()).map_err(|error| format!("wait: {error}"))?;
        let (target, mut form) = match (
            &wait.r#for,
            &wait.until,
            &wait.signal,
            &wait.approval,
            &wait.ask,
        ) {
            (Some(time), None, None, None, None) => {
                parse_duration(time).map_err(|problem| format!("wait: {problem}"))?;
                (SLEEP.to_owned(), json!("${input['for']}"))
            }
            (None, Some(time), None, None, None) => {
                let latest = self.now.after(limits::LONGEST_DURATION);
                if !time.parse::<Timestamp>().is_ok_and(|time| time <= latest) {
                    return Err(format!(
                        "wait: \"{time:.64}\" is not a time such as 2027-01-31T09:00:00Z within the next 365 days"
                    ));
                }
                (SLEEP.to_owned(), json!({ "until": "${input['until']}" }))
            }
            (None, None, Some(name), None, None) => signal(name, request)?,
            (None, None, None, Some(_), None) => (
                APPROVAL.to_owned(),
                json!({ "approval": "${input['approval']}" }),
            ),
            (None, None, None, None, Some(_)) => {
                (ASK.to_owned(), json!({ "ask": "${input['ask']}" }))
            }
            _ => {
                return Err(
                    "wait: needs exactly one of for, until, signal, approval and ask".to_owned(),
                );
            }
        };
        (request.kind, request.site.target) = (CallKind::Wait, ToolName::new(target));
        if request.needs_approval {
            return Err("options: a wait cannot have \"approve\"; leave it out".to_owned());
        }
        if let Some(written) = &wait.approvers {
            let read = match wait.approval {
                Some(_) => Approvers::read(written),
                None => Err("is for an approval: leave it out".to_owned()),
            };
            read.map_err(|problem| format!("wait.approvers: {problem}"))?;
        }
        if let Some((catalog, schema)) = self.catalog.zip(wait.schema.as_ref()) {
            catalog
                .check_schema(schema)
                .map_err(|problem| format!("wait.schema: {problem}"))?;
        }
        if let Some(form) = form.as_object_mut() {
            form.extend(wait.schema.map(|schema| ("schema".to_owned(), schema)));
            form.extend(wait.approvers.map(|named| ("approvers".to_owned(), named)));
            form.extend(
                wait.default
                    .then(|| ("default".to_owned(), json!("${input['default']}"))),
            );
        }
        step.insert("wait".into(), form);
        Ok(())
    }
}

/// The target and the form of a wait for a signal.
fn signal(name: &str, request: &mut Request) -> Result<(String, Value), String> {
    if let Err(problem) = signal_name::check(name) {
        request.site.target = ToolName::new(format!("{TARGET_PREFIX}{name:.64}"));
        return Err(format!("wait.signal: {problem}"));
    }
    let planned = match signal_name::is_free(name) {
        true => signal_name::STAND_IN,
        false => name,
    };
    Ok((
        format!("{TARGET_PREFIX}{name}"),
        json!({ "signal": planned }),
    ))
}

/// Reads an inbox call, which waits for the messages of a thread. Its form is that of a sleep, so the plan language
/// needs no such wait, and no plan can have one.
pub(super) fn inbox(
    wait: &Json,
    options: &Options,
    request: &mut Request,
    step: &mut Map<String, Value>,
) -> Result<(), String> {
    // With this class, the guard compares the call only with recorded calls of its own target: inbox calls that
    // received messages. In a strict workflow, any unreached call still holds it.
    (request.kind, request.guard) = (CallKind::Wait, Guard::Repeatable);
    request.site.target = ToolName::new(INBOX);
    InboxTerms::read(wait).map_err(|problem| format!("inbox: {problem}"))?;
    let has_options = options.of_plans().iter().any(|(_, value)| value.is_some());
    if has_options || request.needs_approval || options.undo.is_some() {
        return Err("options: an inbox call has none; limit its time with within".to_owned());
    }
    step.insert("wait".into(), json!("0s"));
    Ok(())
}

/// Adds the timeout of a wait to its input. If it were in the form, each computed timeout would use up one of the
/// run's limited number of forms.
pub(super) fn with_timeout(input: &Json, timeout: &Value) -> Result<Json, String> {
    let text = timeout.as_str();
    let text = text.ok_or("timeout: must be a duration such as \"5s\"")?;
    parse_duration(text).map_err(|problem| format!("timeout: {problem}"))?;
    let members = input.as_str().trim_ascii_start().strip_prefix('{');
    let members = members.ok_or("wait: must be an object")?;
    Ok(Json::from_string(format!(
        r#"{{"timeout":{timeout},{members}"#
    )))
}
