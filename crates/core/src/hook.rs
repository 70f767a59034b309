//! Incoming webhooks. A plan's `hook` says how the sender signs its requests, and computes a run's key, input and
//! labels from a request.

use std::borrow::Cow;

use serde_json::{Map, Value};

use crate::event::Labels;
use crate::expr::{Condition, Scope, ScopeSource, StepRef, Template, Word};
use crate::json::kind;
use crate::plan::Finding;
use crate::{Json, RunId, StepStatus};

/// The `hook` of a plan.
#[derive(Clone, Debug)]
pub struct Hook {
    /// As it was written.
    pub(crate) written: Value,
    /// How its sender signs.
    pub scheme: Scheme,
    /// The names of the secrets that it may sign with; not empty.
    pub secrets: Vec<String>,
    pub(crate) when: Option<Condition>,
    pub(crate) key: Option<Template>,
    pub(crate) input: Option<Template>,
    pub(crate) labels: Option<Template>,
}

/// How a sender signs its webhooks. All of them use HMAC-SHA256.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Standard Webhooks: an id, a time and the body.
    Standard,
    /// Stripe: a time and the body.
    Stripe,
    /// GitHub: the body.
    Github,
    /// Slack: a time and the body.
    Slack,
    /// The body, with the signature in the header of this name, in lower case.
    Hmac(String),
}

/// A webhook as the expressions of a hook see it.
#[derive(Clone, Debug)]
pub struct Webhook {
    /// `body`
    pub body: Json,
    /// `headers`, an object by names in lower case.
    pub headers: Json,
}

impl Hook {
    /// Its `input` as it was written; null if it has none.
    pub fn written_input(&self) -> &Value {
        &self.written["input"]
    }

    /// Whether the webhook is to start a run.
    ///
    /// # Errors
    /// When `when` fails.
    pub fn wants(&self, webhook: &Webhook) -> Result<bool, Finding> {
        let when = self.when.as_ref();
        let holds = when.map_or(Ok(true), |when| when.test(&Scope::new(webhook)));
        holds.map_err(|error| finding("when", error.to_string()))
    }

    /// The key that identifies repeated deliveries of the same webhook; `None` if the hook leaves that to its scheme.
    ///
    /// # Errors
    /// When `key` fails, or gives neither a string nor a number.
    pub fn key(&self, webhook: &Webhook) -> Result<Option<String>, Finding> {
        let problem = match resolve("key", self.key.as_ref(), webhook)? {
            None => return Ok(None),
            Some(Value::String(key)) if key.is_empty() => {
                "is empty, so that different webhooks would count as one".to_owned()
            }
            Some(Value::String(key)) => return Ok(Some(key)),
            Some(Value::Number(key)) => return Ok(Some(key.to_string())),
            Some(other) => format!("must give a string or a number, not {}", kind(&other)),
        };
        Err(finding("key", problem))
    }

    /// The input of the run. Without `input` these are the members of the body that the plan `takes`: senders add
    /// members as they please.
    ///
    /// # Errors
    /// When `input` fails, or the result is not an object.
    pub fn input(
        &self,
        webhook: &Webhook,
        takes: impl Fn(&str) -> bool,
    ) -> Result<Map<String, Value>, Finding> {
        let problem = match resolve("input", self.input.as_ref(), webhook)? {
            Some(Value::Object(input)) => return Ok(input),
            Some(other) => format!("must give an object, not {}", kind(&other)),
            None => match webhook.body.to_value() {
                Value::Object(mut body) => {
                    body.retain(|name, _| takes(name));
                    return Ok(body);
                }
                other => format!(
                    "the body is {}, and the input of a run is an object; set input, such as {{\"data\": \"${{body}}\"}}",
                    kind(&other)
                ),
            },
        };
        Err(finding("input", problem))
    }

    /// The labels of the run. One whose value is null is left out.
    ///
    /// # Errors
    /// When `labels` fails, or gives a list or an object as a value.
    pub fn labels(&self, webhook: &Webhook) -> Result<Labels, Finding> {
        let mut labels = Labels::new();
        let Some(Value::Object(given)) = resolve("labels", self.labels.as_ref(), webhook)? else {
            return Ok(labels);
        };
        for (name, value) in given {
            let text = match value {
                Value::Null => continue,
                Value::String(text) => text,
                Value::Number(_) | Value::Bool(_) => value.to_string(),
                Value::Array(_) | Value::Object(_) => {
                    let problem = format!("must give a string or a number, not {}", kind(&value));
                    return Err(finding(&format!("labels.{name}"), problem));
                }
            };
            labels.insert(name, text);
        }
        Ok(labels)
    }
}

