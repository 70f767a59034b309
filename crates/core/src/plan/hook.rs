//! Parses and validates the `hook` of a plan, which lets webhooks start it, and provides its JSON Schema.

use serde_json::{Map, Value, json};

use super::Finding;
use super::fields::{given, must_be, unknown_fields};
use super::findings::{Findings, Place, nearest};
use crate::expr::{Compiler, Known, StepRef, Template, Uses, Word, is_templated};
use crate::hook::{Hook, Scheme};
use crate::limits;

type Fields = Map<String, Value>;

const FIELDS: &[&str] = &["verify", "secrets", "when", "key", "input", "labels"];

/// The schemes that have a name.
const NAMED: [(&str, Scheme); 4] = [
    ("standard", Scheme::Standard),
    ("stripe", Scheme::Stripe),
    ("github", Scheme::Github),
    ("slack", Scheme::Slack),
];

/// The names in scope for a hook's expressions, which are evaluated before a run exists.
struct BeforeRun;

impl Known for BeforeRun {
    fn find(&self, _: &str) -> Option<StepRef> {
        None
    }

    fn nearest(&self, _: &str) -> String {
        String::new()
    }

    fn knows(&self, word: Word) -> bool {
        matches!(word, Word::Body | Word::Headers)
    }

    fn refusal(&self, name: &str) -> Option<String> {
        (!matches!(name, "body" | "headers")).then(|| {
            format!(
                "unknown name \"{name}\" (a hook knows body and headers; a string needs quotes)"
            )
        })
    }
}

impl Hook {
    /// Reads the `hook` of a plan.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn read(written: &Value) -> Result<Self, Vec<Finding>> {
        let mut findings = Findings::default();
        let read = hook(written, &Place::ROOT.key("hook"), &mut findings);
        read.filter(|_| findings.count() == 0)
            .ok_or_else(|| findings.into_list())
    }
}

/// The hook of the plan at `place`.
pub(super) fn read(plan: &Fields, place: &Place<'_>, findings: &mut Findings) -> Option<Box<Hook>> {
    hook(given(plan, "hook")?, &place.key("hook"), findings).map(Box::new)
}

fn hook(written: &Value, place: &Place<'_>, findings: &mut Findings) -> Option<Hook> {
    let Some(fields) = written.as_object() else {
        let wanted = "an object with \"verify\" and \"secrets\"";
        findings.add(place, must_be(wanted, written));
        return None;
    };
    unknown_fields(fields, FIELDS, place, findings);
    let scheme = scheme(given(fields, "verify"));
    let scheme = scheme.map_err(|problem| findings.add(&place.key("verify"), problem));
    let secrets = secrets(given(fields, "secrets"), &place.key("secrets"), findings);
    let mut compiler = Compiler::new(&BeforeRun);
    let when = given(fields, "when").and_then(|when| {
        compiler.condition(when, &place.key("when"), &mut Uses::default(), findings)
    });
    let mut template = |name: &str, fits: fn(&Value) -> bool, wanted: &str| -> Option<Template> {
        let (value, place) = (given(fields, name)?, place.key(name));
        if !fits(value) {
            findings.add(&place, format!("must be {wanted}"));
            return None;
        }
        Some(compiler.template(value, &place, &mut Uses::default(), findings))
    };
    // With a constant key, only the first webhook would ever start a run.
    let key = "a string with an expression, such as \"${body.id}\"";
    let input = "an object, or an expression that gives one, such as \"${body.data}\"";
    let labels = "an object, such as {\"customer\": \"${body.customer}\"}";
    Some(Hook {
        written: written.clone(),
        when,
        key: template("key", has_expression, key),
        input: template("input", |it| it.is_object() || has_expression(it), input),
        labels: template("labels", Value::is_object, labels),
        secrets,
        scheme: scheme.ok()?,
    })
}

fn has_expression(value: &Value) -> bool {
    value.as_str().is_some_and(is_templated)
}

fn is_name(text: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    !text.is_empty() && text.bytes().all(is_part)
}

fn scheme(written: Option<&Value>) -> Result<Scheme, String> {
    let names = NAMED.map(|(name, _)| name);
    let known = format!(
        "must be one of {}, or {{\"hmac\": HEADER}}",
        names.join(", ")
    );
    match written {
        Some(Value::String(given)) => {
            let found = NAMED.into_iter().find(|(name, _)| *name == given.as_str());
            let unknown = || format!("{known}{}", nearest(given, names.into_iter()));
            found.map(|(_, scheme)| scheme).ok_or_else(unknown)
        }
        Some(Value::Object(fields)) if fields.len() == 1 && fields.contains_key("hmac") => {
            let header = fields.get("hmac").and_then(Value::as_str);
            let wrong = "hmac must be the name of a header, such as X-Signature";
            header
                .filter(|header| is_name(header))
                .map(|header| Scheme::Hmac(header.to_ascii_lowercase()))
                .ok_or_else(|| wrong.to_owned())
        }
        Some(_) | None => Err(known),
    }
}

fn secrets(written: Option<&Value>, place: &Place<'_>, findings: &mut Findings) -> Vec<String> {
    let most = limits::HOOK_SECRETS;
    let list = written.and_then(Value::as_array);
    let Some(list) = list.filter(|list| (1..=most).contains(&list.len())) else {
        let problem = format!("must be a list of 1 to {most} names of [secrets], such as [STRIPE]");
        findings.add(place, problem);
        return Vec::new();
    };
    let mut names = Vec::new();
    for (index, name) in list.iter().enumerate() {
        match name.as_str().filter(|name| is_name(name)) {
            Some(name) => names.push(name.to_owned()),
            None => findings.add(
                &place.index(index),
                "must be the name of one of the node's [secrets], not its value",
            ),
        }
    }
    names
}

pub(super) fn schema() -> Value {
    let hmac = json!({
        "type": "object",
        "additionalProperties": false,
        "required": ["hmac"],
        "properties": { "hmac": { "description": "The header with the signature.", "type": "string" } }
    });
    json!({
        "description": "Starts the plan for each signed request to POST /hooks/NAME, once it is stored. Expressions see body and headers.",
        "type": "object",
        "additionalProperties": false,
        "required": ["verify", "secrets"],
        "properties": {
            "verify": {
                "description": "How the sender signs.",
                "oneOf": [{ "type": "string", "enum": NAMED.map(|(name, _)| name) }, hmac]
            },
            "secrets": {
                "description": "Names of the node's secrets; a signature with any of them counts.",
                "type": "array",
                "items": { "type": "string" },
                "minItems": 1,
                "maxItems": limits::HOOK_SECRETS
            },
            "when": { "description": "Other requests are ignored.", "type": ["string", "boolean", "null"] },
            "key": { "description": "Requests with the same key start one run.", "type": ["string", "null"] },
            "input": { "description": "The input of the run; the body by default." },
            "labels": { "$ref": "#/$defs/labels" }
        }
    })
}
