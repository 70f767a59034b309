//! Writes the *form* of a function's call: a plan of one step with the call's action and options, but without its
//! input.
//!
//! The machine takes every step's retry policy, timeout and undo from a plan, but no plan lists the calls of a
//! function. So `request.rs` has a form written for each call, and the run adds that to its own plan. For a call of
//! the tool `charge` with a timeout, the form has a step with `"tool": "charge"` and that `"timeout"`.
//!
//! Forms are looked up by their text, and a run can have only a limited number of them. So calls with the same action
//! and options must get exactly the same text.

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::request::Request;
use crate::event::{CallKind, Guard};
use crate::json::Json;
use crate::limits;
use crate::plan::{LOCAL, Plan};
use crate::workflow::Options;

/// This form and the next two are for local calls without further options, which is what most calls are.
pub(super) const PURE: &str =
    r#"{"steps":[{"id":"step","tool":":local","on_error":"continue","pure":true}]}"#;
const REPEATABLE: &str =
    r#"{"steps":[{"id":"step","tool":":local","on_error":"continue","delivery":"at_least_once"}]}"#;
const AT_MOST_ONCE: &str =
    r#"{"steps":[{"id":"step","tool":":local","on_error":"continue","delivery":"at_most_once"}]}"#;

/// The cached compiled plan, if `form` is one of the three common forms. Otherwise each run would compile them again.
pub(super) fn precompiled(form: &Json) -> Option<Plan> {
    static COMPILED: LazyLock<[Option<Plan>; 3]> = LazyLock::new(|| {
        [REPEATABLE, AT_MOST_ONCE, PURE].map(|text| Plan::load(&Json::from_trusted(text)).ok())
    });
    let mut plans = COMPILED.iter().flatten();
    plans.find(|plan| plan.source == *form).cloned()
}

/// Converts any text into a valid step id.
pub(super) fn word(text: &str) -> String {
    let mut word = String::with_capacity(text.len() + 1);
    if !text.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_') {
        word.push('_');
    }
    for letter in text.chars() {
        match letter {
            '.' => word.push_str("__"),
            _ if letter.is_ascii_alphanumeric() || letter == '-' => word.push(letter),
            _ => word.push('_'),
        }
    }
    word.truncate(limits::STEP_ID_BYTES);
    word
}

/// Sets the kind and the guard of a local call, which runs in the function's own process, and writes its action into
/// `step`. If the call has one of the three common forms, it sets that form instead, and `step` stays empty.
pub(super) fn local(options: &Options, request: &mut Request, step: &mut Map<String, Value>) {
    let is_once = match &options.delivery {
        Some(delivery) => delivery == "at_most_once",
        None => !options.pure && !options.idempotent,
    };
    let (guard, form, field, value) = match (is_once, options.pure) {
        (true, _) => (
            Guard::AtMostOnce,
            AT_MOST_ONCE,
            "delivery",
            Some("at_most_once"),
        ),
        (false, true) => (Guard::Ignored, PURE, "pure", None),
        (false, false) => (
            Guard::Repeatable,
            REPEATABLE,
            "delivery",
            Some("at_least_once"),
        ),
    };
    (request.kind, request.guard) = (CallKind::Step, guard);
    if options.undo.is_none() && options.of_plans().iter().all(|(_, value)| value.is_none()) {
        request.form = Json::from_trusted(form);
    } else {
        step.insert("tool".into(), json!(LOCAL));
        step.insert(
            field.into(),
            value.map_or(json!(true), |value| json!(value)),
        );
    }
}

/// Completes `step`, which has the call's action, with its options, and returns the text of the form. `plans` are the
/// stored plans that the call uses.
pub(super) fn form(
    mut step: Map<String, Value>,
    mut options: Options,
    request: &Request,
    plans: Option<&Json>,
) -> Json {
    if request.kind == CallKind::Step && request.guard == Guard::AtMostOnce {
        // `retry` has no effect on an at-most-once step, just as for a tool that is declared that way.
        options.retry = None;
    }
    let has_own_timeout = options.timeout.is_some();
    let given = options.of_plans().into_iter();
    step.extend(given.filter_map(|(field, value)| Some((field.to_owned(), value?.clone()))));
    let target = request.site.target.as_str();
    // All local calls get the same id, so that steps with different names can share a form.
    let id = match request.kind {
        CallKind::Step => "step".to_owned(),
        CallKind::Wait if target.starts_with("signal:") => "signal".to_owned(),
        _ => word(target),
    };
    let mut plans = plans.map(ToString::to_string);
    if request.kind == CallKind::Workflow
        && options.child_runs.is_some_and(|wanted| wanted != false)
    {
        // A child run needs a plan. So the workflow moves into an inner plan of one step, and the form calls that
        // plan.
        let mut inner = json!({ "id": id, "input": "${input}" });
        // As in any run of the workflow, the timeout that it declares does not count the wait for its concurrency key.
        let declared = (!has_own_timeout).then_some("timeout");
        for field in ["workflow", "retry", "start_within"]
            .into_iter()
            .chain(declared)
        {
            if let Some(value) = step.shift_remove(field) {
                inner[field] = value;
            }
        }
        step.insert("plan".into(), json!(id));
        plans = Some(json!({ &id: { "name": target, "steps": [inner] } }).to_string());
    }
    step.insert("id".into(), json!(id));
    // A failed call must not fail the workflow by itself, since the function may catch the error.
    step.insert("on_error".into(), json!("continue"));
    let step = Value::Object(step);
    Json::from_string(match plans {
        Some(plans) => format!(r#"{{"steps":[{step}],"plans":{plans}}}"#),
        None => format!(r#"{{"steps":[{step}]}}"#),
    })
}