fn resolve(
    field: &str,
    template: Option<&Template>,
    webhook: &Webhook,
) -> Result<Option<Value>, Finding> {
    let value = template.map(|template| template.resolve(&Scope::new(webhook)));
    value
        .transpose()
        .map_err(|error| finding(field, error.to_string()))
}

fn finding(field: &str, message: String) -> Finding {
    let path = format!("hook.{field}");
    Finding { path, message }
}

/// Plan validation has rejected all variables except `body` and `headers`.
impl ScopeSource for Webhook {
    fn run_id(&self) -> RunId {
        RunId::from_bytes([0; 16])
    }

    fn input(&self) -> &Json {
        &self.body
    }

    fn step_status(&self, _: StepRef) -> StepStatus {
        StepStatus::Pending
    }

    fn step_output(&self, _: StepRef) -> Option<&Json> {
        None
    }

    fn word(&self, word: Word) -> Option<Cow<'_, str>> {
        Some(self.word_document(word)?.as_str().into())
    }

    fn word_document(&self, word: Word) -> Option<&Json> {
        match word {
            Word::Body => Some(&self.body),
            Word::Headers => Some(&self.headers),
            Word::Item | Word::Index | Word::Turn | Word::Last | Word::Output | Word::Key => None,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    fn read(more: &Value) -> Result<Hook, Vec<Finding>> {
        let mut written = json!({ "verify": "stripe", "secrets": ["S"] });
        for (name, value) in more.as_object().unwrap() {
            written[name] = value.clone();
        }
        Hook::read(&written)
    }

    fn webhook(body: &Value) -> Webhook {
        Webhook {
            body: Json::from_value(body),
            headers: Json::from_value(&json!({ "x-event": "push" })),
        }
    }

    #[test]
    fn expressions_see_the_body_and_the_headers() {
        let hook = read(&json!({
            "when": "${body.type == 'paid'}",
            "key": "${body.n}",
            "input": { "event": "${headers['x-event']}", "all": "${body}" },
            "labels": { "n": "${body.n}", "customer": "${body.customer}" },
        }));
        let body = json!({ "type": "paid", "n": 7, "customer": null });
        let (hook, paid) = (hook.unwrap(), webhook(&body));
        assert_eq!(hook.wants(&paid), Ok(true));
        assert_eq!(hook.wants(&webhook(&json!({ "type": "x" }))), Ok(false));
        assert_eq!(hook.key(&paid), Ok(Some("7".to_owned())));
        let input = Value::from(hook.input(&paid, |_| false).unwrap());
        assert_eq!(input, json!({ "event": "push", "all": body }));
        assert_eq!(json!(hook.labels(&paid).unwrap()), json!({ "n": "7" }));
        let odd = webhook(&json!({ "n": [], "customer": "c" }));
        assert_eq!(hook.wants(&odd).unwrap_err().path, "hook.when");
        assert_eq!(hook.key(&odd).unwrap_err().path, "hook.key");
        assert_eq!(hook.labels(&odd).unwrap_err().path, "hook.labels.n");
        assert!(hook.key(&webhook(&json!({ "n": "" }))).is_err());
    }

    #[test]
    fn the_default_input_is_what_the_plan_takes_of_the_body() {
        let hook = read(&json!({})).unwrap();
        let input = hook.input(&webhook(&json!({ "a": 1, "b": 2 })), |name| name == "a");
        assert_eq!(Value::from(input.unwrap()), json!({ "a": 1 }));
        let error = hook.input(&webhook(&json!("text")), |_| true).unwrap_err();
        assert!(error.message.contains("set input"), "{error}");
    }

    #[test]
    fn names_the_field_that_is_wrong() {
        for (more, path, words) in [
            (json!({ "verify": null }), "verify", "standard, stripe"),
            (json!({ "verify": "strip" }), "verify", "did you mean"),
            (json!({ "verify": { "hmac": "a b" } }), "verify", "header"),
            (json!({ "secrets": [] }), "secrets", "a list of"),
            (json!({ "secrets": ["a b"] }), "secrets[0]", "not its value"),
            (json!({ "when": "input.a" }), "when", "body and headers"),
            (json!({ "key": "${run.id}" }), "key", "body and headers"),
            (json!({ "key": "body.id" }), "key", "${body.id}"),
            (json!({ "input": 1 }), "input", "an object"),
            (json!({ "labels": "${body}" }), "labels", "an object"),
            (json!({ "secret": "S" }), "secret", "did you mean"),
        ] {
            let found = read(&more).unwrap_err().remove(0);
            assert_eq!(found.path, format!("hook.{path}"), "{found}");
            assert!(found.message.contains(words), "{found}");
        }
    }
}
