//! The function of the workflow.

use serde_json::{Value, json};

use super::attempt::Attempt;
use crate::load::effect;

pub(super) const NAME: &str = "order";
/// The addresses of the calls, in the order in which the result has their outputs.
pub(super) const CALLS: [&str; 5] = ["charge.1", "http.1", "mail.1", "sleep.1", "mail.2"];
/// What the function takes in place of the output of an at-most-once step that was lost.
pub(super) const UNKNOWN: &str = "outcome_unknown";

pub(super) fn run(attempt: &mut Attempt<'_>) -> Option<()> {
    // As in an SDK, an id follows from the input, so a replay that gets another output makes another call.
    let step = |name: &str, input: &Value| {
        let (id, options) = (
            format!("{name}/{input}"),
            json!({ "idempotent": name != "charge" }),
        );
        json!({ "id": id, "step": name, "input": { "after": input }, "options": options })
    };
    let mut outputs = attempt.calls(&[step("charge", &json!(0))])?;

    let http = effect("fetch", attempt.task["input"]["url"].as_str()?, &[]);
    let options = json!({ "timeout": http["timeout"], "retry": http["retry"] });
    let http = json!({ "id": "http", "tool": "http", "input": http["input"], "options": options });
    outputs.extend(attempt.calls(&[http, step("mail", &outputs[0])])?);
    outputs.extend(attempt.calls(&[json!({ "id": "sleep", "wait": { "for": "300ms" } })])?);
    outputs.extend(attempt.calls(&[step("mail", &json!([outputs[2]]))])?);
    attempt.send(json!({ "end": { "output": outputs } }))
}
